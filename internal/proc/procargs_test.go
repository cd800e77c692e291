//go:build !linux || portable

package proc

import (
	"encoding/binary"
	"reflect"
	"testing"
)

func TestParseProcArgs(t *testing.T) {
	for _, c := range []struct {
		count uint32
		text  string
		want  procArgs
	}{
		{3, "/bin/job\x00\x00\x00job\x00\x00a b\x00A=1\x00", procArgs{"/bin/job", []string{"job", "", "a b"}, "A=1\x00"}},
		{1, "/bin/sh\x00sh\x00", procArgs{"/bin/sh", []string{"sh"}, ""}},
		{1 << 31, "/bin/job\x00a new title", procArgs{"/bin/job", []string{"a new title"}, ""}},
		{1, "", procArgs{}},
	} {
		data := append(binary.NativeEndian.AppendUint32(nil, c.count), c.text...)
		if got := parseProcArgs(data); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%q gives %q, want %q", data, got, c.want)
		}
	}
}
