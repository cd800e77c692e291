package daemon

import (
	"os"
	"slices"
	"strings"
)

// etcdOnArm stays, because etcd 3.4 refuses to start on Arm without it.
const etcdOnArm = "ETCD_UNSUPPORTED_ARCH"

// WithoutVariables returns a command that runs program without the variables whose names begin with prefix. Variables
// such as PGHOSTADDR or ETCD_CONFIG_FILE would lead it to the user's servers or data.
func WithoutVariables(prefix, program string, args ...string) (string, []string) {
	var options []string
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, prefix) && name != etcdOnArm {
			options = append(options, "-u", name)
		}
	}
	if options == nil {
		return program, args
	}
	return "env", slices.Concat(options, []string{program}, args)
}
