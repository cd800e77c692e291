// Package stored keeps the JSON fields that a later release has added to a stored object, so that they survive when
// this release rewrites it.
package stored

import (
	"encoding/json"
	"maps"
	"reflect"
	"strings"
	"sync"
)

// Unknown is a JSON object with the fields that a struct does not have, or empty. It is a string, so that a struct
// that contains it stays comparable.
type Unknown string

// Unmarshal decodes a JSON object into the struct v, and returns the other fields. It looks only at the top level.
// For a nested object, call it from the UnmarshalJSON of that type, with a copy of the type that has no methods.
func Unmarshal[T any](data []byte, v *T) (Unknown, error) {
	if err := json.Unmarshal(data, v); err != nil {
		return "", err
	}
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(data, &fields); err != nil {
		return "", err
	}
	known := knownFields(reflect.TypeFor[T]())
	maps.DeleteFunc(fields, func(name string, _ json.RawMessage) bool { return known[fold(name)] })
	if len(fields) == 0 {
		return "", nil
	}
	rest, err := json.Marshal(fields)
	return Unknown(rest), err
}

// Marshal encodes the struct v, followed by the fields that Unmarshal has returned.
func Marshal[T any](v T, rest Unknown) ([]byte, error) {
	data, err := json.Marshal(v)
	switch {
	case err != nil || rest == "":
		return data, err
	case string(data) == "{}":
		return []byte(rest), nil
	}
	data[len(data)-1] = ','
	return append(data, rest[1:]...), nil
}

// fold makes names equal that encoding/json treats as equal.
func fold(name string) string { return strings.ToLower(strings.ToUpper(name)) }

var fieldsOfType sync.Map // from reflect.Type to the result of knownFields

// knownFields returns the folded JSON names of the fields of a struct.
func knownFields(t reflect.Type) map[string]bool {
	if names, ok := fieldsOfType.Load(t); ok {
		return names.(map[string]bool)
	}
	names := map[string]bool{}
	for f := range t.Fields() {
		switch name, _, _ := strings.Cut(f.Tag.Get("json"), ","); {
		case f.Anonymous && name == "" && f.Type.Kind() == reflect.Struct:
			maps.Copy(names, knownFields(f.Type))
		case !f.IsExported() || name == "-":
		case name == "":
			names[fold(f.Name)] = true
		default:
			names[fold(name)] = true
		}
	}
	fieldsOfType.Store(t, names)
	return names
}
