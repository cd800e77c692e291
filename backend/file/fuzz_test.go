package file

import (
	"bytes"
	"strings"
	"testing"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/rules/record"
	"github.com/dlock/dlock/testkit/backendtest"
)

func FuzzParseRecord(f *testing.F) {
	s := &stored{Name: "j", Boot: "b", BootedAt: 5, LastAt: 7}
	s.Fence, s.Last = 5, &record.Run{Host: "h", Start: -3, Result: &backend.Result{ExitCode: 1}}
	f.Add(s.format())
	if old, err := parseRecord(bytes.TrimSuffix(s.format(), []byte("0 0 attributes 0 "))); err != nil || old.Last == nil {
		f.Errorf("a record without the time of the last success: %+v, %v", old, err)
	}
	s.Holders = []record.Holder{{Token: "a", Mode: backendtest.Slots(3), Owner: backend.Owner{User: "x\n \"", PID: -1}, Expires: 77, Revoked: true}}
	f.Add(s.format())
	f.Add([]byte("dlock-record-2 "))
	f.Add([]byte(`dlock-record-1 "" "" "" 0 0 999999999999 `))
	f.Fuzz(func(t *testing.T, data []byte) {
		s, err := parseRecord(data)
		if err != nil {
			return
		}
		first := s.format()
		s, err = parseRecord(first)
		if err != nil {
			t.Fatalf("%q is written as %q, which cannot be read: %v", data, first, err)
		}
		if second := s.format(); !bytes.Equal(first, second) {
			t.Errorf("%q became %q", first, second)
		}
	})
}

func FuzzBaseName(f *testing.F) {
	long := strings.Repeat("x", 250)
	for _, s := range [][4]string{
		{"", "a/b", "", "a_b"}, {"", "a+b", "a", "b"}, {"a+b", "c", "a", "b+c"}, {"", "%", "", "%25"}, {"", ".", "", ".."},
		{"", long + "abcde", "", long + "abcdf"}, {"", strings.Repeat("ü", 120), "", strings.Repeat("ü", 119) + "ö"}, {"n", long, "", "n+" + long},
		{"", "a", "", "A"}, {"", "a ", "", "a"}, {"", "x.lock", "", "x"}, {"", "x.dlock", "", "x"},
	} {
		f.Add(s[0], s[1], s[2], s[3])
	}
	f.Fuzz(func(t *testing.T, ns1, name1, ns2, name2 string) {
		valid := func(ns, name string) bool {
			return backend.CheckName(name) == nil && (ns == "" || backend.CheckName(ns) == nil)
		}
		if !valid(ns1, name1) || !valid(ns2, name2) {
			return
		}
		base1, base2 := baseName(ns1, name1), baseName(ns2, name2)
		if same := ns1 == ns2 && name1 == name2; same != (base1 == base2) {
			t.Fatalf("%q %q and %q %q are called %q and %q", ns1, name1, ns2, name2, base1, base2)
		}
		if len(base1+stateSuffix) > 255 || len(base1+lockSuffix) > 255 || strings.ContainsAny(base1, "/\x00") || strings.HasPrefix(base1, ".") {
			t.Fatalf("%q %q is called %q", ns1, name1, base1)
		}
		if got, ok := lockName(ns1, base1); ok == strings.Contains(base1, "%~") || ok && got != name1 {
			t.Errorf("%q of %q %q reads as %q, %v", base1, ns1, name1, got, ok)
		}
		if got, ok := lockName(ns2, base1); ok && ns1 != ns2 {
			t.Errorf("%q of %q %q reads as %q in %q", base1, ns1, name1, got, ns2)
		}
	})
}

func FuzzParseURL(f *testing.F) {
	backendtest.URLs(f, schemes, func(raw string) (string, error) {
		o, err := ParseURL(raw)
		return New(o).Limits().Address, err
	})
}
