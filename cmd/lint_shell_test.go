package cmd

import "testing"

func TestDashRefusesToCopyOutputToAFile(t *testing.T) {
	h := newCronHost(t)
	for _, redirection := range []string{">&/dev/null", ">& job.log", ">&$HOME/log", "|| logger failed >&/dev/null"} {
		line := "AT2 DAILY j job " + redirection + "\n"
		h.want(0, "warning: the line uses bash syntax", "SHELL=/bin/dash\n"+line, "lint", "-")
		h.want(0, "write >FILE 2>&1 instead of >&FILE", "SHELL=/bin/dash\n"+line, "lint", "-")
		h.want(0, "", "SHELL=/bin/bash\n"+line, "lint", "--strict", "-")
	}
	for _, redirection := range []string{">&2", "2>&1", ">&-", ">&$FD", `>&"$FD"`, ">/dev/null 2>&1"} {
		h.want(0, "", "SHELL=/bin/dash\nAT2 DAILY j job "+redirection+"\n", "lint", "--strict", "-")
	}
}
