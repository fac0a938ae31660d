// Package sizing computes how much hardware a workload needs. input.go lists the
// inputs and model.go the formulas; Calibrate derives inputs from measurements.
//
// This package is implementation, and can change in any release.
package sizing

import (
	"fmt"
	"maps"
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
	Range       *Range        `json:"range,omitempty"`    // nil without a spread
	Capacity    *Capacity     `json:"capacity,omitempty"` // nil unless the number of brokers is given
	Remarks     []Remark      `json:"remarks,omitempty"`
	Warnings    []string      `json:"warnings"`
	Sections    []Section     `json:"sections"`
	Inputs      Inputs        `json:"inputs"`
	Sensitivity []Sensitivity `json:"sensitivity,omitempty"`

	// values are the figures at the input rate. answered are those at the rate of Capacity, or else the same.
	values, answered map[string]float64
	doubts, notes    []string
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
	var remarks []Remark
	for _, a := range assignments {
		if a.Remark != nil {
			remarks = append(remarks, *a.Remark)
			continue
		}
		before := maps.Clone(in)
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
		remarks = append(remarks, overrides(before, in)...)
	}
	for _, name := range []string{"producers", "in_flight_bytes"} {
		if in[name].Value > 0 && in["partitions"].Value == 0 {
			return nil, fmt.Errorf("%s: also give partitions, because the size of a write depends on both (%s)", name, in[name].Source)
		}
	}
	for _, nic := range nics {
		plan, err := in.with("nic", nic.Value).plan(remarks...)
		if err != nil {
			return nil, err
		}
		plans = append(plans, plan)
	}
	return plans, nil
}

func (in Inputs) plan(remarks ...Remark) (*Plan, error) {
	values := in.solve()
	if values["brokers"] < values["replicas"] {
		return nil, fmt.Errorf("broker-count: %s cannot hold %g replicas; add brokers or lower the replication factor", brokerCount(values["brokers"]), values["replicas"])
	}
	plan := &Plan{NIC: BitRate.Format(values["nic"]), Brokers: values["recommended"], Binding: binding(values),
		Next: nextLimit(values), Range: in.outcomes(), Capacity: in.capacity(), Remarks: remarks, Inputs: in, values: values, answered: values}
	if plan.Capacity != nil {
		plan.answered = in.with("rate", plan.Capacity.Rate).solve()
	}
	plan.warn()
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

// warn fills in the warnings, for the rate that the user asked about.
func (p *Plan) warn() {
	v := p.values
	if p.Inputs.asksOnlyCapacity() {
		v = p.answered
	}
	p.doubts = p.findDoubts()
	p.notes = slices.DeleteFunc(append(p.Inputs.caveats(v), p.advice(v)...), func(note string) bool { return slices.Contains(p.doubts, note) })
	remarks, _ := Plans{p}.remarks(len(p.Remarks))
	p.Warnings = append([]string{}, slices.Concat(p.doubts, remarks, p.notes)...)
}

// limit is the resource that the answer names.
func (p *Plan) limit() string {
	if p.Capacity != nil {
		return p.Capacity.Binding
	}
	return p.Binding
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
