package sizing

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"ringlog/internal/bench/chart"
)

// Report presents plans side by side: the answer, the inputs, then one table per section.
// With explain, each section also derives its figures.
func (plans Plans) Report(explain bool) chart.Page {
	sections := []chart.Section{{Text: slices.Concat(plans.answer(), plans.caution(), plans.notes()), Charts: plans.charts()}, {Tables: []chart.Table{plans.inputs()}}}
	for i := range sectionTitles {
		sections = append(sections, chart.Section{Tables: []chart.Table{plans.figures(i)}})
		if explain {
			sections = append(sections, chart.Section{Text: plans.derivations(i)})
		}
	}
	return chart.Page{Title: "Ringlog sizing plan", Sections: append(sections, plans.sensitivities()...)}
}

func (plans Plans) sensitivities() (sections []chart.Section) {
	for _, p := range plans {
		if p.Sensitivity != nil {
			sections = append(sections, p.sensitivityReport()...)
		}
	}
	return sections
}

func (p *Plan) headline() string {
	count, resource := Count.Format(p.Brokers)+" brokers", p.Binding
	if p.Brokers == 1 {
		count = "1 broker"
	}
	if resource == "disk throughput" && p.Inputs["disk_throughput"].LowerBound {
		resource = "an unknown limit"
	} else if resource == "disk throughput" && p.Inputs["disk_throughput"].Basis == Assumed && p.values["measured_writes"] > 0 {
		resource = "assumed disk throughput"
	}
	return fmt.Sprintf("%s at %s, bound by %s (%s without headroom)", count, p.NIC, resource, Count.Format(p.values["minimum"]))
}

func (plans Plans) answer() (lines []string) {
	for _, p := range plans {
		lines = append(lines, p.headline())
		lines = append(lines, fmt.Sprintf("  next limit: %s, which alone needs %s", p.Next.Resource, Count.Format(ceil(p.Next.Brokers))))
		if r := p.Range; r != nil && (r.RateLow != r.RateHigh || r.BrokersLow != r.BrokersHigh) {
			lines = append(lines, fmt.Sprintf("  range from the spread: %s to %s brokers; %s saturate at %s to %s", Count.Format(r.BrokersLow),
				Count.Format(r.BrokersHigh), Count.Format(p.values["brokers"]), PerSecond.Format(r.RateLow), PerSecond.Format(r.RateHigh)))
		}
	}
	return lines
}

func (plans Plans) doubts() (doubts []string) {
	for _, p := range plans {
		for _, doubt := range p.Inputs.doubts(p.values) {
			if !slices.Contains(doubts, doubt) {
				doubts = append(doubts, doubt)
			}
		}
	}
	return doubts
}

// caution is the doubts as one paragraph, if there are any.
func (plans Plans) caution() []string {
	if doubts := plans.doubts(); len(doubts) > 0 {
		return []string{"warning: " + strings.Join(doubts, " ")}
	}
	return nil
}

// notes returns the warnings that are not in the caution.
func (plans Plans) notes() (lines []string) {
	doubts := plans.doubts()
	for _, p := range plans {
		for _, warning := range p.Warnings {
			if slices.Contains(doubts, warning) {
				continue
			}
			note := "note: " + warning
			if slices.ContainsFunc(plans, func(other *Plan) bool { return !slices.Contains(other.Warnings, warning) }) {
				note = fmt.Sprintf("note (%s): %s", p.NIC, warning)
			}
			if !slices.Contains(lines, note) {
				lines = append(lines, note)
			}
		}
	}
	return lines
}

func (plans Plans) row(label string, cell func(*Plan) string) []string {
	row := []string{label}
	for _, p := range plans {
		row = append(row, cell(p))
	}
	return row
}

func nicOf(p *Plan) string { return p.NIC }

func (plans Plans) figures(section int) chart.Table {
	table := chart.Table{Header: plans.row(strings.ToUpper(sectionTitles[section]), nicOf)}
	for i, figure := range plans[0].Sections[section].Figures {
		table.Rows = append(table.Rows, plans.row(figure.Label, func(p *Plan) string { return p.Sections[section].Figures[i].Text }))
	}
	return table
}

func (plans Plans) inputs() chart.Table {
	table := chart.Table{Header: append(plans.row("INPUTS", nicOf), "BASIS", "SOURCE")}
	for _, field := range Fields {
		row := plans.row(field.Name, func(p *Plan) string { return p.Inputs.text(field.Name) })
		table.Rows = append(table.Rows, append(row, string(plans[0].Inputs[field.Name].Basis), plans[0].Inputs[field.Name].Source))
	}
	return table
}

func (plans Plans) derivations(section int) (lines []string) {
	for i, f := range plans[0].Sections[section].Figures {
		lines = append(lines, slices.Compact(plans.row(fmt.Sprintf("%s [%s]: %s = %s", f.Label, f.Unit, f.Name, f.Formula), func(p *Plan) string {
			own := p.Sections[section].Figures[i]
			return fmt.Sprintf("  = %s with %s", own.Text, strings.Join(own.Operands, "; "))
		}))...)
	}
	return lines
}

func (p *Plan) sensitivityReport() []chart.Section {
	table := chart.Table{Header: []string{"SENSITIVITY, " + p.NIC, "A TENTH", "TENFOLD"}}
	cell := func(o Outcome) string {
		text := o.Value + ": " + Count.Format(o.Brokers)
		if o.Binding != p.Binding {
			text += " (" + o.Binding + ")"
		}
		return text
	}
	for _, s := range p.Sensitivity {
		if s.Changes != "nothing" {
			table.Rows = append(table.Rows, []string{s.Input, cell(s.Lower), cell(s.Higher)})
		}
	}
	return []chart.Section{{Tables: []chart.Table{table}}, {Text: []string{
		"Cells show the input, the broker count and any new binding resource.", "The other inputs change neither."}}}
}

func (plans Plans) charts() []chart.Chart {
	needs := chart.Chart{Title: "Brokers needed for each resource", YLabel: "brokers", Bars: true}
	var known []string
	for _, r := range resources {
		if plans[0].values[r.figure] > 0 {
			needs.Categories, known = append(needs.Categories, r.name), append(known, r.figure)
		}
	}
	growth := chart.Chart{Title: "Brokers as the load changes", XLabel: "records/s", YLabel: "brokers", LogX: true, LogY: true}
	for _, p := range plans {
		bars, line := chart.Series{Name: p.NIC}, chart.Series{Name: p.NIC}
		for i, figure := range known {
			bars.Points = append(bars.Points, chart.Point{X: float64(i), Y: p.values[figure]})
		}
		for step := -10.0; step <= 10; step++ {
			rate := p.values["rate"] * math.Pow(10, step/10)
			line.Points = append(line.Points, chart.Point{X: rate, Y: p.Inputs.with("rate", rate).solve()["recommended"]})
		}
		needs.Series, growth.Series = append(needs.Series, bars), append(growth.Series, line)
	}
	return []chart.Chart{needs, growth}
}
