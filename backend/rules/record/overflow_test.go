package record

import "testing"

func TestNewcomerDoesNotPassTheOverflow(t *testing.T) {
	r, c := &Record{}, claim("newcomer", exclusive)
	c.Behind = true
	busy(t, r, at(0), c, 0)
	c.Behind = false
	took(t, r, at(0), c)
}
