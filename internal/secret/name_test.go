package secret

import "testing"

func TestHideInNames(t *testing.T) {
	for line, want := range map[string]string{
		"redis://:hunter2@host/nightly: failed":                   "redis://…@host/nightly: failed",
		"redis://ann:hun/t@er2@host":                              "redis://…@host",
		"redlock://:hunter2@a,:hunter2@b":                         "redlock://…@b",
		"dlock forget 'postgres://db/ci?password=hunter2'":        "dlock forget 'postgres://db/ci?…'",
		"postgres://db/ci?password=hunter2@hunter2":               "postgres://…",
		"redis://:hunter2pw=x@host":                               "redis://…",
		"open /locks/redis:%2F%2F:hunter2@host.lock: denied":      "open /locks/redis…: denied",
		"open /locks/redis%3A%2F%2F%3Ahunter2%40host.dlock/state": "open /locks/redis…/state",
	} {
		if got := HideInNames(line); got != want {
			t.Errorf("%s: got %s, want %s", line, got, want)
		}
	}
	for _, line := range []string{
		"nightly", "s3://bucket/report?v=1", "postgres://ann@db:5432/ci", "docker://registry/app:1@sha256:00",
		"redis://host:6379 is held by ann@web1", "/locks/s3:%2F%2Fbucket.lock",
	} {
		if got := HideInNames(line); got != line {
			t.Errorf("%s became %s", line, got)
		}
	}
}
