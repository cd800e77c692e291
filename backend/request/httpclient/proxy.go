package httpclient

import (
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
)

// ProxyUse describes a request that went through a proxy. It contains no password.
type ProxyUse struct {
	Proxy         string // HOST[:PORT], or empty if the proxy's URL is so malformed that this might be part of its password
	Server        string // the host that the request was for
	FromVariables bool   // HTTPS_PROXY or HTTP_PROXY chose the proxy, and not Options.Proxy
}

// lastProxy is per process, because credentials are fetched in the background, without the context of their request.
var lastProxy atomic.Pointer[ProxyUse]

// LastProxy returns the proxy of this process's latest request, or nil if it had none. Requests with Options.Direct don't count.
func LastProxy() *ProxyUse { return lastProxy.Load() }

// chooseProxy implements http.Transport.Proxy.
func (o Options) chooseProxy(req *http.Request) (proxy *url.URL, err error) {
	proxy = o.Proxy
	if proxy == nil {
		proxy, err = http.ProxyFromEnvironment(req)
	}
	var use *ProxyUse
	if proxy != nil {
		use = &ProxyUse{Proxy: safeHost(proxy), Server: req.URL.Hostname(), FromVariables: o.Proxy == nil}
	}
	lastProxy.Store(use)
	return proxy, err
}

// safeHost returns the host and port, unless an unescaped "/", "?" or "#" in the password has ended them early.
func safeHost(proxy *url.URL) string {
	if strings.Contains(proxy.Path+proxy.RawQuery+proxy.Fragment, "@") {
		return ""
	}
	return proxy.Host
}
