package alarm

import (
	"io"
	"net/mail"
	"strings"
	"testing"
	"time"
)

func TestAMailProgramFindsTheAlarmInTheBody(t *testing.T) {
	const details = "nightly: failed\n  | disk full\nhint: repeat it\n"
	var sent strings.Builder
	if err := (Command{Text: "cat", Limit: time.Minute, Stdout: &sent}).Deliver(t.Context(), "dlock: 1 new alarm\n"+details); err != nil {
		t.Fatal(err)
	}
	letter, err := mail.ReadMessage(strings.NewReader(sent.String()))
	if err != nil {
		t.Fatal(err)
	}
	if body, _ := io.ReadAll(letter.Body); string(body) != details {
		t.Errorf("the body is %q, want %q", body, details)
	}
}

func TestOnlyTheSubjectBecomesASCII(t *testing.T) {
	const details = "büro: failed…\n"
	var sent strings.Builder
	command := Command{Text: "cat", Limit: time.Minute, Stdout: &sent}
	if err := command.Deliver(t.Context(), "dlock: 1 new alarm (file:///a%20b…, namespace büro)\n"+details); err != nil {
		t.Fatal(err)
	}
	if want := "dlock: 1 new alarm (file:///a%20b..., namespace b%C3%BCro)\n\n" + details; sent.String() != want {
		t.Errorf("got %q, want %q", sent.String(), want)
	}
}
