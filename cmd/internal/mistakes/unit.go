package mistakes

import (
	"os"
	"strconv"
)

// IsUnitCommand reports whether systemd has started this very process. Cron's jobs inherit the variables of cron's own unit.
func IsUnitCommand() bool {
	if pid, set := os.LookupEnv("SYSTEMD_EXEC_PID"); set { // since systemd 248
		return pid == strconv.Itoa(os.Getpid())
	}
	return os.Getenv("INVOCATION_ID") != "" && os.Getppid() == 1
}
