package console

import (
	"cmp"
	"fmt"
	"slices"

	"ringlog/internal/admin/clusterview"
	"ringlog/internal/base/features"
	"ringlog/meta"
)

// Severities, which are also the style classes of badges.
const (
	critical = "critical"
	warning  = "warning"
	good     = "good"
	neutral  = "neutral"
)

// diskWarningShare is how full a disk may be without a warning.
const diskWarningShare = 0.85

// problem is something that needs an operator. Remedy marks commands with backquotes.
type problem struct {
	Severity string `json:"severity"`
	Summary  string `json:"summary"`
	Remedy   string `json:"remedy"`
	Link     string `json:"link,omitempty"`
}

// findProblems returns the critical problems first. It names only topics that are visible.
func findProblems(o *overview, image *meta.Image, missing []clusterview.Missing, visible func(topic string) bool, groups []groupRow, others ...problem) []problem {
	found := []problem{}
	if o.Controller < 0 {
		found = append(found, problem{critical, "The metadata quorum has no leader, so topics and leaders cannot change",
			fmt.Sprintf("Bring a majority of the %d voters back. If their disks are lost, see `ringlog cluster recover --help`.", o.Voters), ""})
	}
	for _, m := range missing {
		if m.Reason == clusterview.OlderRelease {
			found = append(found, problem{warning, fmt.Sprintf("Broker %d runs an older release", m.Node), "Finish the rolling upgrade. Until then its figures are left out.", ""})
			continue
		}
		found = append(found, problem{critical, fmt.Sprintf("Broker %d is %s", m.Node, m.Reason),
			fmt.Sprintf("Check its process, log and network, and start it again. If it is gone for good, run `ringlog cluster decommission %d`.", m.Node), ""})
	}
	for _, c := range o.Controllers {
		if c.State != features.ControllerUp {
			found = append(found, problem{critical, fmt.Sprintf("Controller %d is %s", c.ID, c.State),
				"Check its process, log and network, and start it again. If its disk is lost, start it with an empty data directory.", ""})
		}
	}
	for _, b := range o.Brokers {
		if b.Report != nil {
			found = append(found, brokerProblems(b)...)
		}
	}
	found = slices.Concat(found, partitionProblems(image, visible), groupProblems(groups), others)
	slices.SortStableFunc(found, func(a, b problem) int { return cmp.Compare(a.Severity, b.Severity) })
	return append([]problem{}, found...)
}

func brokerProblems(b brokerRow) (found []problem) {
	report := b.Report
	if report.Health != "serving" {
		severity := critical
		if report.Healthy {
			severity = warning
		}
		found = append(found, problem{severity, fmt.Sprintf("Broker %d: %s", b.Node, report.Health), "Read its log, and run `ringlog doctor` on its host.", ""})
	}
	return append(found, diskProblems(b)...)
}

// The conditions of a partition, worst first.
const (
	offline         = "offline"
	belowMinISR     = "below min.insync.replicas"
	underReplicated = "under-replicated"
	inSync          = "in sync"
)

var conditions = []string{offline, belowMinISR, underReplicated, inSync}

// status is a short judgement with its severity.
type status struct {
	Text     string `json:"text"`
	Severity string `json:"severity"`
}

func partitionStatus(image *meta.Image, p *meta.Partition) status {
	switch {
	case image.Leaderless(p):
		return status{offline, critical}
	case len(p.ISR) < min(int(p.MinISR), len(p.Established())):
		return status{belowMinISR, critical}
	case len(p.ISR) < len(p.Established()):
		return status{underReplicated, warning}
	}
	return status{inSync, good}
}

var partitionRemedies = map[string]string{
	offline:         "They accept no reads or writes. Start a broker that holds them, or repair its disk. As a last resort `ringlog cluster elect --unclean` elects another replica, and may lose records.",
	belowMinISR:     "They reject producers with acks=all. Start the missing brokers; `ringlog cluster status` shows which replicas are out of sync.",
	underReplicated: "They have fewer copies than configured. Replicas catch up once their broker runs; if they stay behind, see `ringlog cluster status`.",
}

func partitionProblems(image *meta.Image, visible func(string) bool) (found []problem) {
	counts, examples := map[status]int{}, map[status]string{}
	for topic, p := range image.Partitions() {
		if s := partitionStatus(image, p); s.Text != inSync {
			if counts[s]++; examples[s] == "" && !topic.Internal && visible(topic.Name) {
				examples[s] = fmt.Sprintf(", including %s-%d", topic.Name, p.ID)
			}
		}
	}
	for _, s := range []status{{offline, critical}, {belowMinISR, critical}, {underReplicated, warning}} {
		if counts[s] > 0 {
			found = append(found, problem{s.Severity, fmt.Sprintf("%s %s%s", plural(counts[s], "partition"), s.Text, examples[s]),
				partitionRemedies[s.Text], link("topics", "sort", "status", "internal", true)})
		}
	}
	return found
}

// groupProblems names one group for each kind of trouble, and counts the others.
func groupProblems(groups []groupRow) (found []problem) {
	for _, kind := range groupTroubles {
		var first *groupRow
		count := 0
		for i := range groups {
			if g := &groups[i]; g.Status == kind.status {
				first, count = cmp.Or(first, g), count+1
			}
		}
		if first == nil {
			continue
		}
		p := problem{kind.Severity, fmt.Sprintf("Group %s %s", printable(first.Group), kind.summary(first)), kind.remedy, link("group", "group", first.Group)}
		if count > 1 {
			p.Summary, p.Link = fmt.Sprintf("%s (and %s)", p.Summary, plural(count-1, "other group")), link("groups")
		}
		found = append(found, p)
	}
	return found
}
