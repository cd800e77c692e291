// Package signallog passes the signals that package runner receives and sends to the debug log. runner can't import the log
// itself, because the guard would then have to wait for more packages to initialize.
package signallog

import "syscall"

// Event is replaced when package debuglog initializes.
var Event = func(event string, sig syscall.Signal) {}
