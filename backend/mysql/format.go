package mysql

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/rules/record"
)

// knownFormat is a condition for statements that change a row without reading it. It is false if a later release may
// have written the row. The row is then read, and parse decides.
func (b *Backend) knownFormat() string {
	return fmt.Sprintf(`INSTR(REPLACE(CONCAT(holders, IFNULL(%s, '')), '"version":%d}', ''), '"version":') = 0`, b.lastRun(), record.FormatVersion)
}

// decodeColumn decodes the JSON of a column, which may be empty. A later release may store an object with a version in
// place of the list of holders.
func decodeColumn(text string, v any) error {
	if text == "" {
		return nil
	}
	err := json.Unmarshal([]byte(text), v)
	var object struct{ Version int }
	if err != nil && json.Unmarshal([]byte(text), &object) == nil && object.Version > record.FormatVersion {
		return backend.NewerFormat("the row", object.Version, record.FormatVersion)
	}
	return err
}

// addLastRun upgrades the table of the first release, which can still use it afterwards.
const addLastRun = "ALTER TABLE " + table + " ADD COLUMN last_run BLOB"

// lastRun returns the expression that reads the last run.
func (b *Backend) lastRun() string {
	if b.oldTable.Load() {
		return "NULL"
	}
	return "last_run"
}

// setLastRun returns the first assignment of a statement that stores the last run.
func (b *Backend) setLastRun(r *record.Run) string {
	if b.oldTable.Load() {
		return ""
	}
	return fmt.Sprintf("last_run = X'%x', ", encode(r))
}

// upgrade adds the column last_run to the table of the first release. If that fails, locks work without their last runs:
// the user may lack the right, or a holder in mode=pessimistic may block the change for hours.
func (s *session) upgrade(ctx context.Context) error {
	if _, err := s.query(ctx, "SELECT "+columns("NULL")+", ns, name, updated_at FROM "+table+" LIMIT 0"); err != nil {
		return err // the table of another program stays as it is
	}
	if err := s.refuseReplica(ctx); err != nil {
		return err
	}
	_, err := s.exec(ctx, addLastRun)
	switch {
	case err == nil, errorNumber(err) == columnExists:
		return nil
	case !backend.Unchanged(err):
		return err
	}
	if !s.b.oldTable.Swap(true) && !rowIsLocked(err) {
		s.b.opts.alert(s.b.opts.address() + ": the table of an earlier dlock cannot store last runs. Ask an administrator to run: " + addLastRun)
	}
	return nil
}
