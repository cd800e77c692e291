package kubernetes

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strings"
	"time"
	"unicode"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/text"
)

// plugin is a program that prints credentials, such as "aws eks get-token".
type plugin struct {
	APIVersion  string `json:"apiVersion"`
	Command     string
	Args        []string
	Env         []struct{ Name, Value string }
	ClusterInfo any `json:"provideClusterInfo"`
}

// login runs the plugin, if there is one, and returns the cluster with its credentials.
func (c cluster) login(ctx context.Context) (*cluster, error) {
	if c.plugin == nil {
		return &c, nil
	}
	spec := map[string]any{"interactive": false}
	if isTrue(c.plugin.ClusterInfo) {
		info := map[string]any{
			"server": c.server, "certificate-authority-data": c.ca, "tls-server-name": c.serverName,
			"insecure-skip-tls-verify": c.insecure, "config": c.pluginConfig,
		}
		if c.proxy != nil {
			info["proxy-url"] = c.proxy.String()
		}
		spec["cluster"] = info
	}
	info, err := json.Marshal(map[string]any{"apiVersion": c.plugin.APIVersion, "kind": "ExecCredential", "spec": spec})
	if err != nil {
		return nil, err
	}
	env := append(os.Environ(), "KUBERNETES_EXEC_INFO="+string(info))
	for _, v := range c.plugin.Env {
		env = append(env, v.Name+"="+v.Value)
	}
	var answer struct {
		Status struct{ Token, ClientCertificateData, ClientKeyData, ExpirationTimestamp string }
	}
	out, stderr, err := backend.LoginOutput(ctx, env, c.plugin.Command, c.plugin.Args...)
	if json.Unmarshal(out, &answer) != nil || answer.Status.Token+answer.Status.ClientCertificateData == "" {
		err = cmp.Or(err, io.ErrUnexpectedEOF)
		return nil, fmt.Errorf("%s, which the kubeconfig names, printed no credentials: %w%s",
			c.plugin.Command, err, reason(out, stderr))
	}
	c.token = answer.Status.Token
	c.expires, _ = time.Parse(time.RFC3339, answer.Status.ExpirationTimestamp) // it may be absent
	if answer.Status.ClientCertificateData != "" {
		c.cert, c.key = []byte(answer.Status.ClientCertificateData), []byte(answer.Status.ClientKeyData)
	}
	return &c, nil
}

const (
	longestReason  = 200 // characters
	shortestSecret = 8
)

// reason returns the last line that a plugin wrote to standard error, for the end of a message. It hides each word that
// the plugin also wrote to standard output, since that may be a token.
func reason(out, stderr []byte) string {
	said := strings.TrimSpace(string(stderr))
	said = said[strings.LastIndexByte(said, '\n')+1:]
	separates := func(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune(`"'{}:,`, r) }
	for word := range strings.FieldsFuncSeq(string(out), separates) {
		if len(word) >= shortestSecret {
			said = strings.ReplaceAll(said, word, "***")
		}
	}
	if said == "" {
		return ""
	}
	short := []rune(text.Safe(said))
	return ": " + string(short[:min(len(short), longestReason)])
}
