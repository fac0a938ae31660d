// Package sizing computes how much hardware a workload needs. input.go lists the
// inputs and model.go the formulas; Calibrate derives inputs from measurements.
package sizing

import (
	"fmt"
	"math"
	"slices"
	"sync"

	"ringlog/internal/base/units"
)

// Plan is the model's result for one set of inputs.
type Plan struct {
	NIC         string        `json:"nic"`
	Brokers     float64       `json:"brokers"`
	Binding     string        `json:"binding_resource"`
	Next        Limit         `json:"next_limit"`
	Range       *Range        `json:"range,omitempty"` // nil without a spread
	Warnings    []string      `json:"warnings"`
	Sections    []Section     `json:"sections"`
	Inputs      Inputs        `json:"inputs"`
	Sensitivity []Sensitivity `json:"sensitivity,omitempty"`

	values map[string]float64
}

// Section is a group of related figures.
type Section struct {
	Title   string   `json:"title"`
	Figures []Figure `json:"figures"`
}

// Figure is one computed value with its derivation.
type Figure struct {
	Name     string   `json:"name"`
	Label    string   `json:"label"`
	Value    *float64 `json:"value"` // nil if infinite
	Unit     Unit     `json:"unit"`
	Text     string   `json:"text"`
	Formula  string   `json:"formula"`
	Operands []string `json:"operands"` // "name = value"
}

var formulas = sync.OnceValue(func() []formula {
	compiled := make([]formula, len(model))
	for i, d := range model {
		compiled[i] = compile(d.formula)
	}
	return compiled
})

// solve returns the value of every input and figure.
func (in Inputs) solve() map[string]float64 {
	values := make(map[string]float64, len(in)+len(model))
	for name, input := range in {
		values[name] = input.Value
	}
	for i, f := range formulas() {
		values[model[i].name] = evaluate(f.expression, values)
	}
	return values
}

// Plans holds one plan per link speed.
type Plans []*Plan

// Evaluate applies the assignments to the defaults, in order, and evaluates the model.
func Evaluate(assignments ...Assignment) (plans Plans, err error) {
	in := defaults()
	nics := []Input{in["nic"]}
	for _, a := range assignments {
		texts := []string{a.Text}
		if a.Name == "nic" {
			if texts, err = units.List(a.Text); err != nil {
				return nil, fmt.Errorf("nic: %w (%s)", err, a.Source)
			}
			nics = nil
		}
		for _, a.Text = range texts {
			if err := in.set(a); err != nil {
				return nil, fmt.Errorf("%w (%s)", err, a.Source)
			}
			if a.Name == "nic" {
				nics = append(nics, in["nic"])
			}
		}
	}
	for _, name := range []string{"producers", "in_flight_bytes"} {
		if in[name].Value > 0 && in["partitions"].Value == 0 {
			return nil, fmt.Errorf("%s: also give partitions, because the size of a write depends on both (%s)", name, in[name].Source)
		}
	}
	for _, nic := range nics {
		plan, err := in.with("nic", nic.Value).plan()
		if err != nil {
			return nil, err
		}
		plans = append(plans, plan)
	}
	return plans, nil
}

func (in Inputs) plan() (*Plan, error) {
	values := in.solve()
	if values["brokers"] < values["replicas"] {
		return nil, fmt.Errorf("broker-count: %g brokers cannot hold %g replicas", values["brokers"], values["replicas"])
	}
	plan := &Plan{NIC: BitRate.Format(values["nic"]), Brokers: values["recommended"], Binding: binding(values),
		Next: nextLimit(values), Range: in.outcomes(), Warnings: slices.Insert(warnings(values), 0, in.caveats(values)...), Inputs: in, values: values}
	for _, title := range sectionTitles {
		plan.Sections = append(plan.Sections, Section{Title: title})
	}
	texts := map[string]string{}
	for name := range in {
		texts[name] = in.text(name)
	}
	for i, d := range model {
		value := values[d.name]
		texts[d.name] = d.unit.Format(value)
		if value == 0 && slices.ContainsFunc(formulas()[i].operands, func(name string) bool { return texts[name] == unknown }) {
			texts[d.name] = unknown
		}
		figure := Figure{Name: d.name, Label: d.label, Unit: d.unit, Text: texts[d.name], Formula: d.formula}
		if !math.IsInf(value, 0) {
			figure.Value = &value
		}
		for _, operand := range formulas()[i].operands {
			figure.Operands = append(figure.Operands, operand+" = "+texts[operand])
		}
		plan.Sections[d.section].Figures = append(plan.Sections[d.section].Figures, figure)
	}
	return plan, nil
}

