package sizing

// The plan on one screen: the answer, its arithmetic, the inputs that decide it by their basis, and as many notes as fit.
// What the plan has to say about measurements comes in addition, so that it neither is cut nor displaces the notes.

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"ringlog/internal/base/chart"
)

const (
	screenLines   = 24
	screenColumns = 80
	// answerLinesMax leaves room for the inputs and the first notes when many link speeds are compared.
	answerLinesMax = 6
	// conditionRepeatsMax bounds the conditions of one kind in reports with many runs.
	conditionRepeatsMax = 2
)

// Summary presents the plans on one screen, followed by their sensitivity if they have one.
func (plans Plans) Summary() []chart.Section {
	answer, resourcesMax := plans.answer(), 2
	if len(answer) > answerLinesMax {
		answer, resourcesMax = plans.row("", (*Plan).headline)[1:], 1
	}
	arithmetic := plans.arithmetic(resourcesMax)
	remarks, omitted := plans.remarks(conditionRepeatsMax)
	caution, remarks := wrapLabelled(plans.caution()...), wrapLabelled(remarks...)
	lines := slices.Concat(wrapIndented(answer), caution, []string{""}, wrapIndented(arithmetic[:1]), wrapEquations(arithmetic[1:]),
		plans.cacheWindow(), []string{""}, plans.inputsByBasis(), []string{""}, remarks)
	if len(lines) >= screenLines+len(caution)+len(remarks) { // the inputs are never cut
		lines = slices.DeleteFunc(lines, func(line string) bool { return line == "" })
	}
	notes := plans.notes()
	for i, note := range notes {
		wrapped := wrapLabelled(note)
		if len(lines)+len(wrapped) >= screenLines+len(caution)+len(remarks) {
			omitted += len(notes) - i
			break
		}
		lines = append(lines, wrapped...)
	}
	last := "--details shows every input and figure."
	if omitted > 0 {
		last = fmt.Sprintf("--details shows every input and figure, and all notes (%d more).", omitted)
	}
	return append([]chart.Section{{Text: append(lines, last)}}, plans.sensitivities()...)
}

// cacheWindow says up to which lag consumers read from memory. Of several plans, it gives the shortest.
func (plans Plans) cacheWindow() []string {
	p := slices.MinFunc(plans, func(a, b *Plan) int { return cmp.Compare(a.values["cache_window"], b.values["cache_window"]) })
	if p.values["groups"] == 0 || p.Inputs.asksOnlyCapacity() {
		return nil
	}
	return []string{fmt.Sprintf("reads:   from memory up to a lag of %s, with --ram %s", Seconds.Format(p.values["cache_window"]), p.Inputs.text("ram"))}
}

// decides reports whether the answer uses an input. Of the unknown inputs, it names one for each resource that is left out.
func (p *Plan) decides(name string) bool {
	switch name {
	case "rate":
		return !p.Inputs.asksOnlyCapacity()
	case "nic_efficiency", "record_bytes", "peak", "compression", "replicas", "groups", "retention", "nic", "disks", "disk_size",
		"disk_throughput", "disk_iops", "utilization", "headroom", "cpu_produce", "full_duplex", "zones", "tiered":
		return true
	case "write_amplification":
		return p.values[name] == p.values["amplification"]
	case "partitions", "producers", "broker_count", "cpu_serial", "disk_write_bytes", "in_flight_bytes":
		return p.values[name] > 0
	case "batch_bytes":
		return p.values["batch_limit"] > 0
	case "linger":
		return p.values["producers"] > 0
	case "record_overhead":
		return p.values[name] > 0 || p.values["batch"] == 0 // or else it is derived
	case "read_interference":
		return p.values["groups"] > 0
	case "disk_latency":
		return p.values["batch"] > 0 && p.values["partitions"] > 0
	case "cpu_replicate", "cpu_consume":
		return p.values["busy_cores"] > 0
	case "cores":
		return p.values["busy_cores"] > 0 || p.decides("memory")
	case "memory": // with the cores, it sizes the journals
		return p.values["batch"] > 0 && p.values["disk_iops"] > 0
	case "disk_fill":
		return p.values["disk_size"] > 0
	case "local_retention", "peak_uploads":
		return p.values["tiered"] > 0
	}
	return false
}

func (plans Plans) inputsByBasis() (lines []string) {
	items := map[Basis][]string{}
	for _, field := range Fields {
		texts := slices.Compact(plans.row("", func(p *Plan) string { return p.Inputs.text(field.Name) })[1:])
		switch basis := plans[0].Inputs[field.Name].Basis; {
		case !plans[0].decides(field.Name):
		case field.Name == "broker_count":
			items[basis] = append(items[basis], "nodes "+texts[0]+",")
		case field.Name == "batch_bytes":
			items[basis] = append(items[basis], field.Flag()+" "+Bytes.Format(plans[0].values["batch_limit"])+",")
		case texts[0] == unknown && (field.Name == "record_overhead" || field.Name == "read_interference"):
			items[basis] = append(items[basis], field.Flag()+" 0,")
		case texts[0] == unknown:
			items[unknown] = append(items[unknown], field.Flag()+",")
		case strings.HasPrefix(field.Name, "cpu_"):
			items[basis] = append(items[basis], field.Flag()+" "+texts[0]+"/GB,")
		case len(texts) > 1:
			items[basis] = append(items[basis], field.Flag()+" as above,")
		default:
			items[basis] = append(items[basis], field.Flag()+" "+texts[0]+",")
		}
	}
	for _, basis := range []Basis{Measured, Given, Assumed, unknown} {
		if list := items[basis]; len(list) > 0 {
			list[len(list)-1] = strings.TrimSuffix(list[len(list)-1], ",")
			lines = append(lines, wrap(fmt.Sprintf("%-10s", basis+":"), list)...)
		}
	}
	return lines
}

// wrapLabelled wraps paragraphs whose first word is their label.
func wrapLabelled(paragraphs ...string) (lines []string) {
	for _, paragraph := range paragraphs {
		label, text, _ := strings.Cut(paragraph, " ")
		lines = append(lines, wrap(label+" ", strings.Fields(text))...)
	}
	return lines
}

func wrapIndented(paragraphs []string) (lines []string) {
	for _, paragraph := range paragraphs {
		text := strings.TrimLeft(paragraph, " ")
		lines = append(lines, wrap(strings.TrimSuffix(paragraph, text), strings.Fields(text))...)
	}
	return lines
}

// wrapEquations breaks lines only before a divisor, a summand or the result.
func wrapEquations(equations []string) (lines []string) {
	breaks := strings.NewReplacer(" / (", "\n/ (", " + ", "\n+ ", " = ", "\n= ", " x headroom", "\nx headroom")
	for _, equation := range equations {
		label, text, _ := strings.Cut(equation, " ")
		lines = append(lines, wrap(fmt.Sprintf("%-9s", label), strings.Split(breaks.Replace(text), "\n"))...)
	}
	return lines
}

// wrap fills lines with items, which it does not split, and indents them to the end of the label.
func wrap(label string, items []string) (lines []string) {
	line := label + items[0]
	for _, item := range items[1:] {
		if len(line)+1+len(item) > screenColumns {
			lines, line = append(lines, line), strings.Repeat(" ", len(label))+item
		} else {
			line += " " + item
		}
	}
	return append(lines, line)
}
