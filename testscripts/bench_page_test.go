//go:build full

package testscripts

import (
	"bytes"
	"image/png"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dlock/dlock/testkit/integration"
)

// TestBenchPage measures one service of each kind side by side, and opens the page of
// dlock bench --html in a real browser.
func TestBenchPage(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	page, shot := filepath.Join(dir, "page.html"), filepath.Join(dir, "page.png")
	args := []string{"bench", "--duration", "200ms", "--clients", "2", "--workload", "uncontended,contention", "--html", page}
	services := 0
	for _, b := range backends {
		if slices.Contains([]string{"file", "redis", "zookeeper", "consul", "etcd", "mysql", "postgres", "s3"}, b.name) {
			services++
			args = append(args, "-b", b.start(t)(dir, 1))
		}
	}
	out, err := exec.Command(filepath.Join(binDir, "dlock"), args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	if n := strings.Count(string(out), "No overlap in "); n != services || services != 8 {
		t.Errorf("%d of %d services are reported as safe, want 8 of 8\n%s", n, services, out)
	}
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	for _, outside := range []string{"<script", "src=", "href=", "url("} {
		if bytes.Contains(text, []byte(outside)) {
			t.Errorf("the page is not self-contained: it has %s", outside)
		}
	}
	dom := browse(t, dir, "--dump-dom", "file://"+page)
	if n := strings.Count(dom, "</svg>"); n != 2 {
		t.Errorf("%d charts, want 2\n%s", n, dom)
	}
	browse(t, dir, "--window-size=1000,1200", "--screenshot="+shot, "file://"+page)
	// Only a chart that was drawn contains these colours. A slow machine has few measurements, which are drawn as paler dots.
	if bars, dots := pixels(t, shot, 0x00, 0x72, 0xb2), pixels(t, shot, 0x66, 0xaa, 0xd1); bars+dots < 200 {
		t.Errorf("%d pixels have the colour of the bars, and %d that of the dots", bars, dots)
	}
}

func browse(t *testing.T, dir string, args ...string) string {
	t.Helper()
	c := exec.Command("chromium", append([]string{"--headless", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--user-data-dir=" + dir + "/profile"}, args...)...)
	c.Env = append(os.Environ(), integration.OwnHome(t, dir)...)
	out, err := c.Output()
	if err != nil {
		t.Fatalf("%v; to install it: apt-get install chromium", err)
	}
	return string(out)
}

// pixels counts the pixels of one colour in a picture, give or take the rounding of a blended one.
func pixels(t *testing.T, path string, r, g, b uint32) (n int) {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	picture, err := png.Decode(f)
	if err != nil {
		t.Fatal(err)
	}
	near := func(got, want uint32) bool { return max(got, want)-min(got, want) <= 1 }
	bounds := picture.Bounds()
	for y := bounds.Min.Y; y < bounds.Max.Y; y++ {
		for x := bounds.Min.X; x < bounds.Max.X; x++ {
			pr, pg, pb, _ := picture.At(x, y).RGBA()
			if near(pr>>8, r) && near(pg>>8, g) && near(pb>>8, b) {
				n++
			}
		}
	}
	return n
}
