package sizing

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"ringlog/internal/base/chart"
)

// Report presents plans side by side: the answer, the inputs, then one table per section.
// With explain, each section also derives its figures.
func (plans Plans) Report(explain bool) chart.Page {
	remarks, _ := plans.remarks(len(plans[0].Remarks))
	text := slices.Concat(plans.answer(), plans.caution(), plans.arithmetic(len(resources)), remarks, plans.notes())
	if plans[0].Capacity != nil {
		text = append(text, plans[0].TableScope())
	}
	sections := []chart.Section{{Text: text, Charts: plans.charts()}, {Tables: []chart.Table{plans.inputs()}}}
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
	resource, disk := p.limit(), p.Inputs["disk_throughput"]
	if resource == "disk throughput" && disk.Basis == Assumed && p.hasReports() {
		resource = "assumed disk throughput"
	}
	c := p.Capacity
	if c == nil {
		return fmt.Sprintf("%s at %s, %s, bound by %s", brokerCount(p.Brokers), p.NIC, p.Storage(), resource)
	}
	return fmt.Sprintf("%s at %s can carry %s, bound by %s", brokerCount(c.Brokers), p.NIC, recordRate(c.Rate), resource)
}

// Storage says what each broker of the answer must store.
func (p *Plan) Storage() string { return "each storing " + Bytes.Format(p.answered["broker_stored"]) }

// qualifiers are the lines below the headline.
func (p *Plan) qualifiers() []string {
	r := p.Range
	varies := r != nil && (r.RateLow != r.RateHigh || r.BrokersLow != r.BrokersHigh)
	if p.Capacity != nil {
		lines := append([]string{p.Storage() + " at that rate"}, p.CapacityDetails()...)
		if !varies {
			return lines
		}
		return append(lines, fmt.Sprintf("range from the spread, with margins: %s to %s",
			Number.Format(p.Inputs.varied(-1).capacity().Rate), recordRate(p.Inputs.varied(1).capacity().Rate)))
	}
	lines := []string{fmt.Sprintf("%s without headroom; next limit: %s, which alone needs %s",
		Count.Format(p.values["minimum"]), p.Next.Resource, Count.Format(ceil(p.Next.Brokers)))}
	if varies {
		lines = append(lines, fmt.Sprintf("range from the spread: %s to %s brokers; %s saturate at %s to %s", Count.Format(r.BrokersLow),
			Count.Format(r.BrokersHigh), Count.Format(p.values["brokers"]), PerSecond.Format(r.RateLow), PerSecond.Format(r.RateHigh)))
	}
	return lines
}

func (plans Plans) answer() (lines []string) {
	for _, p := range plans {
		lines = append(lines, p.headline())
		for _, line := range p.qualifiers() {
			lines = append(lines, "  "+line)
		}
	}
	return lines
}

func (plans Plans) doubts() (doubts []string) {
	for _, p := range plans {
		for _, doubt := range p.doubts {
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

// Notes returns the warnings of all plans, except for remarks.
func (plans Plans) Notes() []string { return append(plans.doubts(), plans.scopedNotes()...) }

func (plans Plans) notes() (lines []string) {
	for _, note := range plans.scopedNotes() {
		lines = append(lines, "note: "+note)
	}
	return lines
}

// scopedNotes returns the notes that all plans share, then the others with the link speeds that they hold for.
func (plans Plans) scopedNotes() []string {
	var shared, scoped []string
	seen := append(plans.doubts(), belowMinimum)
	for _, p := range plans {
		for _, note := range p.notes {
			if slices.Contains(seen, note) {
				continue
			}
			seen = append(seen, note)
			holders := slices.DeleteFunc(slices.Clone(plans), func(other *Plan) bool { return !slices.Contains(other.notes, note) })
			if len(holders) == len(plans) {
				shared = append(shared, note)
			} else {
				scoped = append(scoped, fmt.Sprintf("(%s) %s", strings.Join(holders.row("", nicOf)[1:], ", "), note))
			}
		}
	}
	return append(shared, scoped...)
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
	result := func(o Outcome) string {
		text, resource := Count.Format(o.Brokers), o.Binding
		if c := o.Capacity; c != nil {
			text, resource = PerSecond.Format(c.Rate), c.Binding
		}
		if resource != p.limit() {
			text += " (" + resource + ")"
		}
		return text
	}
	unchanged, answer := result(Outcome{Brokers: p.Brokers, Binding: p.Binding, Capacity: p.Capacity}), "the broker count"
	if p.Capacity != nil {
		answer = "the rate carried"
	}
	for _, s := range p.Sensitivity {
		if lower, higher := result(s.Lower), result(s.Higher); lower != unchanged || higher != unchanged {
			table.Rows = append(table.Rows, []string{s.Input, s.Lower.Value + ": " + lower, s.Higher.Value + ": " + higher})
		}
	}
	return []chart.Section{{Tables: []chart.Table{table}}, {Text: []string{
		"Cells show the input, " + answer + " and any new binding resource.", "The other inputs change neither."}}}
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
