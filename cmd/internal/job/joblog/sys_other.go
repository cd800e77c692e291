//go:build !linux

package joblog

import "os"

// reopeningEmpties is false because >/dev/stderr only duplicates the descriptor. So there is never anything to restore.
const reopeningEmpties = false

func hideReads(*os.File) {}

func lockForRestore(*os.File) bool { return false }
