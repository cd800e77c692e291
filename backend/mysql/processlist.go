package mysql

import (
	"context"
	"slices"

	"github.com/dlock/dlock/backend/record"
)

// process is a connection in the server's list. Without the right PROCESS, a user sees only its own.
type process struct {
	id               uint64
	state, statement string
	now              record.Time // on the server's clock
}

// processes returns the connections that meet a condition, or all. MySQL refuses to read information_schema.PROCESSLIST
// while any statement contains a character such as an emoji. SHOW works then, but has no conditions.
func (s *session) processes(ctx context.Context, condition string, value any) (list []process, err error) {
	rows, err := s.query(ctx, "SELECT ID, STATE, INFO, "+nowMicro+" FROM information_schema.PROCESSLIST WHERE "+condition, value)
	for _, v := range rows {
		list = append(list, process{v.unsigned(0), v.text(1), v.text(2), record.Time(v.number(3))})
	}
	if number(err) != cannotConvert {
		return list, err
	}
	clock, err := s.one(ctx, "SELECT "+nowMicro)
	if err != nil {
		return nil, err
	}
	rows, err = s.query(ctx, "SHOW FULL PROCESSLIST")
	for _, v := range rows {
		list = append(list, process{v.unsigned(0), v.text(6), v.text(7), record.Time(clock.number(0))})
	}
	return list, err
}

// process returns the connection with this ID, or nil.
func (s *session) process(ctx context.Context, id uint64) (*process, error) {
	list, err := s.processes(ctx, "ID = ?", id)
	if i := slices.IndexFunc(list, func(p process) bool { return p.id == id }); i >= 0 {
		return &list[i], nil
	}
	return nil, err
}
