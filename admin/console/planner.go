package console

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"ringlog/admin/sizing"
	"ringlog/internal/base/units"
	"ringlog/meta"
)

const (
	defaultLinks = "1Gbps,10Gbps,25Gbps"
	linksMax     = 6
	// unlimitedRetention is the planning horizon, in seconds, for topics that keep everything.
	unlimitedRetention = 365 * 86400
)

// plannerForm has the inputs that the form shows at first, with their labels. It folds the others away.
var plannerForm = []struct {
	title  string
	inputs [][2]string
}{
	{"Workload", [][2]string{{"rate", "Rate"}, {"record_bytes", "Record size"}, {"peak", "Peak ÷ average"}, {"replicas", "Replicas"},
		{"groups", "Groups"}, {"retention", "Retention"}}},
	{"Broker", [][2]string{{"nic", "Link speeds"}, {"disks", "Disks"}, {"disk_size", "Disk size"}, {"disk_throughput", "Disk throughput"}, {"zones", "Zones"}, {"tiered", "Tiered storage"}}},
}

type planner struct {
	// Observed holds the inputs that come from the cluster's traffic. It is empty on an idle cluster.
	Observed map[string]string `json:"observed"`
	Plans    sizing.Plans      `json:"plans"`
	// Command has the entered and the observed inputs.
	Command commandLine `json:"command"`
}

// planner evaluates the sizing model. Parameters override the observed traffic, which overrides the defaults.
func (c *Console) planner(r *request) (p *planner, err error) {
	p = &planner{Observed: c.observeWorkload(r)}
	inputs := []sizing.Assignment{{Name: "nic", Text: defaultLinks, Source: "default", Origin: sizing.Origin{Basis: sizing.Assumed}}}
	for _, field := range sizing.Fields {
		if text := r.text(field.Name); len(text) > 100 || field.Name == "nic" && strings.Count(text, ",") >= linksMax {
			return nil, invalid("%s: too long; at most %d link speeds can be compared", field.Name, linksMax)
		} else if text != "" {
			inputs = append(inputs, sizing.Assignment{Name: field.Name, Text: text, Source: "entered"})
		} else if observed := p.Observed[field.Name]; observed != "" {
			inputs = append(inputs, sizing.Assignment{Name: field.Name, Text: observed, Source: "observed", Origin: sizing.Origin{Basis: sizing.Measured}})
		}
	}
	if p.Plans, err = sizing.Evaluate(inputs...); err != nil {
		return nil, invalid("%s", strings.TrimSuffix(err.Error(), " (entered)"))
	}
	p.Command = planCommand(inputs)
	return p, nil
}

// planCommand has a flag for the last assignment of each input.
func planCommand(inputs []sizing.Assignment) commandLine {
	texts := map[string]string{}
	for _, input := range inputs {
		texts[input.Name] = input.Text
	}
	line := cli("plan")
	for _, field := range sizing.Fields {
		if text := texts[field.Name]; field.Unit == sizing.Switch {
			on, _ := units.Switch(text) // the model has accepted it
			line = line.when(text != "", fmt.Sprintf("--%s=%t", field.Flag(), on))
		} else {
			line = line.option("--"+field.Flag(), text)
		}
	}
	return line
}

// observeWorkload weights the visible topics by their traffic. The record size is the stored one: compressed and framed.
func (c *Console) observeWorkload(r *request) map[string]string {
	readers := map[string]float64{}
	groups, _ := c.groupRows(r)
	for _, g := range groups {
		for _, topic := range g.Topics {
			readers[topic]++
		}
	}
	var bytes, records, replicas, reads, retention, configured float64
	for _, t := range c.topicRows(r) {
		topic, err := c.findTopic(t.Name)
		if err != nil || t.Internal || t.BytesIn <= 0 {
			continue
		}
		bytes, records, replicas, reads = bytes+t.BytesIn, records+t.RecordsIn, replicas+t.BytesIn*float64(t.Replicas), reads+t.BytesIn*readers[t.Name]
		if r.Allows(meta.OpDescribeConfigs, meta.ACLTopic, t.Name) {
			retention, configured = retention+t.BytesIn*retentionSeconds(&topic.Config, t.BytesIn/float64(t.Partitions)), configured+t.BytesIn
		}
	}
	observed := map[string]string{}
	if records == 0 {
		return observed
	}
	observed["rate"], observed["record_bytes"] = formatRate(max(records, 0.01)), formatBytes(max(1, bytes/records))
	observed["replicas"], observed["groups"] = significant(math.Round(replicas/bytes)), significant(reads/bytes)
	if configured > 0 {
		observed["retention"] = formatSeconds(max(1, retention/configured))
	}
	return observed
}

