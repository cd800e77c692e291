//go:build kubernetes

package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/k8stest"
)

// Run these tests with "make test-all BACKEND=kubernetes".

func TestConformance(t *testing.T) {
	server, namespaces := k8stest.Start(t), 0
	backendtest.Run(t, "", func(t *testing.T) backendtest.Service {
		namespaces++
		url := server.URL(fmt.Sprint("n", namespaces))
		path := strings.Replace(leases, "jobs", fmt.Sprint("n", namespaces), 1)
		return backendtest.Service{
			Dial: func(prefix string) backend.Backend { return open(t, url, prefix) },
			DialVia: func(via func(string) string) backend.Backend {
				place, _, _ := strings.Cut(url, "?")
				return open(t, place+"?kubeconfig="+server.Kubeconfig(via(server.Addr()), k8stest.Admin), "")
			},
			Wipe: func() { server.Do(http.MethodDelete, path, nil) },
			Newer: func(name string) {
				newer := map[string]any{"annotations": map[string]string{annotation: `{"version":99}`}}
				server.Do(http.MethodPatch, path+"/"+name, map[string]any{"metadata": newer})
			},
			Fallback: longestWatch,
		}
	})
}

// TestEdited lets somebody else change the Lease while the lock is held.
func TestEdited(t *testing.T) {
	server := k8stest.Start(t)
	b := use(t, server.URL("jobs"))
	h := backendtest.MustAcquire(t, b, exclusive("j"))
	edit := func(metadata string, value any) {
		server.Do(http.MethodPatch, leases+"/j", map[string]any{"metadata": map[string]any{metadata: value}})
	}
	renew := func(want error) {
		t.Helper()
		if _, err := h.Renew(t.Context()); !errors.Is(err, want) {
			t.Errorf("renewal: %v, want %v", err, want)
		}
	}
	edit("labels", map[string]string{"a": "b"})
	renew(nil)
	server.Do(http.MethodDelete, leases+"/j", nil)
	renew(backend.ErrLost)
	if err := h.Release(t.Context(), nil); !errors.Is(err, backend.ErrLost) {
		t.Errorf("release after the Lease was deleted: %v", err)
	}
	next := backendtest.MustAcquire(t, b, exclusive("j"))
	if next.Grant().Fence <= h.Grant().Fence {
		t.Errorf("the fencing token went from %d to %d", h.Grant().Fence, next.Grant().Fence)
	}
	renew(backend.ErrLost)

	edit("annotations", map[string]string{annotation: "x"})
	if _, err := b.Acquire(t.Context(), exclusive("j")); err == nil || backend.Retryable(err) {
		t.Errorf("with a strange annotation: %v", err)
	}
	if list, err := b.Inspect(t.Context()); err != nil || len(list) != 1 || list[0].Err == nil {
		t.Errorf("inspect: %+v, %v", list, err)
	}
}

// TestRestored brings back the free Lease while a run waits for the holder.
func TestRestored(t *testing.T) {
	server := k8stest.Start(t)
	b := use(t, server.URL("jobs"))
	backendtest.MustRelease(t, backendtest.MustAcquire(t, b, exclusive("j")))
	backup, err := b.(*Backend).load(t.Context(), "j")
	if err != nil {
		t.Fatal(err)
	}
	h := backendtest.MustAcquire(t, b, backendtest.Detached(exclusive("j"), time.Hour))
	waiter := backendtest.Wait(t, b, exclusive("j"))
	server.Do(http.MethodPatch, leases+"/j", lease{Metadata: metadata{Annotations: backup.Metadata.Annotations}, Spec: backup.Spec})
	backendtest.Eventually(t, "the waiter stores a placeholder", func() bool { return len(backendtest.InspectOne(t, b, "j").Holders) > 0 })
	placeholder := backendtest.MustBeBusy(t, b, exclusive("j")).Holders[0]
	waiter.StillWaits(t)
	if _, err := b.Revoke(t.Context(), "j", placeholder.Token, false); err != nil || placeholder.Left < 50*time.Minute {
		t.Fatalf("placeholder %+v, %v", placeholder, err)
	}
	if next := waiter.Hold(t).Grant().Fence; next <= h.Grant().Fence {
		t.Errorf("fencing token %d after %d", next, h.Grant().Fence)
	}
}

