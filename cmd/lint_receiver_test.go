package cmd

import (
	"fmt"
	"strings"
	"testing"
)

func TestLintFindsANotifyThatIsNoProgram(t *testing.T) {
	const warning = "neither a URL nor a program"
	h := newCronHost(t)
	h.install("send")
	h.write("secret", "https://h/a")
	for _, c := range []struct {
		value             string
		installed, inFile bool // whether lint warns there
	}{
		{"ops@example.com", true, true},
		{"a@example.com,b@example.com", true, true},
		{"mailto:ops@example.com", true, true},
		{"$HOME/notify.url", true, true},
		{"~/notify.url", true, true},
		{"notify.url", true, true},
		{"$HOME/secret", true, false},
		{"/no/such/program", true, false},
		{"$HOME/send", false, false},
		{"send", false, false},
		{"$OTHER/send", false, false},
		{"https://a@h/a.url", false, false},
		{"'mail ops@example.com'", false, false},
		{`"$(cat notify.url)"`, false, false},
	} {
		command := " dlock inspect --check --notify " + c.value + "\n"
		h.write("crontab", "HOME="+h.dir+"\nAT2 "+cronUser()+command)
		if output := h.want(0, "", "", "lint"); strings.Contains(output, warning) != c.installed {
			t.Error(c.value, output)
		}
		if output := h.want(0, "", "AT2"+command, "lint", "-"); strings.Contains(output, warning) != c.inFile {
			t.Error(c.value, "in a file:", output)
		}
	}
}

func TestLintFindsANotifyFileThatIsNotExpanded(t *testing.T) {
	h := newCronHost(t)
	h.write("notify.url", "https://h/a")
	for _, file := range []string{"'$HOME/notify.url'", "$URLFILE"} {
		h.write("crontab", "HOME="+h.dir+"\nURLFILE=$HOME/notify.url\nAT2 "+cronUser()+" dlock inspect --check --notify-file "+file+"\n")
		h.want(1, "can't use its --notify-file", "", "lint")
		h.want(1, "isn't expanded there", "", "lint")
	}
}

func TestLintLeavesAJobsOwnNotifyAlone(t *testing.T) {
	h := newCronHost(t)
	for command, isCheck := range map[string]bool{"backup": false, "docker exec app dlock inspect --check": false, "nice dlock inspect --check": true} {
		for _, flag := range []string{"--notify ops@example.com", "--notify-file /no/such/file"} {
			h.write("crontab", fmt.Sprintln("AT2", cronUser(), "DAILY j --", command, flag))
			code := 0
			if isCheck && strings.HasPrefix(flag, "--notify-file") {
				code = 1
			}
			if output := h.want(code, "", "", "lint"); strings.Contains(output, "sends no alarms") != isCheck {
				t.Error(command, flag, output)
			}
		}
	}
}
