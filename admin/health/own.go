package health

// Problems returns what a broker's own facts prove, for its /healthz and for doctor.
func (b *Broker) Problems() []Problem {
	facts, problems := Facts{Brokers: []Broker{*b}, PartitionCount: b.PartitionCount}, []Problem{}
	for i := range Rules {
		if rule := &Rules[i]; !rule.Gathered {
			problems = append(problems, rule.find(&facts)...)
		}
	}
	for i := range problems {
		problems[i].Fixes = nil // they may depend on the other brokers
	}
	return problems
}

// WithoutNames returns what a caller without a login may know of the problem.
func (p Problem) WithoutNames() Problem {
	return Problem{Kind: p.Kind, Severity: p.Severity, Unhealthy: p.Unhealthy, Broker: p.Broker, Doc: p.Doc,
		Summary: "it has the problem " + string(p.Kind), Remedy: "See the details and the remedy with `ringlog cluster status`."}
}
