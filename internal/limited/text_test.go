package limited

import (
	"os"
	"path/filepath"
	"testing"
)

func TestReadText(t *testing.T) {
	path := filepath.Join(t.TempDir(), "settings")
	for name, content := range map[string]string{
		"LF":     "a\n\nb\n",
		"CRLF":   "a\r\n\r\nb\r\n",
		"CR":     "a\r\rb\r",
		"BOM":    "\ufeffa\n\nb\n",
		"UTF-16": "\xff\xfea\x00\r\x00\n\x00\n\x00b\x00\n\x00",
	} {
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		if text, err := ReadText(path, SmallFile); string(text) != "a\n\nb\n" || err != nil {
			t.Errorf("%s: %q, %v", name, text, err)
		}
	}
}
