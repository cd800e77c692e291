package alarm

// degradedWitness stands for every host, since any of them may end the alarm for servers that are down. Its name is part of the stored format.
var degradedWitness = Host{Name: "dlock 0.9.0 or newer"}

// witnessed returns the entry of that alarm, as of now. It changes only now and then, so that most checks need no lock.
func (s observation) witnessed(e entry) entry {
	e.Witness = degradedWitness
	if s.now.since(e.Seen) >= recoveryDelay {
		e.Seen = s.now
	}
	return e
}
