// Package health turns facts about a cluster into problems. It is pure: `cluster status` gathers the facts through the
// Kafka protocol, the console through clusterview, and the metrics from their own broker.
//
// A new kind of problem is a row of Rules, the fact that the row reads, and a row in docs/operating/troubleshooting.md.
// Its summary names the cause that is known, its remedy has one command, and everything else belongs in its doc section.
//
// This package is implementation, and can change in any release.
package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"ringlog/internal/adminwire"
)

// Kind names a class of problems. It appears in JSON and in metric labels, and never changes.
type Kind string

// Severity says how urgent a problem is.
type Severity string

// The severities.
const (
	Critical Severity = "critical" // records are unavailable or at risk, or a node is down
	Warning  Severity = "warning"
	Note     Severity = "note" // needs no action; see Notes
)

// Problem is something that needs an operator.
type Problem struct {
	Kind     Kind     `json:"kind"`
	Severity Severity `json:"severity"`
	// Unhealthy makes `cluster status` fail.
	Unhealthy bool   `json:"unhealthy"`
	Summary   string `json:"summary"`
	// Remedy is one sentence with one command, in backquotes.
	Remedy string `json:"remedy"`
	// Doc is the section of the manual that explains the problem, as a path in the source tree.
	Doc string `json:"doc,omitempty"`
	// Fixes has the ways out, in the order of preference. Every problem that fails the status has some.
	Fixes []adminwire.Fix `json:"fixes,omitempty"`
	// Broker is set if the problem is that of one broker, and Example if it counts partitions of which one is visible.
	Broker  *int32 `json:"broker,omitempty"`
	Example string `json:"example,omitempty"`
}

// Advice is the remedy and the link in one line, for logs and errors.
func (p Problem) Advice() string { return p.Remedy + " See " + p.Doc }

// Rule finds one kind of problem. It has at least one of the functions, of which an empty text means no problem.
type Rule struct {
	Kind      Kind
	Severity  Severity
	Unhealthy bool
	// Gathered says that no single broker has the facts, so that its metrics lack the kind.
	Gathered bool
	// Condition is what a partition with this problem is called in lists.
	Condition string
	// summary follows the subject for a disk, and is a format for the count and the total for partitions.
	// remedy may have {topics}, or {topic} for the first of them. doc is a section of a page in docs.
	summary, remedy, doc string
	// remedyFor replaces remedy where the facts allow a better one, and otherwise returns "".
	remedyFor func(subject) string
	// fixes is for the problems that bring none of their own.
	fixes func(subject) []fix

	cluster   func(*Facts) (summaries []string)
	broker    func(*Facts, *Broker) (predicate string)
	findings  func(*Broker) []finding
	disk      func(Disk) bool
	partition func(Partition) bool
	// problems is for a kind whose remedy depends on the facts.
	problems func(*Facts) []Problem
}

// Judge returns the problems of a cluster, the critical ones first.
func Judge(f Facts) []Problem {
	problems := []Problem{}
	for i := range Rules {
		problems = append(problems, Rules[i].find(&f)...)
	}
	return problems
}

func (r *Rule) find(f *Facts) (found []Problem) {
	add := func(summary string, about subject) *Problem {
		p := Problem{Kind: r.Kind, Severity: r.Severity, Unhealthy: r.Unhealthy, Summary: summary, Remedy: r.remedy, Doc: "docs/" + r.doc}
		if len(about.topics) > 0 {
			p.Remedy = strings.NewReplacer("{topics}", adminwire.Operands(about.topics...), "{topic}", adminwire.Operands(about.topics[0])).Replace(r.remedy)
		}
		if about.Facts = f; r.fixes != nil {
			p.Fixes = r.fixes(about)
		}
		if r.remedyFor != nil {
			p.Remedy = cmp.Or(r.remedyFor(about), p.Remedy)
		}
		found = append(found, p)
		return &found[len(found)-1]
	}
	if r.problems != nil {
		for _, p := range r.problems(f) {
			p.Kind, p.Severity, p.Unhealthy, p.Doc = r.Kind, r.Severity, r.Unhealthy, "docs/"+r.doc
			found = append(found, p)
		}
	}
	if r.cluster != nil {
		for _, summary := range r.cluster(f) {
			if summary != "" {
				add(summary, subject{})
			}
		}
	}
	for _, b := range f.Brokers {
		if r.broker != nil && r.broker(f, &b) != "" {
			add(fmt.Sprintf("broker %d %s", b.ID, r.broker(f, &b)), subject{broker: &b}).Broker = &b.ID
		}
		if r.findings != nil {
			for _, x := range r.findings(&b) {
				p := add(fmt.Sprintf("broker %d %s", b.ID, x.predicate), subject{broker: &b})
				p.Broker, p.Remedy, p.Fixes = &b.ID, x.remedy, x.fixes
			}
		}
		for _, d := range b.Disks {
			if r.disk != nil && r.disk(d) {
				add(fmt.Sprintf("disk %s of broker %d %s", d.Path, b.ID, r.summary), subject{broker: &b}).Broker = &b.ID
			}
		}
	}
	example, topics, partitions := "", []string{}, []Partition{}
	for _, p := range f.Partitions {
		if r.partition == nil || !r.partition(p) {
			continue
		}
		if partitions = append(partitions, p); p.Topic != "" && len(topics) < topicsNamedMax && !slices.Contains(topics, p.Topic) {
			if topics = append(topics, p.Topic); example == "" && !strings.HasPrefix(p.Topic, "__") {
				example = fmt.Sprintf("%s-%d", p.Topic, p.ID)
			}
		}
	}
	if len(topics) == 0 {
		topics = []string{"TOPIC"}
	}
	if len(partitions) > 0 {
		add(fmt.Sprintf(r.summary, len(partitions), f.PartitionCount), subject{partitions: partitions, topics: topics}).Example = example
	}
	return found
}

// topicsNamedMax bounds the topics in a remedy.
const topicsNamedMax = 20

// Worst returns the first rule that applies to a partition, or nil if it is in sync.
func (p Partition) Worst() *Rule {
	if !p.Offline && !p.Disputed && p.InSync >= p.Replicas {
		return nil
	}
	for i := range Rules {
		if r := &Rules[i]; r.partition != nil && r.partition(p) {
			return r
		}
	}
	return nil
}
