package backendtest

import "github.com/dlock/dlock/backend"

// This file is for tests whose subject is giving up. All others use the patient requests of backendtest.

// Impatient makes req one of a plain --no-wait, which gives up on a failing service after a second.
func Impatient(req backend.Request) backend.Request {
	req.NoWait = true
	req.Outage = 0
	return req
}
