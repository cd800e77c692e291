package httpclient

import (
	"net/url"
	"testing"
)

func TestProxyNameHasNoPassword(t *testing.T) {
	for proxy, want := range map[string]string{
		"http://proxy:3128/":             "proxy:3128",
		"http://ann:p@ss@proxy:3128":     "proxy:3128",
		"http://ann:p@ss/x@proxy:3128":   "",
		"http://ann:p@ss?x@proxy:3128":   "",
		"http://ann:1234#abc@proxy:3128": "",
	} {
		parsed, err := url.Parse(proxy)
		if err != nil {
			t.Fatal(err)
		}
		if got := safeHost(parsed); got != want {
			t.Errorf("%s: %q, want %q", proxy, got, want)
		}
	}
}
