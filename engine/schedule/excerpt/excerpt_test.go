package excerpt

import (
	"math/rand/v2"
	"strings"
	"testing"
	"unicode/utf8"
)

func bytesOf(lines []string) int { return len(strings.Join(lines, "\n")) }

func TestOf(t *testing.T) {
	const five = "1|2|3|4|5"
	long := strings.Repeat("я", 500)
	for name, c := range map[string]struct{ output, want string }{
		"no error":           {"starting|" + five, five},
		"only look-alikes":   {"img/error.png|0 failed|warning: cannot chown|" + five, five},
		"progress":           {"a|Error: x|b|" + five, "Error: x|…|" + five},
		"repeats":            {"Error: x|Error: y|Error: y|" + five, "Error: x|…|Error: y|" + five},
		"survived errors":    {"Error: cannot a|Error: cannot b|panic: c|" + five, "Error: cannot b|panic: c|" + five},
		"next line":          {"panicked at a.rs:1:2:|boom|a|" + five, "panicked at a.rs:1:2:|boom|…|" + five},
		"heading at the end": {"a|Error:", "a|Error:"},
		"frames":             {"a|Error: x| at 1| at 2| at 3| at 4| at 5|bye", "a|Error: x| at 1| at 2|…|bye"},
		"few frames":         {"1|2|3|4|Error: x| at 1| at 2", "3|4|Error: x| at 1| at 2"},
		"long line":          {"a|" + long, strings.Repeat("я", 400) + "…"},
		"long error": {
			"Error: " + long + " root|" + five,
			"Error: " + strings.Repeat("я", 193) + "…" + strings.Repeat("я", 95) + " root|" + five,
		},
	} {
		if got := strings.Join(Of(strings.Split(c.output, "|"), 1000, bytesOf), "|"); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestAnyExcerptFitsAndHasTheLastLine(t *testing.T) {
	random := rand.New(rand.NewPCG(8, 5))
	pieces := []string{"Error: ", "cannot ", " at x", "語", "😀", "word ", ":"}
	for range 300 {
		var lines []string
		for range random.IntN(12) {
			lines = append(lines, pieces[random.IntN(len(pieces))]+strings.Repeat(pieces[random.IntN(len(pieces))], random.IntN(80)))
		}
		room := 100 + random.IntN(900)
		got := Of(append(lines, "the end"), room, bytesOf)
		if bytesOf(got) > room || got[len(got)-1] != "the end" || !utf8.ValidString(strings.Join(got, "")) {
			t.Fatalf("%q in %d bytes: %q", lines, room, got)
		}
	}
}
