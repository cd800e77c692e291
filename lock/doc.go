// Package lock provides distributed locks on any service that dlock supports, such as Redis, PostgreSQL or etcd. They are
// the same locks that dlock run takes, and dlock inspect shows them. Start with [Open] and [Do].
//
// A lock expires unless it is renewed, which this package does in the background. If renewals keep failing, it cancels your
// context shortly before the lock expires. dlock run would then kill its command, but Go cannot kill a goroutine, so your code
// has to stop by itself. A suspended or overloaded process may do so too late. If that could damage your data, send
// [Lock.Fence] with each write, and have your storage reject a lower number than it has already seen.
//
// # Many goroutines on one lock
//
// For each open service and lock name, at most eight goroutines wait on the server. The others wait inside your process, in
// order of arrival. Goroutines that arrive at almost the same moment may swap places, but on a service that queues its
// clients, none is overtaken more than seven times, so readers cannot starve a writer. This doesn't limit how many
// goroutines can hold a shared lock or a semaphore, and a call with [Options.NoWait] never waits.
//
// The server doesn't know about the goroutines that wait inside your process, so other processes can overtake them, and
// dlock inspect doesn't list them.
//
// # Getting the module
//
// The module is not published. Point your go.mod to a clone of dlock:
//
//	go mod edit -replace github.com/dlock/dlock=../dlock
//	go mod tidy
//
// # What the import does
//
// The package links the client libraries of all lock services, which are about 50 modules and add about 16 MB to a
// program. A program that calls only one service's Open, such as redis.Open, keeps less than half of that.
//
// The import registers the driver "mysql" (go-sql-driver/mysql) with database/sql, even if you lock only files.
// A program that registers another driver under that name panics at its start.
//
// The first wait for a file lock on Linux subscribes to the real-time signal 40, with which the package cancels such waits.
//
// The package starts no other process and changes no logger. While Redis is down, go-redis logs to standard error.
// Disable in github.com/redis/go-redis/v9/logging turns that off.
package lock
