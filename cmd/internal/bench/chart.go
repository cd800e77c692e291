package bench

import (
	"bytes"
	"cmp"
	"fmt"
	"html"
	"math"
	"time"
)

// chart shows one row per series on a logarithmic time axis. Horizontal positions are
// percentages of the width, so text keeps its size on a phone.
type chart struct {
	rows      []series
	low, high int // ends of the axis, as powers of ten of a microsecond
}

// Heights in pixels.
const (
	rowHeight  = 46
	axisHeight = 44
)

// fewSamples is the largest number of measurements that are drawn as single dots.
const fewSamples = 20

func newChart(rows []series) chart {
	c := chart{rows: rows, low: math.MaxInt}
	for _, s := range rows {
		c.low = min(c.low, int(math.Floor(math.Log10(micros(s.times.Min())))))
		c.high = max(c.high, int(math.Ceil(math.Log10(micros(s.times.Max())))))
	}
	c.high = max(c.high, c.low+1)
	return c
}

func micros(d time.Duration) float64 { return float64(d) / float64(time.Microsecond) }

// x returns the position of d on the axis, in percent.
func (c chart) x(d time.Duration) float64 {
	return 100 * (math.Log10(micros(d)) - float64(c.low)) / float64(c.high-c.low)
}

func (c chart) write(page *bytes.Buffer) {
	fmt.Fprintf(page, "<figure>\n<svg width=\"100%%\" height=\"%d\">\n", len(c.rows)*rowHeight+axisHeight)
	c.writeAxis(page)
	var dots, bars bool
	for i, s := range c.rows {
		top := i * rowHeight
		fmt.Fprintf(page, "<text y=\"%d\">%s</text>\n", top+18, html.EscapeString(s.label))
		if s.times.Count() <= fewSamples {
			dots = true
			c.writeDots(page, s.times, top+32)
		} else {
			bars = true
			c.writeBar(page, s.times, top+32)
		}
	}
	page.WriteString("</svg>\n<figcaption>")
	if bars {
		page.WriteString("The thick bar covers the fastest 90 %. The gap in it marks the median. The thin line ends at the longest time. ")
	}
	if dots {
		page.WriteString("Each dot is one measurement.")
	}
	page.WriteString("</figcaption>\n</figure>\n")
}

func (c chart) writeAxis(page *bytes.Buffer) {
	bottom := len(c.rows) * rowHeight
	for power := c.low; power <= c.high; power++ {
		d := time.Duration(math.Pow10(power)) * time.Microsecond
		anchor := cmp.Or(map[int]string{c.low: "start", c.high: "end"}[power], "middle")
		fmt.Fprintf(page, "<line class=\"grid\" x1=\"%.2f%%\" x2=\"%.2f%%\" y2=\"%d\"/>", c.x(d), c.x(d), bottom)
		fmt.Fprintf(page, "<text class=\"axis\" text-anchor=\"%s\" x=\"%.2f%%\" y=\"%d\">%v</text>\n", anchor, c.x(d), bottom+16, d)
	}
	fmt.Fprintf(page, "<text class=\"axis\" text-anchor=\"middle\" x=\"50%%\" y=\"%d\">time (each step is 10 times longer)</text>\n", bottom+36)
}

func (c chart) writeBar(page *bytes.Buffer, l *Latency, y int) {
	line := func(class string, from, to float64) {
		fmt.Fprintf(page, "<line class=\"%s\" x1=\"%.2f%%\" x2=\"%.2f%%\" y1=\"%d\" y2=\"%d\"/>", class, from, to, y, y)
	}
	line("all", c.x(l.Min()), c.x(l.Max()))
	line("most", c.x(l.Min()), c.x(l.At(90)))
	line("median", c.x(l.At(50))-0.2, c.x(l.At(50))+0.2)
	page.WriteString("\n")
}

func (c chart) writeDots(page *bytes.Buffer, l *Latency, y int) {
	for _, d := range l.Samples() {
		fmt.Fprintf(page, "<circle cx=\"%.2f%%\" cy=\"%d\" r=\"5\"/>", c.x(d), y)
	}
	page.WriteString("\n")
}
