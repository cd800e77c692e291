package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/dlock/dlock/backend"
)

// Row-level security doesn't refuse a query. It leaves out the rows that the user may not see, so a hidden lock looks free.

// readPolicies returns the condition under which this user sees a row, or NULL if no policy limits the user.
const readPolicies = `SELECT CASE WHEN row_security_active(to_regclass('dlock_lock')) THEN
		'(' || coalesce(string_agg(condition, ' OR ') FILTER (WHERE polpermissive), 'false') || ') AND ' ||
		coalesce(string_agg(condition, ' AND ') FILTER (WHERE NOT polpermissive), 'true') END
	FROM (SELECT polpermissive, '(' || pg_get_expr(polqual, polrelid) || ')' AS condition FROM pg_policy
		WHERE polrelid = to_regclass('dlock_lock') AND polcmd IN ('r', '*')
		AND EXISTS (SELECT FROM unnest(polroles) AS role WHERE CASE WHEN role = 0 THEN true ELSE pg_has_role(role, 'USAGE') END)) AS policies`

// anyHidden applies that condition to the rows that the locks would have.
const anyHidden = `SELECT bool_or((%s) IS NOT TRUE) FROM (SELECT $1::text AS namespace, unnest(string_to_array($2, E'\n')) AS name) AS dlock_lock`

// checkVisible returns ErrDenied if row-level security would hide one of these locks. It can't tell that for a policy that
// depends on more than the user, the namespace and the name.
func (b *Backend) checkVisible(ctx context.Context, names ...string) error {
	if len(names) == 0 {
		return nil
	}
	return b.with(ctx, func(ctx context.Context, s *session) error {
		hidden, err := s.hides(ctx, names)
		switch {
		case code(err) == undefinedColumn, code(err) == undefinedFunction:
			return nil
		case hidden:
			return &backend.ServiceError{Kind: backend.ErrDenied, Final: true, Unchanged: true,
				Msg: b.opts.address() + ": row-level security hides locks from this user. Let an administrator run: " +
					b.opts.addSchema("CREATE POLICY dlock ON dlock_lock TO ") + b.opts.quotedUser() + " USING (true)"}
		}
		return err
	})
}

func (s *session) hides(ctx context.Context, names []string) (bool, error) {
	condition, err := queryRow(ctx, s, decodeText, readPolicies)
	if err != nil || condition == "" {
		return false, err
	}
	statement := onPrimary + fmt.Sprintf(anyHidden, condition) // not for session.text, which would change names in the condition
	args := [][]byte{[]byte(s.b.opts.Namespace), []byte(strings.Join(names, "\n"))}
	rows, err := s.request(ctx, func(ctx context.Context) *pgconn.Result {
		return s.conn.ExecParams(ctx, statement, args, nil, nil, nil).Read()
	})
	return len(rows) == 1 && decodeBool(rows[0]), err
}

// unseen returns the locks in the answer to Inspect that show no sign of a row. An empty answer stands for any lock.
func unseen(list []backend.Status) (names []string) {
	if len(list) == 0 {
		return []string{"NAME"}
	}
	for _, s := range list {
		if !s.Listed() && s.Fence == 0 {
			names = append(names, s.Name)
		}
	}
	return names
}

// explainLoss returns err, or ErrDenied if the lock only seems lost because this user can't see it.
func (b *Backend) explainLoss(ctx context.Context, name string, err error) error {
	if !errors.Is(err, backend.ErrLost) {
		return err
	}
	return cmp.Or(b.checkVisible(ctx, name), err)
}
