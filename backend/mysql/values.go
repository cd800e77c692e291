package mysql

import (
	"context"
	"database/sql/driver"
	"fmt"
	"strconv"
)

// values are the columns of one row. Only the decoder beside a statement knows their positions.
type values []driver.Value

// null reports whether column i is NULL.
func (v values) null(i int) bool { return v[i] == nil }

// text returns column i as text, or "" for NULL.
func (v values) text(i int) string {
	switch x := v[i].(type) {
	case string:
		return x
	case int64:
		return strconv.FormatInt(x, 10)
	case uint64:
		return strconv.FormatUint(x, 10)
	}
	return ""
}

// number returns column i as a signed number, or 0 if it is not one.
func (v values) number(i int) int64 {
	n, _ := strconv.ParseInt(v.text(i), 10, 64)
	return n
}

// unsigned returns column i as an unsigned number, or 0 if it is not one.
func (v values) unsigned(i int) uint64 {
	n, _ := strconv.ParseUint(v.text(i), 10, 64)
	return n
}

// is reports whether the condition in column i holds.
func (v values) is(i int) bool { return v.number(i) == 1 }

// decodeBool and decodeNumber are for rows with a single column.
func decodeBool(v values) bool    { return v.is(0) }
func decodeNumber(v values) int64 { return v.number(0) }

// variable is a row of SHOW VARIABLES or SHOW STATUS.
type variable struct {
	name   string
	text   string
	number uint64 // 0 if text is not a number
}

func decodeVariable(v values) variable {
	return variable{name: v.text(0), text: v.text(1), number: v.unsigned(1)}
}

func decodeEach[T any](rows []values, decode func(values) T) (list []T) {
	for _, v := range rows {
		list = append(list, decode(v))
	}
	return list
}

// queryRows runs a statement, and decodes its rows.
func queryRows[T any](ctx context.Context, s *session, decode func(values) T, statement string, args ...any) ([]T, error) {
	rows, err := s.query(ctx, statement, args...)
	return decodeEach(rows, decode), err
}

// queryRow is queryRows for a statement that returns one row.
func queryRow[T any](ctx context.Context, s *session, decode func(values) T, statement string, args ...any) (none T, _ error) {
	rows, err := s.query(ctx, statement, args...)
	if err != nil {
		return none, err
	}
	if len(rows) != 1 {
		return none, s.failed(fmt.Errorf("%d rows instead of one", len(rows)))
	}
	return decode(rows[0]), nil
}
