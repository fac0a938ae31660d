package health

import (
	"fmt"

	"ringlog/internal/base/limits"
)

// The kinds that the first line of `cluster status` mentions.
const (
	LimitReached Kind = "limit-reached"
	LimitNear    Kind = "limit-near"
)

// None of these fails the status, because that would block the rolling restart that raises the limit.
var (
	limitReachedRule   = limitRule(LimitReached, Critical, limits.Reached)
	limitNearRule      = limitRule(LimitNear, Warning, limits.Near)
	lagUnmonitoredRule = limitRule("lag-unmonitored", Warning, limits.Unmonitored)
)

func limitRule(kind Kind, severity Severity, level limits.Level) Rule {
	return Rule{Kind: kind, Severity: severity, doc: "operating/limits.md#warnings", findings: func(b *Broker) (found []finding) {
		for _, u := range b.Limits {
			if u.Level() == level {
				found = append(found, finding{predicate: describeUse(u), remedy: u.Table.Describe().Remedy})
			}
		}
		return found
	}}
}

func describeUse(u limits.Use) string {
	about := u.Table.Describe()
	switch u.Level() {
	case limits.Reached:
		return fmt.Sprintf("has reached the limit for %s: %s", about.Subject, about.Effect)
	case limits.Unmonitored:
		return fmt.Sprintf("needs %d %s and has room for %d: %s", u.Used, about.Subject, u.Max, about.Effect)
	}
	takeover := when(u.Takeover > 0, " (%d%% if another broker stops)", u.PercentAfterTakeover())
	return fmt.Sprintf("is at %d%%%s of the limit for %s, at which %s", u.Percent(), takeover, about.Subject, about.Effect)
}