// TestManyLeases reads more Leases than one answer contains.
func TestManyLeases(t *testing.T) {
	server := k8stest.Start(t)
	b := use(t, server.URL("jobs"))
	var names []string
	for i := range 510 {
		names = append(names, fmt.Sprint("n", i))
		server.Do(http.MethodPost, leases, lease{Metadata: metadata{Name: names[i]}, Spec: spec{Holder: "x", Seconds: 3600}})
	}
	for _, asked := range [][]string{nil, names} {
		list, err := b.Inspect(t.Context(), asked...)
		if held := slices.DeleteFunc(list, func(s backend.Status) bool { return len(s.Holders) == 0 }); err != nil || len(held) != len(names) {
			t.Errorf("asked for %d names: %d are held, %v", len(asked), len(held), err)
		}
	}
}

// TestServerKnowsRenewals checks that the server's times show each renewal. A request that does not wait relies on them.
func TestServerKnowsRenewals(t *testing.T) {
	b := use(t, k8stest.Start(t).URL("jobs"))
	req := exclusive("j")
	req.TTL = 30 * time.Second
	h := backendtest.MustAcquire(t, b, req)
	left := func() time.Duration { return backendtest.InspectOne(t, b, "j").Holders[0].Left }
	backendtest.Eventually(t, "some of the lease is over", func() bool { return left() < 25*time.Second })
	if _, err := h.Renew(t.Context()); err != nil {
		t.Fatal(err)
	}
	if d := left(); d < 27*time.Second {
		t.Errorf("%v are left after a renewal", d)
	}
}

// TestVersionsPod applies the Role in the documentation, and uses the token of a service account as in a pod.
func TestVersionsPod(t *testing.T) {
	server := k8stest.Start(t)
	server.URL("jobs")
	page, err := os.ReadFile("../../docs/backends/kubernetes.md")
	if err != nil {
		t.Fatal(err)
	}
	manifest := regexp.MustCompile("(?s)```text\n(apiVersion.*?)```").FindStringSubmatch(string(page))[1]
	paths := map[string]string{
		"ServiceAccount": "/api/v1/namespaces/jobs/serviceaccounts", "CronJob": "/apis/batch/v1/namespaces/jobs/cronjobs?fieldValidation=Strict",
		"Role": "/apis/rbac.authorization.k8s.io/v1/namespaces/jobs/roles", "RoleBinding": "/apis/rbac.authorization.k8s.io/v1/namespaces/jobs/rolebindings",
	}
	for object := range strings.SplitSeq(manifest, "---\n") {
		kind := regexp.MustCompile("(?m)^kind: (.*)$").FindStringSubmatch(object)[1]
		server.Do(http.MethodPost, paths[kind], object)
	}

	serviceAccount = t.TempDir()
	t.Setenv("KUBECONFIG", os.DevNull)
	host, port, _ := net.SplitHostPort(server.Addr())
	t.Setenv("KUBERNETES_SERVICE_HOST", host)
	t.Setenv("KUBERNETES_SERVICE_PORT", port)
	write(t, filepath.Join(serviceAccount, "ca.crt"), server.CA())
	write(t, filepath.Join(serviceAccount, "namespace"), "jobs")
	write(t, filepath.Join(serviceAccount, "token"), server.Token("jobs", "backup"))
	b := use(t, "k8s://")
	if address := b.Limits().Address; address != "k8s:///jobs" {
		t.Errorf("the address is %s", address)
	}
	h := backendtest.MustAcquire(t, b, exclusive("j"))
	waiter := backendtest.Wait(t, use(t, "k8s:///jobs"), exclusive("j"))
	backendtest.Finds(t, b, time.Minute, backend.OK, "rights", "may use Leases")

	write(t, filepath.Join(serviceAccount, "token"), "expired")
	if _, err := h.Renew(t.Context()); !backend.Retryable(err) {
		t.Errorf("with an old token: %v", err)
	}
	write(t, filepath.Join(serviceAccount, "token"), server.Token("jobs", "backup"))
	backendtest.MustRelease(t, h)

	// The Role lacks the right to delete.
	if err := errors.Join(waiter.Hold(t).Release(t.Context(), &backend.Result{}), b.(*Backend).Forget(t.Context(), "j")); err != nil {
		t.Fatal(err)
	}
	if s := backendtest.InspectOne(t, b, "j"); s.Listed() {
		t.Errorf("after forget: %+v", s)
	}
}

