package backend

// This file holds the warnings that several hints share.

// MovesLocks ends a hint that suggests another server, database or directory for locks that are already in use.
// Jobs in the old and the new place don't exclude each other.
const MovesLocks = ". That moves the locks and forgets earlier runs, so switch all hosts and users while no job is running"
