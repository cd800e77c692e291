package verdict

import "slices"

// CanBeSilenced reports whether a finding is about what a job has done. A silence never covers the faults of its lock, its lock
// service or its crontab line.
func (f Finding) CanBeSilenced() bool { return f.Kind&(AnyFailure|Missed|TooLong) != 0 }

// IsSilenced reports whether the silence of its lock covers a finding.
func (c Checked) IsSilenced(f Finding) bool {
	return c.Locks[f.Lock].Silence != "" && f.CanBeSilenced()
}

// WithoutSilenced returns the result without those findings.
func (c Checked) WithoutSilenced() Checked {
	c.Findings = slices.DeleteFunc(slices.Clone(c.Findings), c.IsSilenced)
	return c
}