// TestCredentials changes the token in the kubeconfig while a lock is held.
func TestCredentials(t *testing.T) {
	server := k8stest.Start(t)
	url := server.URL("jobs")
	h := backendtest.MustAcquire(t, use(t, url), exclusive("j"))
	server.Tokens("new")
	server.Restart()
	if _, err := h.Renew(t.Context()); !backend.Retryable(err) {
		t.Errorf("with the old token: %v", err)
	}
	old, fresh := server.Kubeconfig(server.Addr(), k8stest.Admin), server.Kubeconfig(server.Addr(), "new")
	if err := os.Rename(fresh, old); err != nil {
		t.Fatal(err)
	}
	backendtest.Eventually(t, "the new token is used", func() bool {
		_, err := h.Renew(t.Context())
		return err == nil
	})

	nobody := use(t, "k8s:///jobs?kubeconfig="+server.Kubeconfig(server.Addr(), k8stest.Nobody))
	if _, err := nobody.Acquire(t.Context(), exclusive("j")); !errors.Is(err, backend.ErrDenied) || strings.Contains(err.Error(), k8stest.Nobody) {
		t.Errorf("without rights: %v", err)
	}
	backendtest.Finds(t, nobody, time.Minute, backend.Fail, "rights", "may not get, list, watch, create, patch Leases")
	if _, err := use(t, "k8s:///jobs?kubeconfig="+server.Kubeconfig(server.Addr(), "wrong")).Acquire(t.Context(), exclusive("j")); !errors.Is(err, backend.ErrDenied) {
		t.Errorf("with a wrong token: %v", err)
	}
}

// edited returns the URL of a server with another kubeconfig. The changes are pairs of old and new text.
func edited(t *testing.T, server *k8stest.Server, changes ...string) string {
	t.Helper()
	file := server.Kubeconfig(server.Addr(), k8stest.Admin)
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	write(t, file+"-edited", strings.NewReplacer(changes...).Replace(string(text)))
	return "k8s:///jobs?kubeconfig=" + file + "-edited"
}

// TestSlowPlugin logs in with a program that takes longer than the time limit for a request.
func TestSlowPlugin(t *testing.T) {
	server := k8stest.Start(t)
	server.URL("jobs")
	started := filepath.Join(t.TempDir(), "started")
	script := fmt.Sprintf(`until test -e %s; do sleep 0.01; done; sleep 1.1; echo '{"status": {"token": "%s"}}'`,
		started, k8stest.Admin)
	plugin := fmt.Sprintf(`exec: {"command": "sh", "args": ["-c", %q]}`, script)
	b := use(t, edited(t, server, "token: "+k8stest.Admin, plugin))
	ctx, cancel := context.WithTimeout(t.Context(), 0) // so that each request has the shortest limit, 1 s
	defer cancel()
	req := exclusive("j")
	req.NoWait = true
	var said []error
	req.Failed = func(err error) {
		said = append(said, err)
		write(t, started, "")
	}
	h, err := b.Acquire(ctx, req)
	if err != nil {
		t.Fatal(err)
	}
	backendtest.MustRelease(t, h)
	if len(said) != 2 || !strings.Contains(fmt.Sprint(said[0]), "printed no credentials yet") || said[1] != nil {
		t.Errorf("it said %v", said)
	}
}

// TestActAs reaches the server through the proxy in the kubeconfig, and acts as another user.
func TestActAs(t *testing.T) {
	server := k8stest.Start(t)
	server.URL("jobs")
	var tunnels atomic.Int32
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		there, err := net.Dial("tcp", r.Host)
		if err != nil {
			t.Error(err)
			return
		}
		defer there.Close()
		here, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			t.Error(err)
			return
		}
		defer here.Close()
		tunnels.Add(1)
		fmt.Fprint(here, "HTTP/1.1 200 OK\r\n\r\n")
		go io.Copy(there, here)
		_, _ = io.Copy(here, there)
	}))
	defer proxy.Close()
	const as = `    as: jane
    as-uid: 7
    as-groups:
    - one
    - system:masters
    as-user-extra:
      a.b/C d:
      - e
`
	through := "    proxy-url: " + proxy.URL + "\n"
	b := use(t, edited(t, server, "    server:", through+"    server:", "    token:", as+"    token:"))
	backendtest.MustRelease(t, backendtest.MustAcquire(t, b, exclusive("j")))
	if tunnels.Load() == 0 {
		t.Error("nothing went through the proxy")
	}
	review := map[string]any{"apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview"}
	var answer struct{ Status struct{ UserInfo any } }
	const path = "/apis/authentication.k8s.io/v1/selfsubjectreviews"
	if err := b.(*Backend).request(t.Context(), http.MethodPost, path, review, &answer); err != nil {
		t.Fatal(err)
	}
	const want = "map[extra:map[a.b/c d:[e]] groups:[one system:masters system:authenticated] uid:7 username:jane]"
	if got := fmt.Sprint(answer.Status.UserInfo); got != want {
		t.Errorf("the user is %s, want %s", got, want)
	}
}
