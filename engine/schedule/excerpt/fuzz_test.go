package excerpt

import (
	"slices"
	"strings"
	"testing"
	"unicode/utf8"
)

// An excerpt fits its room, and has only parts of the output's lines, in their order.
func FuzzOf(f *testing.F) {
	f.Add("a\nError: x\n at 1\n at 2\nb\nc\nd\ne\nf", uint16(1000))
	f.Add("a\npanicked at a.rs:1:2:", uint16(30))
	f.Add("Error: "+strings.Repeat("я", 400)+"\nbye", uint16(200))
	f.Fuzz(func(t *testing.T, output string, room uint16) {
		output = strings.ReplaceAll(strings.ToValidUTF8(output, ""), gap, "")
		lines := strings.FieldsFunc(output, func(r rune) bool { return r == '\n' })
		got := Of(lines, int(room), bytesOf)
		if bytesOf(got) > int(room) || !utf8.ValidString(strings.Join(got, "")) {
			t.Fatalf("in %d bytes: %q", room, got)
		}
		for _, shown := range slices.DeleteFunc(got, func(line string) bool { return line == gap }) {
			head, end, isCut := strings.Cut(shown, gap)
			i := slices.IndexFunc(lines, func(line string) bool {
				return line == shown || (isCut && strings.HasPrefix(line, head) && strings.HasSuffix(line, end))
			})
			if i < 0 {
				t.Fatalf("%q is out of order, or not in the output", shown)
			}
			lines = lines[i+1:]
		}
	})
}
