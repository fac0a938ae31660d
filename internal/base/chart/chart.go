// Package chart renders line and bar charts as standalone SVG files and as
// self-contained HTML pages. All text is escaped.
package chart

import (
	"math"
	"strconv"
	"strings"
)

// Chart is a line chart, or a horizontal bar chart if Bars is set.
type Chart struct {
	Title string
	// XLabel names the independent variable and YLabel the values.
	XLabel, YLabel string
	// Categories replaces the numeric X axis: Point.X is an index into it.
	// Bar charts require it.
	Categories []string
	Bars       bool
	// LogX and LogY select logarithmic axes, which omit values that are not positive.
	LogX, LogY bool
	Series     []Series
}

// Series is one line, or one bar per category.
type Series struct {
	Name   string
	Points []Point
	Dashed bool
}

// Point is one value. Bars show Low to High as a whisker if they differ.
type Point struct {
	X    float64 `json:"x"`
	Y    float64 `json:"y"`
	Low  float64 `json:"-"`
	High float64 `json:"-"`
}

// palette starts with the Okabe-Ito colours, which suit colour-blind readers.
var palette = []string{"#0072b2", "#d55e00", "#009e73", "#cc79a7", "#e69f00", "#56b4e9", "#555555", "#882255", "#999933", "#332288"}

func color(series int) string { return palette[series%len(palette)] }

// drawable returns the points of s that have a position on the axes.
func (c Chart) drawable(s Series) []Point {
	points := []Point{}
	for _, p := range s.Points {
		sum := p.X + p.Y + p.Low + p.High
		if !math.IsNaN(sum) && !math.IsInf(sum, 0) && (!c.LogX || p.X > 0) && (!c.LogY || p.Y > 0) {
			points = append(points, p)
		}
	}
	return points
}

// Number formats v with thousands separators and, below 100, three significant digits.
func Number(v float64) string {
	if math.Abs(v) < 100 {
		return strconv.FormatFloat(v, 'g', 3, 64)
	}
	digits := strconv.FormatFloat(v, 'f', 0, 64)
	for at := len(digits) - 3; at > 0 && !strings.ContainsAny(digits[at-1:at], "+-"); at -= 3 {
		digits = digits[:at] + "," + digits[at:]
	}
	return digits
}

// Table is a table of text.
type Table struct {
	Header []string
	Rows   [][]string
}

// Markdown renders the table as GitHub-flavoured Markdown.
func (t Table) Markdown() string {
	escape := strings.NewReplacer(`\`, `\\`, "|", `\|`, "\n", " ", "<", "&lt;")
	var out strings.Builder
	for i, row := range append([][]string{t.Header}, t.Rows...) {
		for _, cell := range row {
			out.WriteString("| " + escape.Replace(cell) + " ")
		}
		out.WriteString("|\n")
		if i == 0 {
			out.WriteString(strings.Repeat("|---", len(row)) + "|\n")
		}
	}
	return out.String()
}
