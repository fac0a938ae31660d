package sizing

import "math"

// Sensitivity is the effect of dividing and multiplying one input by ten,
// within the input's valid range.
type Sensitivity struct {
	Input  string  `json:"input"`
	Lower  Outcome `json:"lower"`
	Higher Outcome `json:"higher"`
	// Changes is "binding resource", "count" or "nothing".
	Changes string `json:"changes"`
}

// Outcome is the result for one changed input.
type Outcome struct {
	Value    string    `json:"value"`
	Brokers  float64   `json:"brokers"`
	Binding  string    `json:"binding_resource"`
	Capacity *Capacity `json:"capacity,omitempty"`
}

// Vary fills in the plan's Sensitivity for every numeric input that is in use.
func (p *Plan) Vary() {
	for _, field := range Fields {
		if field.Unit == Switch || p.values[field.Name] == 0 {
			continue
		}
		s := Sensitivity{field.Name, p.scaled(field, 0.1), p.scaled(field, 10), "nothing"}
		switch {
		case s.Lower.Binding != p.Binding || s.Higher.Binding != p.Binding:
			s.Changes = "binding resource"
		case s.Lower.Brokers != p.Brokers || s.Higher.Brokers != p.Brokers:
			s.Changes = "count"
		}
		p.Sensitivity = append(p.Sensitivity, s)
	}
}

func (p *Plan) scaled(field Field, factor float64) Outcome {
	value := min(field.max, max(field.min, p.values[field.Name]*factor))
	if field.Unit == Count {
		value = max(1, math.Round(value))
	}
	in := p.Inputs.with(field.Name, value)
	values := in.solve()
	return Outcome{field.Unit.Format(value), values["recommended"], binding(values), in.capacity()}
}
