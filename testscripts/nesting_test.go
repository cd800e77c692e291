package testscripts

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"
)

// TestRandomNesting nests acquire, release and run at random, while a rival waits for the lock. The rival must not run before
// the outermost holder has ended, and must run soon afterwards. MODEL_SEED=100 tries other scripts.
func TestRandomNesting(t *testing.T) {
	t.Parallel()
	firstSeed, _ := strconv.Atoi(os.Getenv("MODEL_SEED"))
	for _, b := range backends {
		if !isTestedInDepth(b.name) || (!long && b.name != "file" && b.name != "redis") {
			continue
		}
		t.Run(b.name, func(t *testing.T) {
			t.Parallel()
			at := b.start(t)
			for i := range repetitions(1, 3) * len(outermostHolders) {
				dir := t.TempDir()
				runNesting(t, dir, at(dir, i+1), firstSeed+i)
			}
		})
	}
}

// In these pieces of shell, BODY calls the next level, and TOKEN is a name that no other level uses.
var (
	// Those that release the lock go on until the rival has run, so their end cannot hide a release without effect.
	outermostHolders = []string{
		`TOKEN=$(dlock acquire --pid $$ j); BODY; dlock release j $TOKEN; await rival`,
		`TOKEN=$(dlock acquire --reentrant --pid $$ j); BODY; dlock release j $TOKEN; await rival`,
		`dlock acquire --pid $$ --token-file TOKEN j; BODY; dlock release --token-file TOKEN j; await rival`,
		`dlock acquire --pid $$ j; BODY`,
		`common=$(dlock acquire --reentrant --pid $$ j); BODY; dlock release j $common`,
		`dlock acquire --reentrant --pid $$ --token-file common j; BODY; dlock release --token-file common j`,
		`dlock run j -- $SH script BODY; await rival`,
		`dlock run --reentrant j -- $SH script BODY; await rival`,
		`dlock acquire --ttl 1h --token-file common j; dlock run --token-file common j -- $SH script BODY; dlock release --token-file common j`,
	}
	innerHolders = []string{
		`TOKEN=$(dlock acquire --reentrant --pid $$ j); BODY; dlock release j $TOKEN`,
		`TOKEN=$(dlock acquire --reentrant --pid $$ j); dlock run --token $TOKEN j -- $SH script BODY; dlock renew j $TOKEN; dlock release j $TOKEN`,
		`common=$(dlock acquire --reentrant --pid $$ j); BODY; dlock release j $common`,
		`dlock acquire --reentrant --pid $$ --token-file common j; BODY; dlock release --token-file common j`,
		`dlock acquire --reentrant --pid $$ j; BODY`,
		`dlock run --reentrant j -- $SH script BODY`,
		`refused dlock acquire --wait 1m --pid $$ j; BODY`,
		`refused dlock run --wait 1m j -- true; BODY`,
	}
	nestedCalls = []string{`BODY`, `(BODY)`, `output=$(BODY)`, `BODY & wait $!`, `$SH script BODY`}
)

// nestingLibrary begins each script. The last line of the script calls the function that its argument names.
const nestingLibrary = `set -e
await() { until [ -e $1 ] || [ ! -e script ]; do sleep 0.02; done; }
refused() { code=0; "$@" 2>/dev/null || code=$?; [ $code = 64 ] || echo "$* exited with $code" >&2; }
held() { dlock inspect -q j && [ ! -e rival ] || echo "the lock was freed early" >&2; }
`

// nesting writes the functions of a random script.
type nesting struct {
	random    *rand.Rand
	functions []string
}

// define adds a function, and returns its name. Its last command keeps a shell from replacing itself with dlock.
func (n *nesting) define(piece, body string) string {
	name := fmt.Sprint("f", len(n.functions))
	piece = strings.NewReplacer("BODY", body, "TOKEN", "token_"+name).Replace(piece)
	n.functions = append(n.functions, name+"() { "+piece+"; :; }\n")
	return name
}

func (n *nesting) level(depth int) string {
	if depth == 0 {
		return "true"
	}
	var calls []string
	for range 1 + n.random.IntN(2) {
		holder := n.define(innerHolders[n.random.IntN(len(innerHolders))], n.level(depth-1))
		calls = append(calls, n.define(nestedCalls[n.random.IntN(len(nestedCalls))], holder))
	}
	return n.define(strings.Join(calls, "; "), "")
}

func runNesting(t *testing.T, dir, url string, seed int) {
	const soon = 15 * time.Second // shorter than any lease
	n := &nesting{random: rand.New(rand.NewPCG(uint64(seed), 0))}
	body := n.define(`touch inside; until grep -qs waiting rival.err; do [ -e script ]; sleep 0.02; done; BODY; held; touch ended`, n.level(3))
	first := n.define(outermostHolders[seed%len(outermostHolders)], body)
	text := nestingLibrary + strings.Join(n.functions, "") + "$1\n"
	if err := os.WriteFile(filepath.Join(dir, "script"), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	sh := []string{"sh", "bash"}[n.random.IntN(2)]
	both := shell(dir, dir, `
{ $SH script `+first+` || echo "the script exited with $?" >&2; touch inside; } &
until [ -e inside ]; do sleep 0.02; done
dlock run -v --wait 2m j -c 'touch rival; test -e ended' 2>rival.err || { echo "the rival exited with $?" >&2; touch rival; }
wait`)
	both.Env = append(both.Env, "DLOCK_BACKEND="+url, "SH="+sh)
	var messages bytes.Buffer
	both.Stderr = &messages
	if err := both.Run(); err != nil || messages.Len() > 0 {
		t.Fatalf("seed %d, %s script %s: %v\n%s\n%s", seed, sh, first, err, &messages, text)
	}
	if late := touched(t, dir, "rival").Sub(touched(t, dir, "ended")); late > soon {
		t.Errorf("seed %d: the rival ran %v after the holder\n%s", seed, late, text)
	}
}

func touched(t *testing.T, dir, file string) time.Time {
	info, err := os.Stat(filepath.Join(dir, file))
	if err != nil {
		t.Fatal(err)
	}
	return info.ModTime()
}
