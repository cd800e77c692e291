package kubernetes

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

var errYAML = errors.New("this file is not a kubeconfig")

// mostKeys limits one mapping, since the library compares each key with all others.
const mostKeys = 1000

// parseYAML decodes JSON or the first YAML document into v, by its JSON tags. It reports whether another document follows.
// Errors do not quote the text, which contains secrets.
func parseYAML(text string, v any) (more bool, err error) {
	encoded := []byte(text)
	if !json.Valid(encoded) { // YAML lacks some escapes of JSON
		encoded, more, err = yamlToJSON(text)
	}
	if err == nil {
		err = json.Unmarshal(encoded, v)
	}
	if err == nil {
		return more, nil
	}
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok && wrong.Field != "" {
		return false, fmt.Errorf("%w: %s has the wrong type", errYAML, strings.ToLower(wrong.Field))
	}
	var line int
	if _, err := fmt.Sscanf(err.Error(), "yaml: line %d:", &line); err == nil {
		return false, fmt.Errorf("%w: invalid YAML near line %d", errYAML, line)
	}
	return false, errYAML
}

func yamlToJSON(text string) (encoded []byte, more bool, err error) {
	documents := yaml.NewDecoder(strings.NewReader(text))
	var first, second yaml.Node
	if err := documents.Decode(&first); err != nil && err != io.EOF {
		return nil, false, err
	}
	if err := relax(&first, true); err != nil {
		return nil, false, err
	}
	var value any
	if err := first.Decode(&value); err != nil {
		return nil, false, err
	}
	encoded, err = json.Marshal(value)
	return encoded, documents.Decode(&second) == nil && len(second.Content) > 0 && second.Content[0].Kind == yaml.MappingNode, err
}

// relax keeps the last of repeated keys, as kubectl does. With asText, a value such as 007 stays a string.
func relax(n *yaml.Node, asText bool) error {
	isMapping := n.Kind == yaml.MappingNode
	if isMapping && len(n.Content) > 2*mostKeys {
		return errYAML
	}
	if n.Kind == yaml.ScalarNode && asText && !slices.Contains([]string{"!!null", "!!merge", "!!binary"}, n.ShortTag()) {
		n.Tag = "!!str"
	}
	for i, child := range n.Content {
		text := asText
		if isMapping {
			text = i%2 == 0 || asText && n.Content[i-1].Value != "extension" // a plugin gets that with its types
		}
		if err := relax(child, text); err != nil {
			return err
		}
	}
	later := map[string]bool{}
	for i := len(n.Content) - 2; isMapping && i >= 0; i -= 2 {
		key := n.Content[i].Value
		if later[key] {
			n.Content = slices.Delete(n.Content, i, i+2)
		}
		later[key] = true
	}
	return nil
}

// isTrue reports whether a value is true in JSON or in YAML 1.1, which kubectl reads.
func isTrue(v any) bool {
	return slices.Contains([]string{"true", "yes", "y", "on"}, strings.ToLower(fmt.Sprint(v)))
}
