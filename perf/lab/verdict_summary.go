package lab

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"ringlog/internal/base/chart"
)

var limitPhrases = map[Limit]string{
	LimitOfferedRate: "the offered rate", LimitDiskBytes: "disk bytes", LimitDiskOperations: "disk operations", LimitLink: "the link",
	LimitBrokerCPU: "broker CPU", LimitGenerator: "the generator", LimitInFlight: "too little in flight", LimitUnknown: "cannot tell",
	LimitP99Bound: "the p99 bound", LimitDisk: "the disk",
}

// Phrase is the limit in words.
func (l Limit) Phrase() string { return cmp.Or(limitPhrases[l], string(l)) }

// judged also covers the reports of older releases.
func (r Result) judged() RunVerdict {
	if r.Verdict != nil {
		return *r.Verdict
	}
	return Judge(r)
}

// Missed returns the runs that failed or did not sustain their offered rate.
func (runs Runs) Missed() Runs {
	return runs.Filter(func(r Result) bool { return r.judged().Outcome == NotSustained })
}

// RequireSustained fails if a run missed its rate, or if none had a rate to sustain.
func (r Report) RequireSustained() error {
	if len(r.MaxRates) > 0 {
		return r.requireMaxRates()
	}
	if missed := r.Runs.Missed(); len(missed) > 0 {
		return fmt.Errorf("%w in %d of %d run(s)", errOverloaded, len(missed), len(r.Runs))
	}
	if !slices.ContainsFunc(r.Runs, func(run Result) bool { return run.Workload.Paced() }) {
		return errors.New("no run had a rate to sustain: set one with --rate")
	}
	return nil
}

// verdicts has one entry for each workload, rate and system. Of several rounds it shows the worst.
func (runs Runs) verdicts() (verdicts []chart.Callout) {
	verdicts, runs = runs.splitEnded()
	for _, workload := range runs.ByWorkload() {
		for _, rounds := range workload.ByLabel() {
			candidates, which := rounds, fmt.Sprintf("the slowest of %d is shown", len(rounds))
			if missed := rounds.Missed(); len(missed) > 0 {
				candidates, which = missed, fmt.Sprintf("%d of %d missed; the slowest is shown", len(missed), len(rounds))
			} else if over := rounds.Filter(Result.missedObjective); len(over) > 0 {
				candidates, which = over, fmt.Sprintf("%d of %d exceeded the p99 bound; the slowest is shown", len(over), len(rounds))
			}
			shown := slices.MinFunc(candidates, func(a, b Result) int { return cmp.Compare(a.judged().RecordsPerSecond, b.judged().RecordsPerSecond) })
			if shown.judged().Outcome == Sustained { // then all carried the same offered rate
				shown = slices.MaxFunc(candidates, func(a, b Result) int { return cmp.Compare(a.judged().P99Micros, b.judged().P99Micros) })
			}
			shown.Cluster = rounds.cluster()
			verdict := qualified(shown.callout(), rounds.Conditions())
			if len(rounds) > 1 {
				verdict.Add("rounds", which)
			}
			verdicts = append(verdicts, verdict)
		}
	}
	return verdicts
}

func (r Result) callout() chart.Callout {
	v, w := r.judged(), r.Workload
	rate := chart.Number(v.RecordsPerSecond)
	if w.Paced() {
		rate += " of " + chart.Number(w.Rate)
	}
	if rate += " records/s"; v.P99Micros > 0 {
		rate += ", produce p99 " + asMillis(float64(v.P99Micros)/1e6)
	}
	if bound := r.Objective.MaxP99Micros; bound > 0 {
		rate += " (bound " + microsAsMillis(bound) + " ms)"
	}
	c := chart.Callout{Title: "NOT SUSTAINED: " + rate, Tone: chart.Bad}
	switch {
	case r.Error != "":
		c.Title = "FAILED"
	case v.Outcome == Sustained && r.missedObjective():
		c.Title, v.Next = "OVER THE P99 BOUND: "+rate, "See `ringlog stalls` for the causes, or find the highest rate within the bound with --rate max."
	case v.Outcome == Sustained:
		c = chart.Callout{Title: "SUSTAINED: " + rate, Tone: chart.Good}
	case v.Outcome == Unpaced:
		c = chart.Callout{Title: "UNPACED: " + rate}
	}
	if r.CustomDriver {
		w.Protocol = "custom"
	}
	c.Add("run", fmt.Sprintf("%s on %s, %v", w.Name, r.Label, w.Duration), w.terms(r.Cluster))
	c.Add("limit", v.Limit.Phrase())
	c.Add("evidence", v.Evidence...)
	c.Add("next", v.Next)
	return c
}

// AwaitsFsync reports whether a record counts only once it is durable.
func (w Workload) AwaitsFsync() bool {
	return w.Acks.Code != 0 && *w.topicConfigs()["flush.messages"] == "1"
}

// Terms states what an acknowledgement meant and what was sent. topic_config can override the durability key.
func (w Workload) Terms() string { return w.terms(ClusterState{}) }

func (w Workload) terms(seen ClusterState) string {
	durability := "written (no fsync before acknowledgement)"
	switch {
	case w.Acks.Code == 0:
		durability = "unacknowledged (records count when sent)"
	case len(seen.InMemory) > 0:
		durability = InMemoryTerms
	case w.AwaitsFsync():
		durability = "durable (fsync before acknowledgement)"
	}
	return fmt.Sprintf("%s, acks %s, %s, driver %s, codec %s", durability, ackNames[w.Acks.Code+1], w.replicaTerms(seen), w.Protocol, w.Compression)
}
