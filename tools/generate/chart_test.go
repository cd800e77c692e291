package main

import (
	"slices"
	"strings"
	"testing"
)

func TestChartComparesOnlyServicesWithARival(t *testing.T) {
	const page = `| service | program | run, ms | hand-over, ms |
| --- | --- | --: | --: |
| files | dlock run | 20 | 8.5 |
| files | flock | 4 | 4.5 |
| S3 | dlock run | 70 | 110 |
`
	want := []timing{{"files", "dlock run", [2]float64{20, 8.5}}, {"files", "flock", [2]float64{4, 4.5}}}
	if got, err := comparedTimings(page); !slices.Equal(got, want) {
		t.Errorf("got %v, %v", got, err)
	}
	for _, broken := range []string{"no table", strings.Replace(page, "8.5", "?", 1)} {
		if _, err := speedChart(broken); err == nil {
			t.Errorf("a chart was drawn from:\n%s", broken)
		}
	}
}
