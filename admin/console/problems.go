package console

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"ringlog/admin/health"
	"ringlog/admin/lagverdict"
	"ringlog/meta"
)

// Severities, which are also the style classes of badges.
const (
	critical = health.Critical
	warning  = health.Warning
	good     = lagverdict.Good
	neutral  = lagverdict.Neutral
)

// problem has the page that shows more about it.
type problem struct {
	health.Problem
	Link string `json:"link,omitempty"`
}

// findProblems returns the problems of the cluster and of its groups, the critical ones first.
func findProblems(facts health.Facts, groups []groupRow) []problem {
	found := []problem{}
	for _, p := range health.Judge(facts) {
		where := ""
		switch {
		case strings.Contains(string(p.Kind), "salvage"):
			where = link("salvage")
		case p.Broker != nil:
			where = link("broker", "node", *p.Broker)
		case p.Kind == health.MirrorFailing:
			where = link("mirrors")
		case strings.HasPrefix(string(p.Kind), "partitions-"):
			where = link("topics", "sort", "status", "internal", true)
		}
		if p.Summary = upperFirst(p.Summary); p.Example != "" {
			p.Summary += ", including " + p.Example
		}
		found = append(found, problem{p, where})
	}
	found = append(found, groupProblems(groups)...)
	slices.SortStableFunc(found, func(a, b problem) int { return cmp.Compare(a.Severity, b.Severity) })
	return found
}

func upperFirst(text string) string { return strings.ToUpper(text[:1]) + text[1:] }

// problemNotice shows the problems that have the same remedy.
type problemNotice struct {
	health.Group
	Headings []problemHeading
}

type problemHeading struct{ Text, Link string }

func problemNotices(problems []problem) (notices []problemNotice) {
	plain := make([]health.Problem, len(problems))
	for i, p := range problems {
		plain[i] = p.Problem
	}
	for _, g := range health.Grouped(plain) {
		notice := problemNotice{Group: g}
		for _, line := range g.Lines {
			notice.Headings = append(notice.Headings, problemHeading{upperFirst(line.String()), problems[line.First].Link})
		}
		notices = append(notices, notice)
	}
	return notices
}

// groupProblems names one group for each verdict, and counts the others.
func groupProblems(groups []groupRow) (found []problem) {
	for _, rule := range lagverdict.Rules {
		var having []*groupRow
		for i := range groups {
			if g := &groups[i]; g.Status.Kind == rule.Kind && g.Status.IsProblem() {
				having = append(having, g)
			}
		}
		if len(having) == 0 {
			continue
		}
		g := having[0]
		p := problem{health.Problem{Kind: rule.Kind, Severity: rule.Severity, Summary: "Group " + printable(g.Group) + " " + g.Status.Summary, Remedy: g.Status.Remedy}, link("group", "group", g.Group)}
		if len(having) > 1 {
			p.Summary, p.Link = fmt.Sprintf("%s (and %s)", p.Summary, plural(len(having)-1, "other group")), link("groups")
		}
		found = append(found, p)
	}
	return found
}

// status is a short judgement with its severity.
type status struct {
	Text     string          `json:"text"`
	Severity health.Severity `json:"severity"`
}

var inSync = status{"in sync", good}

func partitionStatus(image *meta.Image, p *meta.Partition) status {
	if rule := health.DescribePartition(image, p).Worst(); rule != nil {
		return status{rule.Condition, rule.Severity}
	}
	return inSync
}

// rank orders the conditions of partitions, worst first.
func (s status) rank() int {
	if s == inSync {
		return len(health.Rules)
	}
	return slices.IndexFunc(health.Rules, func(r health.Rule) bool { return r.Condition == s.Text })
}
