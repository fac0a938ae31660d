package chart

import (
	"fmt"
	"math"
	"slices"
	"strings"
)

const textColumns = 50

// Text renders a bar chart for a terminal, on a linear axis. A bar is # up to Low, = up to Y and - up to High.
func (c Chart) Text() string {
	_, values := c.values()
	top := slices.Max(append(values, math.SmallestNonzeroFloat64))
	column := func(value float64) int { return int(math.Round(max(0, value) / top * textColumns)) }
	labelColumns := 0
	for _, category := range c.Categories {
		labelColumns = max(labelColumns, len(category))
	}
	text := fmt.Appendf(nil, "%s, %s (# minimum, = median, - maximum)\n", c.Title, c.YLabel)
	for _, series := range c.Series {
		for _, p := range c.drawable(series) {
			low, middle, high := column(min(p.Low, p.Y)), column(p.Y), column(max(p.Y, p.High))
			bar := strings.Repeat("#", low) + strings.Repeat("=", middle-low) + strings.Repeat("-", high-middle)
			text = fmt.Appendf(text, "%-*s |%s %s\n", labelColumns, c.Categories[int(p.X)], bar, Number(p.Y))
		}
	}
	return string(text)
}
