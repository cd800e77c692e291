package cmd

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestCheckSurvivesWindowsLineEndings(t *testing.T) {
	messages := make(chan string, 10)
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		messages <- string(body)
	}))
	defer server.Close()
	h := newCronHost(t)
	h.write("crontab", "AT2 "+cronUser()+" DAILY nightly -- job\r\n")
	file := h.write("notify.url", server.URL+"/ops\n")

	h.want(0, "", "", "inspect", "--check", "--lint", "--notify-file", file+"\r")
	if len(messages) != 1 || !strings.Contains(<-messages, "carriage return") {
		t.Error("the alarm has not arrived")
	}
	h.want(0, "", "", "inspect", "--check", "--lint", "--notify", server.URL+"/ops\r")
	if len(messages) > 0 {
		t.Errorf("it counts as another receiver: %s", <-messages)
	}
	h.want(0, "carriage return", "", "inspect", "--check", "--lint", "--notify", "/bin/cat\r")
	h.want(0, "carriage return", "", "inspect", "--check", "--notify", "/bin/cat -u", "--lint\r")
	h.want(0, "carriage return", "", "--log-format=text", "inspect", "--check", "--lint", "--notify", "/bin/cat -u", "nightly\r")
	h.want(0, "carriage return", "", "inspect", "--check", "--lint", "--notify", "/bin/cat -", "\r") // the line ends with a blank
}
