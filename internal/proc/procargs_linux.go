//go:build portable

package proc

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"os"
	"strings"
)

// readProcArgs returns what macOS would return for this process.
func readProcArgs(pid int) ([]byte, error) {
	if !ours() {
		return nil, errForeign()
	}
	path, err := os.Readlink(file(pid, "exe"))
	if err != nil {
		return nil, err
	}
	args, _ := os.ReadFile(file(pid, "cmdline"))
	env, _ := os.ReadFile(file(pid, "environ"))
	count := binary.NativeEndian.AppendUint32(nil, uint32(bytes.Count(args, []byte{0})))
	return fmt.Appendf(count, "%s\x00\x00%s%s", strings.TrimSuffix(path, " (deleted)"), args, env), nil
}
