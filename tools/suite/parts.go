package main

import (
	"cmp"
	"regexp"
	"slices"
)

// part is a set of tests with one verdict.
type part struct {
	name, about string
	lane        lane
	steps       []step
}

// step is one call of go test.
type step struct {
	variant
	selections []selection
}

func (s step) command(limit concurrency) command {
	if s.kubernetes {
		return withKubernetes(s.goTest(limit, s.selections...))
	}
	return s.goTest(limit, s.selections...)
}

// isHeavy reports whether a step delays other tests so much that it runs after the other steps of its part.
func (s step) isHeavy() bool {
	path := s.selections[0].path
	return path == torture || (path == testscripts && s.portable)
}

// lane says when a part runs.
type lane int

const (
	busy    lane = iota // two at a time
	waiting             // two at a time, beside the busy ones
	alone               // after these. The code for macOS lists all processes, so other tests would slow it down
	last                // all together. They measure times, and tolerate little load
)

// newPart returns a part with a step for each divided or heavy package, and one for the other packages of each variant.
func newPart(name string, selections []selection, variantOf func(path string) variant) part {
	var grouped, single []step
	for _, s := range slowestFirst(selections) {
		next := step{variantOf(s.path), []selection{s}}
		group := slices.IndexFunc(grouped, func(other step) bool { return other.variant == next.variant })
		switch {
		case !s.isWhole() || next.isHeavy():
			single = append(single, next)
		case group < 0:
			grouped = append(grouped, next)
		default:
			grouped[group].selections = append(grouped[group].selections, s)
		}
	}
	return part{name: name, steps: append(grouped, single...)}
}

func slowestFirst(selections []selection) []selection {
	rank := func(s selection) int { return -slices.Index([]string{"./cmd", runner, testscripts}, s.path) }
	return slices.SortedStableFunc(slices.Values(selections), func(a, b selection) int { return cmp.Compare(rank(a), rank(b)) })
}

// testParts returns the parts of "make test". The slow ones come first, and those that need much CPU alternate with those
// that mostly wait.
func testParts(packages []goPackage, services []service) (parts []part) {
	for name, selections := range divide(packages, services, nil) {
		parts = append(parts, newPart(name, selections, func(string) variant { return variant{kubernetes: name == kubernetes.name} }))
	}
	return inOrder(parts, "zookeeper", cli, "consul", core, "mysql", "redis", "postgres", "file")
}

// inOrder sorts parts by their lane. In a lane, the named ones come first.
func inOrder(parts []part, first ...string) []part {
	rank := func(p part) int { return slices.Index(append(slices.Clip(first), p.name), p.name) }
	slices.SortFunc(parts, func(a, b part) int {
		return cmp.Or(cmp.Compare(a.lane, b.lane), cmp.Compare(rank(a), rank(b)), cmp.Compare(a.name, b.name))
	})
	return parts
}

// slowTests are the tests of "make full" that would keep the part of their service waiting for minutes, or need a quiet machine.
var slowTests = []struct {
	part, about string
	lane        lane
	tests       string
}{
	{"endings", "each way to lose a lease, many times", waiting, `CommandIsDeadBeforeAnybodyElseHasTheLock$`},
	{"follower", "a ZooKeeper follower without its leader", waiting, `^TestFollowerCutOffFromItsLeader$`},
	{"faults", "killed dlocks, and servers that hang or restart", waiting, `^Test(FaultTable.*|LongRun)$`},
	{"controls", "the broken locks that the torture test must find", waiting, `^TestControls$`},
	{"bench-page", "dlock bench on eight services at once, and its page in a browser", alone, `^TestBenchPage$`},
	{"sweep", "a sample of make sweep: one fault at a single request", alone, `^TestEachRequest$`},
	{"survival", "jobs under one outage after the other", last, `^TestSurvival(Control)?$`},
	{"outages", "the longest outage that dlock promises to survive", last, `^TestOutageAndCrash`},
	{"searches", "exhaustive searches, and a year of periods", last, `^Test(ExploreAll|EveryOrderOf.*|Year|YearWithCron|TheModelFindsWrongScripts)$`},
}

