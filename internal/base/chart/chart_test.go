package chart

import (
	"encoding/xml"
	"math"
	"slices"
	"strings"
	"testing"
)

func TestTextIsEscapedAndInvalidPointsAreOmitted(t *testing.T) {
	const text = `</script><img src="x">&`
	section := Section{Title: text, Text: []string{text}, Tables: []Table{{[]string{text}, [][]string{{text}}}}}
	for _, points := range [][]Point{nil, {{}}, {{Y: math.NaN()}, {Y: math.Inf(1)}, {Y: -1}, {Y: 5, High: 7}}} {
		for kind := range 4 {
			c := Chart{Title: text, XLabel: text, YLabel: text, Categories: []string{text}, Bars: kind&1 != 0, LogY: kind&2 != 0,
				Series: []Series{{Name: text, Points: points}}}
			svg := string(c.SVG())
			if err := xml.Unmarshal([]byte(svg), new(struct{})); err != nil || strings.Contains(svg, "NaN") || strings.Contains(svg, "Inf") {
				t.Errorf("invalid SVG: %v\n%s", err, svg)
			}
			section.Charts = append(section.Charts, c)
		}
	}
	var page strings.Builder
	if err := (Page{text, []Section{section}}).WriteHTML(&page); err != nil || strings.Contains(page.String(), "<img") {
		t.Errorf("page failed or contains unescaped text: %v", err)
	}
}

func TestAxis(t *testing.T) {
	linear, log := newAxis([]float64{120, 1900}, false, 0, 100), newAxis([]float64{0.3, 8}, true, 0, 100)
	if !slices.Equal(linear.labels, []string{"0", "500", "1,000", "1,500", "2,000"}) || linear.pixel(500) != 25 {
		t.Errorf("linear axis: %+v", linear)
	}
	if !slices.Equal(log.labels, []string{"0.1", "1", "10"}) || math.Round(log.pixel(1)) != 50 {
		t.Errorf("logarithmic axis: %+v", log)
	}
}

func TestMarkdownEscapesCells(t *testing.T) {
	if got := (Table{Header: []string{"p|q"}}).Markdown(); got != "| p\\|q |\n|---|\n" {
		t.Errorf("got %q", got)
	}
}
