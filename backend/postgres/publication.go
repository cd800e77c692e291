package postgres

import (
	"context"

	"github.com/dlock/dlock/internal/trial"
)

// A subscriber of logical replication stops applying all tables when it gets a row of one that it lacks. These statements
// find out whether the next write would be the first such row. They need no rights.
const (
	readPublications = `SELECT coalesce(pg_relation_size(to_regclass('dlock_lock')), 0) = 0,
		EXISTS (SELECT FROM pg_replication_slots WHERE plugin = 'pgoutput' AND database = current_database()),
		EXISTS (SELECT FROM pg_publication WHERE puballtables) OR EXISTS (SELECT FROM pg_publication_rel WHERE prrelid = to_regclass('dlock_lock')),
		to_regclass('pg_publication_namespace') IS NOT NULL`
	schemaIsPublished = "SELECT EXISTS (SELECT FROM pg_publication_namespace WHERE pnnspid = to_regnamespace(quote_ident($1)))"
)

// publications is the answer to readPublications.
type publications struct {
	neverWritten      bool // or missing
	hasSubscribers    bool // also those that are down, since their slots keep the writes for them
	tableIsPublished  bool
	canPublishSchemas bool // from PostgreSQL 15 on
}

func decodePublications(v values) publications {
	return publications{neverWritten: v.is(0), hasSubscribers: v.is(1), tableIsPublished: v.is(2), canPublishSchemas: v.is(3)}
}

var publicationVeto = &trial.Veto{
	Reason: "a publication covers the table dlock_lock, so the first lock stops every subscriber that lacks this table",
	Hint: "use a separate database, or prepare the subscribers as in docs/backends/postgres.md#logical-replication. " +
		"This warning ends once a job has run",
}

// checkPublications returns a *trial.Veto if a test lock would be the first write to a published table.
func (b *Backend) checkPublications(ctx context.Context) error {
	ctx = purpose{}.in(ctx) // only the primary knows its subscribers, so wait for it as the test lock would
	return b.with(ctx, func(ctx context.Context, s *session) error {
		first, err := s.publishesFirstWrite(ctx)
		switch {
		case first:
			return publicationVeto
		case code(err) != "" && s.works(): // the server hides these catalogs, or has none
			return nil
		}
		return err
	})
}

func (s *session) publishesFirstWrite(ctx context.Context) (bool, error) {
	p, err := queryRow(ctx, s, decodePublications, readPublications)
	if err != nil || !p.neverWritten || !p.hasSubscribers {
		return false, err
	}
	if p.tableIsPublished || !p.canPublishSchemas {
		return p.tableIsPublished, nil
	}
	return queryRow(ctx, s, decodeBool, schemaIsPublished, s.b.opts.Schema)
}
