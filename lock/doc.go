// Package lock gives Go programs the locks of dlock, on any of its lock services. They exclude dlock run, and
// dlock inspect shows them. Begin with [Open] and [Do].
//
// Go cannot kill a goroutine, so the promise of dlock run does not apply here. The work gets a context that ends before
// the lease does, and must then stop. A process that is suspended or overloaded may notice that too late. Where this
// matters, let the protected resource check [Lock.Fence].
//
// # Many goroutines on one lock
//
// For each open service and name, at most eight goroutines ask the service at a time. The others queue in the process, and
// ask in the order of their arrival. Those that ask at almost the same moment may swap places, but if the service has a
// queue, at most seven later goroutines pass any one, so readers cannot starve a writer. Any number of readers or slots can
// hold the lock together. A call with [Options.NoWait] never queues.
//
// Other processes can pass the goroutines that queue in the process, and dlock inspect does not show these.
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
// The import registers the drivers "mysql" (go-sql-driver/mysql) and "postgres" (lib/pq) with database/sql, even if you
// lock only files. A program that registers another driver under one of these names panics at its start. Choose another
// name there, such as "pgx".
//
// The first wait for a file lock on Linux subscribes to the real-time signal 40, with which the package cancels such waits.
//
// The package starts no guard process and changes no logger. While Redis is down, go-redis logs to standard error.
// Disable in github.com/redis/go-redis/v9/logging turns that off.
package lock