// Saturation returns the highest record rate that the planned brokers can carry
// and the resource that runs out first.
func (p *Plan) Saturation() (rate float64, resource string) {
	resource, _ = scarcest(p.Inputs.with("disk_size", 0).solve())
	return p.values["max_rate"], resource
}

func scarcest(values map[string]float64) (resource string, brokers float64) {
	first := limits(values)[0]
	return first.Resource, first.Brokers
}

func binding(values map[string]float64) string {
	resource, brokers := scarcest(values)
	switch {
	case max(ceil(brokers), values["replicas"]) < values["zones"]:
		return "zone count"
	case ceil(brokers) < values["replicas"]:
		return "replication factor"
	}
	return resource
}

func warnings(v map[string]float64) []string {
	found := []string{}
	for _, w := range []struct {
		applies bool
		text    string
	}{
		{v["compression"] < 1, fmt.Sprintf("A compression of %g makes records larger. If it is Kafka's compression-rate, which is compressed size divided by uncompressed size, give --compression %.3g.",
			v["compression"], 1/v["compression"])},
		{v["brokers"] < v["minimum"], "--nodes is below the minimum for this workload."},
		{v["batch"] > 0 && !goesDirect(v["commit_bytes"]), fmt.Sprintf("Batches of %s go through the journal, so the plan counts %s disk bytes per byte. Batches of %s or more are written once.",
			Bytes.Format(math.Round(v["batch"])), Number.Format(v["amplification"]), directSize)},
		{v["overload_ingest"] > 0, fmt.Sprintf("Saturated, the disks store %s, at a higher latency.", ByteRate.Format(v["overload_ingest"]))},
		{v["overload_ingest"] > 0 && v["overload_ingest"] < v["produce_in"], "Once producers have a backlog, the disks carry less than the peak rate, so they may not catch up."},
		{v["disk_size"] == 0, "Disk capacity is not a limit in this plan: give --disk-size."},
		{v["busy_cores"] == 0, "CPU is not a limit in this plan: give --measured."},
		{v["busy_cores"] > 0 && v["disk_spread"] == 0 && v["cpu_spread"] == 0, "This plan has no range: give --measured at least three runs."},
		{v["partition_count"] < v["partitions_min"], "There are fewer partitions than the consumers or brokers need."},
		{v["groups"] > 0 && v["cold_disk_use"] > 1, "The disks cannot serve all groups at this rate, so groups that lag beyond the cache window may not catch up. " +
			"Limit bursts with producer quotas: a full outbound link does not reliably slow producers, under BBR or Reno."},
		{v["broker_stored"] > 50e12, "Over 50 TB per broker is slow to refill; see the tiered variant."},
		{v["broker_rate"] > 1e6, "Over 1,000,000 records/s per broker: confirm with a measurement."},
		{v["shards"] > ceil(v["cores"]/4), fmt.Sprintf("The default of one shard per four cores is too few for this rate: set shards=%g.", v["shards"])},
		{v["broker_replicas"] > 4000, "Over 4,000 replicas per broker slow down failover and startup."},
		{v["peak_rate"] > 800e3 || v["partition_count"] > 200e3, "Over 800,000 records/s or 200,000 partitions: consider several clusters."},
		{v["peak_rate"] < 50e3, "Below 50,000 records/s you may not need this: a database table may do."},
	} {
		if w.applies {
			found = append(found, w.text)
		}
	}
	return append(found, extrapolations(v)...)
}
