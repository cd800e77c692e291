// Package retry decides when to give up on a request to a lock service, and when to send another.
//
// Slow is not down, so its timeouts measure silence: every answer restarts them. A service reports its requests with Sent
// and Request.Answered. From these, the package also learns how long the server at each address takes.
package retry