func retentionSeconds(config *meta.TopicConfig, partitionRate float64) float64 {
	seconds := math.Inf(1)
	if config.Delete && config.RetentionMillis >= 0 {
		seconds = float64(config.RetentionMillis) / 1000
	}
	if config.Delete && config.RetentionBytes >= 0 {
		seconds = min(seconds, float64(config.RetentionBytes)/partitionRate)
	}
	if seconds > 100*unlimitedRetention {
		return unlimitedRetention
	}
	return seconds
}

type inputGroup struct {
	Title  string
	Inputs []plannerInput
}

type plannerInput struct {
	Name, Label, Help, Value, Default string
	Switch, Observed                  bool
}

// PlannerInputs returns the form's fields. The last group holds those without a label.
func (s *screen) PlannerInputs() (groups []inputGroup) {
	var observed map[string]string
	if p, ok := s.Data.(*planner); ok {
		observed = p.Observed
	}
	rest := slices.Clone(sizing.Fields)
	input := func(field sizing.Field, label string) plannerInput {
		if field.Name == "nic" {
			field.Default = defaultLinks
		}
		entered := s.Param(field.Name)
		return plannerInput{field.Name, label, field.Help, cmp.Or(entered, observed[field.Name]), cmp.Or(observed[field.Name], field.Default), field.Unit == sizing.Switch, entered == "" && observed[field.Name] != ""}
	}
	for _, section := range plannerForm {
		g := inputGroup{Title: section.title}
		for _, in := range section.inputs {
			i := slices.IndexFunc(rest, func(f sizing.Field) bool { return f.Name == in[0] })
			g.Inputs, rest = append(g.Inputs, input(rest[i], in[1])), slices.Delete(rest, i, i+1)
		}
		groups = append(groups, g)
	}
	var more inputGroup
	for _, field := range rest {
		more.Inputs = append(more.Inputs, input(field, strings.ReplaceAll(field.Name, "_", " ")))
	}
	return append(groups, more)
}

// need is the share of a plan's brokers that one resource requires.
type need struct {
	Resource string
	Share    float64
}

// Needs compares the resources of one plan.
func (p *planner) Needs(plan *sizing.Plan) (needs []need) {
	labels := map[string]string{"for_network": "Network", "for_disk": "Disk writes", "for_iops": "Disk operations", "for_storage": "Storage", "for_serial": "Serial stage", "for_cpu": "CPU"}
	for _, f := range plan.Sections[0].Figures {
		if labels[f.Name] != "" && orElse(f.Value, 0) > 0 {
			needs = append(needs, need{labels[f.Name], *f.Value / plan.Brokers})
		}
	}
	return needs
}

// flagsToFields rewrites the model's warnings, which name flags of the command line.
var flagsToFields = strings.NewReplacer("give --disk-size", "enter a disk size", "give --measured", "enter the CPU costs under More inputs",
	"give --producers and --partitions", "enter producers and partitions under More inputs", "give --partitions", "enter partitions",
	"give --producers", "enter producers under More inputs", "--tiered", "tiered storage", "--ms-per-record", "ms per record",
	"give --disk-throughput", "enter a disk throughput", "give --compression", "enter")

// Warnings returns those of all plans, each once. One that does not hold for all names its link speed.
func (p *planner) Warnings() (texts []string) {
	for _, text := range p.Plans.Notes() {
		texts = append(texts, flagsToFields.Replace(text))
	}
	return texts
}
