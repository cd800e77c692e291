package integration

import (
	"bytes"
	"io"
	"net/http"
)

// Buffered reads the whole body of each request before it calls proxy.
//
// An HTTP/1 server closes the request body when the response begins. On a busy machine, httputil.ReverseProxy may still
// be checking for the end of that body, and then cuts the response short: https://go.dev/issue/40747.
func Buffered(proxy http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			panic(http.ErrAbortHandler)
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
		proxy.ServeHTTP(w, r)
	})
}
