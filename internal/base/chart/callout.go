package chart

// Tone is the color of a Callout. The zero value is neutral.
type Tone string

// The tones.
const (
	Good Tone = "good"
	Bad  Tone = "bad"
)

// Callout is a conclusion with labelled lines under it.
type Callout struct {
	Title string
	Tone  Tone
	Lines []Line
}

// Line has an empty label if it continues the previous one.
type Line struct{ Label, Text string }

// Add appends lines under one label.
func (c *Callout) Add(label string, texts ...string) {
	for _, text := range texts {
		c.Lines, label = append(c.Lines, Line{label, text}), ""
	}
}
