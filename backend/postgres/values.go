package postgres

import (
	"context"
	"errors"
	"strconv"
)

// values are the columns of one row as text, or nil for NULL. Only the decoder beside a statement knows their positions.
type values [][]byte

func (v values) text(i int) string { return string(v[i]) }
func (v values) is(i int) bool     { return v.text(i) == "t" }

// number returns column i, or 0 if it is not a number.
func (v values) number(i int) int64 {
	n, _ := strconv.ParseInt(v.text(i), 10, 64)
	return n
}

// decodeBool and decodeText are for rows with a single column.
func decodeBool(v values) bool   { return v.is(0) }
func decodeText(v values) string { return v.text(0) }

// queryRows runs a statement, and decodes its rows.
func queryRows[T any](ctx context.Context, s *session, decode func(values) T, statement string, args ...string) (list []T, err error) {
	rows, err := s.query(ctx, statement, args...)
	for _, v := range rows {
		list = append(list, decode(v))
	}
	return list, err
}

// queryRow is queryRows for a statement that returns one row.
func queryRow[T any](ctx context.Context, s *session, decode func(values) T, statement string, args ...string) (none T, _ error) {
	rows, err := s.query(ctx, statement, args...)
	if err != nil {
		return none, err
	}
	if len(rows) != 1 {
		return none, s.b.translate(errors.New("the server did not answer with one row"))
	}
	return decode(rows[0]), nil
}
