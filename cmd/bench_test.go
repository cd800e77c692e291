package cmd

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/dlock/dlock/cmd/internal/bench"
)

func TestBenchJSONHasNoCommandForACIRunner(t *testing.T) {
	const fromServer = "##[error]no such table"
	var out strings.Builder
	report := bench.Report{Services: []*bench.Result{{FirstError: fromServer}}}
	if err := (&app{stdout: &out}).printBench(&benchOptions{json: true}, report); err != nil {
		t.Fatal(err)
	}
	var read struct {
		Services []struct {
			FirstError string `json:"first_error"`
		}
	}
	if err := json.Unmarshal([]byte(out.String()), &read); err != nil {
		t.Fatal(err)
	}
	if strings.Contains(out.String(), "##[") || read.Services[0].FirstError != fromServer {
		t.Errorf("got %s", &out)
	}
}
