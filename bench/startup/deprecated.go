// Startup compares whole runs of dlock with those of flock(1): startup [-rounds N] [-b URL]…
//
// Deprecated: use dlock bench, which this command runs, or make speed.
package main

import (
	"flag"
	"log"
	"os"
	"os/exec"
	"time"
)

func main() {
	args := []string{"run", "github.com/dlock/dlock", "bench", "--workload=processes,contention"}
	rounds := flag.Int("rounds", 60, "measure each workload for `N` tenths of a second")
	flag.Func("b", "`URL` of another lock service; may be repeated", func(url string) error {
		args = append(args, "--backend", url)
		return nil
	})
	flag.Parse()
	dir, err := os.MkdirTemp("", "dlock-startup-")
	if err != nil {
		log.Fatal(err)
	}
	duration := time.Duration(*rounds) * time.Second / 10
	c := exec.Command("go", append(args, "--backend", "file://"+dir, "--duration", duration.String())...)
	c.Stdout, c.Stderr = os.Stdout, os.Stderr
	err = c.Run()
	os.RemoveAll(dir)
	if err != nil {
		log.Fatal(err)
	}
}
