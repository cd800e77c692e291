package main

import "slices"

// builds returns the commands that build what parts need. The two lists share few packages, so they run side by side.
// Builds end before the first test starts: beside a compiler, servers answer later than dlock waits for them.
func builds(parts []part) (others, own []command) {
	var (
		variants []variant
		paths    = map[variant][]string{}
		links    []command
	)
	for _, p := range parts {
		others = appendNew(others, otherPrograms(p.name)...)
		for _, s := range p.steps {
			if paths[s.variant] == nil {
				variants = append(variants, s.variant)
			}
			for _, chosen := range s.selections {
				if !slices.Contains(paths[s.variant], chosen.path) {
					paths[s.variant] = append(paths[s.variant], chosen.path)
				}
				if !chosen.isWhole() {
					links = appendNew(links, s.goTest(quick, programsOf(chosen)))
				}
			}
		}
	}
	for _, v := range variants {
		own = append(own, v.compile(paths[v]))
	}
	return others, append(own, links...)
}

// programsOf selects the tests that only build programs. TestProgram builds what the whole package needs, and TestPrograms
// what only its home part needs. Running them also links the test binary and dlock.
func programsOf(s selection) selection {
	if s.run == "" {
		return selection{path: s.path, run: "^TestPrograms?$"}
	}
	return selection{path: s.path, run: "^TestProgram$"}
}

// otherPrograms returns the commands that build the servers and peers of a part.
func otherPrograms(part string) []command {
	server := func(v variant, helper string) command {
		v.uncached = true
		return append(v.goTest(quick), "-run", "^TestProgram$", service{helper: helper}.helperPath())
	}
	consul, s3 := server(variant{}, "consultest"), server(variant{}, "s3test")
	peers := command{"go", "build", "-C", "testscripts/peers", "./..."}
	apiServer := withKubernetes(command{"true"})
	switch part {
	case "consul":
		return []command{consul}
	case "s3":
		return []command{s3}
	case "redis", "redlock", "race-scripts":
		return []command{peers}
	case kubernetes.name:
		return []command{apiServer, server(variant{kubernetes: true}, kubernetes.helper)}
	case "sweep":
		return []command{consul, s3}
	case "outages":
		return []command{consul, s3, apiServer}
	case core, cli, "race-cli", "endings", "faults", "survival", "bench-page":
		return []command{consul, s3, peers}
	}
	return nil
}

func appendNew(list []command, commands ...command) []command {
	for _, c := range commands {
		if !slices.ContainsFunc(list, func(other command) bool { return slices.Equal(c, other) }) {
			list = append(list, c)
		}
	}
	return list
}
