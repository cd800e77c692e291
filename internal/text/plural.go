package text

import "fmt"

// Plural returns a text such as "1 job" or "2 jobs".
func Plural(count int, noun string) string {
	if count != 1 {
		noun += "s"
	}
	return fmt.Sprint(count, " ", noun)
}
