package chart

import (
	"encoding/xml"
	"fmt"
	"strings"
	"unicode/utf8"
)

// Sizes in pixels.
const (
	width      = 720.0
	plotHeight = 280.0
	barHeight  = 16.0
	gridColor  = "#dddddd"
)

// SVG renders the chart as a standalone image without scripts.
func (c Chart) SVG() []byte {
	var body canvas
	top, draw := body.legend(c.Series), body.lines
	if c.Bars {
		draw = body.bars
	}
	height := draw(c, top) + 46
	return fmt.Appendf(nil, `<svg xmlns="http://www.w3.org/2000/svg" role="img" viewBox="0 0 %g %g" width="%[1]g" font-family="sans-serif" font-size="12" fill="#222">
<title>%[3]s</title><rect width="100%%" height="100%%" fill="#fff"/>
<text x="16" y="22" font-size="15" font-weight="bold">%[3]s</text>
%s</svg>
`, width, height, escape(c.Title), body.String())
}

func escape(text string) string {
	var out strings.Builder
	_ = xml.EscapeText(&out, []byte(text)) // a Builder does not fail
	return out.String()
}

func textWidth(text string) float64 { return 7 * float64(utf8.RuneCountInString(text)) }

type canvas struct{ strings.Builder }

func (s *canvas) text(x, y float64, anchor, text string) {
	fmt.Fprintf(s, `<text x="%.1f" y="%.1f" text-anchor="%s">%s</text>`+"\n", x, y+4, anchor, escape(text))
}

func (s *canvas) line(x1, y1, x2, y2 float64, color string, thickness float64) {
	fmt.Fprintf(s, `<path d="M%.1f %.1fL%.1f %.1f" stroke="%s" stroke-width="%g"/>`+"\n", x1, y1, x2, y2, color, thickness)
}

// legend, lines and bars return the vertical position where they end.
func (s *canvas) legend(series []Series) float64 {
	x, y := 16.0, 42.0
	for i, one := range series {
		if one.Name == "" {
			continue
		}
		if x+textWidth(one.Name)+18 > width {
			x, y = 16, y+18
		}
		s.line(x, y, x+12, y, color(i), 10)
		s.text(x+18, y, "start", one.Name)
		x += textWidth(one.Name) + 32
	}
	return y + 20
}

func (s *canvas) horizontalAxis(a axis, top, bottom float64, title string) {
	for i, label := range a.labels {
		x := a.pixel(a.ticks[i])
		s.line(x, top, x, bottom, gridColor, 1)
		s.text(x, bottom+12, "middle", label)
	}
	s.text((a.from+a.to)/2, bottom+32, "middle", title)
}

func (c Chart) values() (xs, ys []float64) {
	for _, series := range c.Series {
		for _, p := range c.drawable(series) {
			xs, ys = append(xs, p.X), append(ys, p.Y, max(p.Y, p.High))
		}
	}
	return xs, ys
}

func (s *canvas) lines(c Chart, top float64) float64 {
	xs, ys := c.values()
	bottom := top + plotHeight
	x, y := newAxis(xs, c.LogX, 96, width-40), newAxis(ys, c.LogY, bottom, top)
	if len(c.Categories) > 0 {
		x = categoryAxis(c.Categories, x.from, x.to)
	}
	s.horizontalAxis(x, top, bottom, c.XLabel)
	for i, tick := range y.ticks {
		s.line(x.from, y.pixel(tick), x.to, y.pixel(tick), gridColor, 1)
		s.text(x.from-6, y.pixel(tick), "end", y.labels[i])
	}
	fmt.Fprintf(s, `<text transform="translate(20 %.1f) rotate(-90)" text-anchor="middle">%s</text>`+"\n", (top+bottom)/2, escape(c.YLabel))
	for i, series := range c.Series {
		var path []byte
		for _, p := range c.drawable(series) {
			path = fmt.Appendf(path, "%.1f,%.1f ", x.pixel(p.X), y.pixel(p.Y))
			fmt.Fprintf(s, `<circle cx="%.1f" cy="%.1f" r="2.5" fill="%s"/>`, x.pixel(p.X), y.pixel(p.Y), color(i))
		}
		dashes := "none"
		if series.Dashed {
			dashes = "6 4"
		}
		fmt.Fprintf(s, `<polyline points="%s" fill="none" stroke="%s" stroke-width="2" stroke-dasharray="%s"/>`+"\n", path, color(i), dashes)
	}
	return bottom
}

func (s *canvas) bars(c Chart, top float64) float64 {
	left := 0.0
	for _, category := range c.Categories {
		left = min(max(left, textWidth(category)+24), width/2)
	}
	_, values := c.values()
	a := newAxis(values, c.LogY, left, width-72)
	var bars canvas // drawn over the grid, whose height is not known yet
	y := top
	for index, category := range c.Categories {
		first := y
		for i, series := range c.Series {
			for _, p := range c.drawable(series) {
				if int(p.X) == index {
					y += barHeight
					bars.bar(a, p, y, color(i))
				}
			}
		}
		y += barHeight
		bars.text(left-8, (first+y)/2, "end", category)
	}
	s.horizontalAxis(a, top, y, c.YLabel)
	s.WriteString(bars.String())
	return y
}

func (s *canvas) bar(a axis, p Point, y float64, color string) {
	s.line(a.pixel(0), y, a.pixel(p.Y), y, color, barHeight-2)
	if p.Low != p.High {
		s.line(a.pixel(p.Low), y, a.pixel(p.High), y, "#111", 1.5)
	}
	s.text(a.pixel(max(p.Y, p.High))+5, y, "start", Number(p.Y))
}

// Empty reports whether the chart has no point to draw.
func (c Chart) Empty() bool {
	xs, _ := c.values()
	return len(xs) == 0
}
