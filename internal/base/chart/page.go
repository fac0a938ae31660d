package chart

import (
	_ "embed"
	"html/template"
	"io"
)

var (
	//go:embed third_party/chart.umd.min.js
	library string
	//go:embed page.html
	layout string
)

// Page is an HTML document that loads nothing from the network.
type Page struct {
	Title    string
	Sections []Section
}

// Section shows its callouts, paragraphs, tables and charts, in that order.
type Section struct {
	Title    string
	Callouts []Callout
	Text     []string
	Tables   []Table
	Charts   []Chart
}

// dataset is a line in the form that Chart.js takes.
type dataset struct {
	Label      string  `json:"label"`
	Data       []Point `json:"data"`
	Border     string  `json:"borderColor"`
	Background string  `json:"backgroundColor"`
	Dash       []int   `json:"borderDash,omitempty"`
}

func datasets(c Chart) []dataset {
	sets := []dataset{}
	for i, series := range c.Series {
		set := dataset{Label: series.Name, Data: c.drawable(series), Border: color(i), Background: color(i)}
		if series.Dashed {
			set.Dash = []int{6, 4}
		}
		sets = append(sets, set)
	}
	return sets
}

// WriteHTML renders the page. Line charts are interactive; bar charts are inline SVG.
func (p Page) WriteHTML(w io.Writer) error {
	page, err := template.New("page").Funcs(template.FuncMap{
		"library":  func() template.JS { return template.JS(library) },
		"svg":      func(c Chart) template.HTML { return template.HTML(c.SVG()) },
		"datasets": datasets,
	}).Parse(layout)
	if err != nil {
		return err
	}
	return page.Execute(w, p)
}
