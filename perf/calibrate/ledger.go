package calibrate

// The record of what calibration did not use. Runs with the same figures and reason share one remark.

import (
	"fmt"
	"slices"
	"strings"

	"ringlog/admin/sizing"
	"ringlog/perf"
)

// figure is a measured value, or the range of several. One without a unit has only a name.
type figure struct {
	name      string
	unit      sizing.Unit
	low, high float64
}

func diskThroughput(value float64) figure {
	return figure{"disk throughput", sizing.ByteRate, value, value}
}

func writeAmplification(value float64) figure {
	return figure{"write amplification", sizing.Number, value, value}
}

var (
	cpuCost    = figure{name: "CPU cost"}
	allFigures = figure{name: "all figures"}
)

func (f figure) text() string {
	if f.unit == "" {
		return f.name
	}
	ends := slices.Compact([]string{f.unit.Format(f.low), f.unit.Format(f.high)})
	return fmt.Sprintf("%s (%s)", f.name, strings.Join(ends, " to "))
}

type entry struct {
	sizing.Remark
	figures []figure
}

type ledger struct{ entries []entry }

func (l *ledger) record(kind sizing.RemarkKind, run, reason string, figures ...figure) {
	sameName := func(a, b figure) bool { return a.name == b.name }
	at := slices.IndexFunc(l.entries, func(e entry) bool {
		return e.Kind == kind && e.Reason == reason && slices.EqualFunc(e.figures, figures, sameName)
	})
	if at < 0 {
		at, l.entries = len(l.entries), append(l.entries, entry{sizing.Remark{Kind: kind, Reason: reason}, slices.Clone(figures)})
	}
	e := &l.entries[at]
	if !slices.Contains(e.Runs, run) {
		e.Runs = append(e.Runs, run)
	}
	for i, f := range figures {
		e.figures[i].low, e.figures[i].high = min(e.figures[i].low, f.low), max(e.figures[i].high, f.high)
	}
}

func (l *ledger) discard(run, reason string, figures ...figure) {
	l.record(sizing.Discarded, run, reason, figures...)
}

func (l *ledger) addConditions(run string, conditions perf.Conditions) {
	for _, c := range conditions {
		if namesUsualBackend := strings.HasSuffix(c.Message, ", direct true"); namesUsualBackend {
			continue
		}
		l.record(sizing.Condition, run, c.Message, figure{name: string(c.Kind)})
	}
}

// discardInvalid discards the figures if a condition invalidates their resource, and reports whether it did.
func (l *ledger) discardInvalid(run string, conditions perf.Conditions, resource perf.Resource, figures ...figure) bool {
	c, invalid := conditions.Invalidating(resource)
	if invalid {
		l.discard(run, "invalid under the condition "+string(c.Kind), figures...)
	}
	return invalid
}

func (l *ledger) remarks() (remarks []sizing.Assignment) {
	for _, e := range l.entries {
		var texts []string
		for _, f := range e.figures {
			texts = append(texts, f.text())
		}
		e.Subject = strings.Join(texts, " and ")
		remarks = append(remarks, sizing.Assignment{Remark: &e.Remark})
	}
	return remarks
}
