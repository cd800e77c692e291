package mistakes

import (
	"bytes"
	"strings"
	"testing"

	"github.com/dlock/dlock/backend/file"
	"github.com/dlock/dlock/cmd/internal/ui"
)

func TestDefaultFilesInCIOrAPod(t *testing.T) {
	for _, c := range []struct {
		variable, value string
		implicit, warns bool
	}{
		{"CI", "true", true, true}, {"CI", "woodpecker", true, true}, {"TF_BUILD", "True", true, true},
		{"KUBERNETES_SERVICE_HOST", "api.invalid", true, true},
		{"CI", "true", false, false}, {"CI", "false", true, false}, {"CI", "", true, false},
	} {
		for _, name := range []string{"CI", "TF_BUILD", "KUBERNETES_SERVICE_HOST"} {
			t.Setenv(name, "")
		}
		t.Setenv(c.variable, c.value)
		var said bytes.Buffer
		u := &ui.Printer{Out: &said, CI: ui.InCI()}
		WarnDisposable(u, file.New(file.Options{Dir: t.TempDir(), Implicit: c.implicit}).Limits(), "j")
		u.Flush()
		if strings.Contains(said.String(), "warning: j: no lock service is set") != c.warns {
			t.Errorf("%+v: %q", c, &said)
		}
	}
}
