package cmd

import (
	"strings"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/cmd/internal/monitor/lint"
	"github.com/dlock/dlock/cmd/internal/place"
	"github.com/dlock/dlock/engine/target"
)

func TestPauseOnTheWrongLocksIsRefused(t *testing.T) {
	h := newCronHost(t)
	server := "DLOCK_BACKEND_FILE=" + h.write("server", "redis://:hunter2@redis.example\n") + "\n"
	for crontab, refused := range map[string]bool{
		server + "AT2 ME DAILY j job":                                             true,
		server + "AT2 ME DAILY --also-shared j k job":                             true,
		"AT2 ME DAILY --backend redis://:hunter2@redis.example j job":             true,
		"AT2 ME DAILY --backend file://" + t.TempDir() + " j job":                 true,
		"AT2 ME DAILY j job\n" + server:                                           false,
		"AT2 ME DAILY j job\n" + server + "AT2 ME DAILY j job":                    false,
		server + "AT2 ME DAILY k job":                                             false,
		server + "AT2 somebody-else DAILY j job":                                  true,
		"AT2 somebody-else DAILY j job":                                           true,
		"AT2 somebody-else DAILY j job\nAT2 ME DAILY j job":                       false,
		server + "AT2 ME DAILY j$(hostname) job":                                  true,
		server + "AT2 ME DAILY \"$(hostname)\" job":                               false,
		"DLOCK_NAMESPACE=shop\nAT2 ME DAILY j job":                                true,
		"DLOCK_BACKEND=file:///locks\nAT2 ME DAILY j job":                         false,
		"AT2 ME DAILY --backend file:///locks/ j job":                             false,
		"AT2 ME DAILY --backend file:///locks --namespace shop j job":             true,
		"AT2 ME DAILY --namespace staging j job\nAT2 ME . ./profile; DAILY j job": false,
		server + "AT2 ME DAILY j job\nAT2 ME . ./profile; DAILY j job":            true,
		"AT2 ME DAILY --backend $URL j job":                                       false,
		"AT2 ME DAILY --backend-file " + h.dir + "/missing-file.url j job":        false,
	} {
		h.write("crontab", strings.ReplaceAll(crontab, " ME ", " "+cronUser()+" ")+"\n")
		a := app{crontabs: lint.Host{Etc: h.dir, AllUsers: true}, settings: settings{machineFile: h.dir + "/machine"}}
		err := a.refuseWrongPlace("pause", place.Shell{Limits: backend.Limits{Implicit: true, Address: "file:///locks"}}, time.Hour, "j")
		if (err != nil) != refused || (err != nil && strings.Contains(err.(*exitError).hint, "hunter2")) {
			t.Errorf("%s: %#v", crontab, err)
		}
	}
}

func TestPauseOnAServerNeedsItsKindAndNamespace(t *testing.T) {
	h := newCronHost(t)
	for crontab, refused := range map[string]bool{
		"AT2 ME DAILY --namespace staging j job":                                                   true,
		"DLOCK_NAMESPACE=staging\nAT2 ME DAILY j job":                                              true,
		"AT2 ME DAILY --namespace staging j job\nAT2 ME DAILY j job":                               false,
		"AT2 ME DAILY --namespace staging j job\nAT2 ME . ./profile; DAILY j job":                  false,
		"AT2 ME DAILY --namespace staging j job\nAT2 ME bash -c \"DAILY j job\"":                   false,
		"AT2 ME DAILY --namespace staging j job\nAT2 ME . ./profile; DAILY --namespace shop j job": true,
		"AT2 ME DAILY --namespace dlock j job":                                                     false,
		"AT2 ME DAILY --backend postgres://h/locks j job":                                          true,
		"AT2 ME DAILY --backend file:///locks j job":                                               true,
		"AT2 ME DAILY --backend-file url j job":                                                    false,
		"AT2 ME DAILY j job":                                                                       false,
		"AT2 ME DAILY --backend redis://tunnel:1234 j job":                                         false,
	} {
		h.write("crontab", strings.ReplaceAll(crontab, " ME ", " "+cronUser()+" ")+"\n")
		a := app{crontabs: lint.Host{Etc: h.dir}, settings: settings{machineFile: h.dir + "/machine"}}
		if err := a.refuseWrongPlace("pause", place.Shell{Target: target.Target{URL: "redis://h"}, Limits: backend.Limits{Address: "redis://h:6379"}}, time.Hour, "j"); (err != nil) != refused {
			t.Errorf("%s: %v", crontab, err)
		}
	}
}

func TestNamespaceDoesNotNameTheService(t *testing.T) {
	h := newCronHost(t)
	shell := place.Shell{Target: target.Target{Namespace: "shop", NamespaceSet: true}, Limits: backend.Limits{Implicit: true, Address: "file:///locks"}}
	for crontab, refused := range map[string]bool{
		"AT2 ME DAILY --backend redis://h --namespace shop j job":    true,
		"AT2 ME DAILY --backend redis://h --namespace staging j job": false,
		"AT2 ME DAILY --namespace shop j job":                        false,
	} {
		h.write("crontab", strings.ReplaceAll(crontab, " ME ", " "+cronUser()+" ")+"\n")
		a := app{crontabs: lint.Host{Etc: h.dir}, settings: settings{machineFile: h.dir + "/machine"}}
		if err := a.refuseWrongPlace("pause", shell, time.Hour, "k", "j"); (err != nil) != refused {
			t.Errorf("%s: %v", crontab, err)
		}
	}
}
