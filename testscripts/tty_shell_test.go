package testscripts

import (
	"strings"
	"testing"
)

func TestPidOfAnInteractiveShellWarns(t *testing.T) {
	t.Parallel()
	term := newTerminal(t)
	term.typed(`echo 'dlock acquire --pid $$ j || exit' >job; bash job; bash <job; x=$(bash <job); sh -m job; sh -c '. ./job'` + "\n")
	term.await(prompt)
	if strings.Contains(term.text(), "interactive") {
		t.Errorf("a script got the warning: %q", term.text())
	}
	term.typed("token=$(dlock acquire --slots 2 --pid $$ gpu); dlock release gpu $token\n")
	term.await("is an interactive shell", ": dlock run --slots 2 gpu -- bash\r", prompt)

	term.typed("dlock run --slots 2 gpu -- bash --rcfile rc\n")
	term.await(prompt)
	term.typed("token=$(dlock acquire --pid $$ k); dlock release k $token; exit\n")
	term.await("is an interactive shell", prompt)
	if n := strings.Count(term.text(), "is an interactive shell"); n != 2 {
		t.Errorf("%d warnings for two locks: %q", n, term.text())
	}
}