// fullParts returns the parts of "make full". The code that all services share comes first, and then the services with
// the most users.
func fullParts(packages []goPackage) []part {
	var claims []claim
	descriptions := map[string]part{core: {about: "the packages of no service"}, cli: {about: "the tests of testscripts that belong to no service"}}
	for _, slow := range slowTests {
		claims = append(claims, claim{slow.part, regexp.MustCompile(slow.tests)})
		descriptions[slow.part] = part{about: slow.about, lane: slow.lane}
	}
	parts := furtherBuilds(packages)
	for name, selections := range divide(packages, allServices, claims) {
		p := newPart(name, withoutRaceScripts(selections), func(path string) variant { return fullVariant(name, path) })
		p.about, p.lane = cmp.Or(descriptions[name].about, "the tests of this service"), descriptions[name].lane
		parts = append(parts, p)
	}
	return inOrder(parts, core, cli, "file", "redis", "race-scripts", "postgres", "mysql", "etcd", "zookeeper", "race-cli", "consul",
		"kubernetes", "endings", "follower", "faults")
}

// fullVariant says how a part of "make full" runs a package. The race detector makes each start of dlock about five times
// as expensive, so testscripts and runner repeat their tests without it. The searches compare with a model, and have nothing to detect.
func fullVariant(part, path string) variant {
	return variant{
		full:       path != runner,
		race:       !isBelow(path, testscripts) && part != "searches",
		kubernetes: part == kubernetes.name || part == "outages",
		uncached:   true,
	}
}

// withoutRaceScripts leaves the scripts on files and Redis to the part race-scripts. They have no longer form.
func withoutRaceScripts(selections []selection) []selection {
	selections = slices.Clone(selections)
	for i, s := range selections {
		if s.path == testscripts && s.run != "" {
			selections[i].skip = `^TestScripts$/^(file|redis)$`
		}
	}
	return selections
}

// furtherBuilds returns the parts that repeat tests of "make test" with a dlock that is built in another way.
func furtherBuilds(packages []goPackage) []part {
	selections := divide(packages, debianServices, nil)
	withRace := func(name, about string, selections []selection) part {
		selections = slices.DeleteFunc(selections, func(s selection) bool { return s.path != testscripts })
		p := newPart(name, selections, func(string) variant { return variant{race: true, uncached: true} })
		p.about = about
		return p
	}
	portable := newPart("portable", touchingPortableCode(packages), func(string) variant { return variant{portable: true, uncached: true} })
	portable.about, portable.lane = "the code for macOS, without servers", alone
	// Linux shares the CPU equally between sessions (sched(7)). Each of these tests has one, so other parts would get little.
	kills := newPart("kills", []selection{{path: runner}}, func(string) variant { return variant{full: true, uncached: true} })
	kills.about, kills.lane = "each way to kill dlock or its guard, up to 100 times", alone
	return []part{
		withRace("race-scripts", "testscripts on files and Redis, with the race detector in dlock", slices.Concat(selections["file"], selections["redis"])),
		withRace("race-cli", "the rest of testscripts, with the race detector in dlock", selections[cli]),
		portable,
		kills,
	}
}

// touchingPortableCode returns the packages that have code for other systems, import such a package, or run dlock.
func touchingPortableCode(packages []goPackage) (selections []selection) {
	for _, p := range packages {
		touches := slices.ContainsFunc(packages, func(other goPackage) bool {
			return other.portable && (other.path == p.path || slices.Contains(p.imports, other.path))
		})
		if len(p.tests) > 0 && (touches || isBelow(p.path, testscripts)) {
			selections = append(selections, selection{path: p.path})
		}
	}
	return selections
}
