// Package lagverdict says what the measurements of package lag mean for an operator. It is pure, and serves `ringlog lag`,
// `group describe`, the console, /v1/lag and the metrics.
//
// No broker knows a consumer's auto.offset.reset, so the records of a partition without a commit may be backlog or may
// have been skipped. They are never counted as lag, and never taken as consumed: while there are any, the drain time is
// unknown and the verdict is not "consuming". They are a problem only with evidence that the group is behind.
//
// This package is implementation, and can change in any release.
package lagverdict

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"ringlog/admin/health"
	"ringlog/group/lag"
)

// The severities of verdicts that are no problem.
const (
	Good    health.Severity = "good"
	Neutral health.Severity = "neutral"
)

// behindSeconds keeps a brief burst from counting as a problem.
const behindSeconds = 60

// Verdict is the condition of a group.
type Verdict struct {
	Kind     health.Kind     `json:"kind" about:"stable name of the verdict; see docs/operating/troubleshooting.md"`
	Text     string          `json:"text" about:"the verdict in a few words"`
	Severity health.Severity `json:"severity" about:"critical, warning, good or neutral"`
	Summary  string          `json:"summary,omitempty" about:"the problem in words, as a phrase that follows the group's name"`
	Remedy   string          `json:"remedy,omitempty" about:"what to do"`
}

// IsProblem reports whether the group needs an operator.
func (v Verdict) IsProblem() bool {
	return v.Severity == health.Critical || v.Severity == health.Warning
}

// Report is a group's lag, summed over topics. What is not known is null.
type Report struct {
	Group   string   `json:"group"`
	Status  Verdict  `json:"status"`
	Members int      `json:"members"`
	Topics  []string `json:"topics"`
	Lag     *int64   `json:"lag"`
	// Uncommitted counts the records in partitions without a commit, which Lag lacks.
	Uncommitted int64    `json:"uncommitted"`
	Seconds     *float64 `json:"lag_seconds"`
	Change      *float64 `json:"change_per_second"`
	Drain       *float64 `json:"drain_seconds"`
	// NeverDrains, Measuring, Uncommitted and Unobserved say why Drain is null.
	NeverDrains bool       `json:"never_drains"`
	Measuring   bool       `json:"measuring"`
	Share       *float64   `json:"retention_consumed"`
	LossAt      *time.Time `json:"loss_at"`
	Lost        int64      `json:"lost_last_hour"`
	Storm       bool       `json:"storm"`
	// Unobserved counts the partitions that the figures lack.
	Unobserved int `json:"unobserved_partitions"`
	// CommitAge is the time since the last commit of a group without members.
	CommitAge *float64 `json:"commit_age_seconds,omitempty"`
	// Waiting counts the partitions in which the group has reached an open transaction.
	Waiting int `json:"open_transaction_partitions,omitempty"`
	// PastEnd counts the partitions in which the committed offset is past the end of the log. They add nothing to Lag.
	PastEnd int `json:"past_end_partitions,omitempty"`

	waitingSeconds *float64
	notCommitting  int
	notReady       bool
}

// Rule gives one verdict. A rule without a summary has nothing to explain.
type Rule struct {
	Kind     health.Kind
	Severity health.Severity
	applies  func(*Report) bool
	summary  func(*Report) string
	remedy   string
}

const (
	retentionRemedy   = "Add consumers, or raise the topic's retention to gain time."
	transactionRemedy = "Consumers with `isolation.level=read_committed` cannot pass an open transaction. `ringlog txn list` names it: let its producer end it, or abort it. If it is not listed, see `ringlog txn hanging`."
)

// Rules has every verdict, worst first. The first that applies is the group's.
var Rules = []Rule{
	{"lost-records", health.Critical, func(g *Report) bool { return g.Lost > 0 },
		func(g *Report) string { return fmt.Sprintf("lost %d unread record(s) to retention", g.Lost) },
		"Replay them from their source if they matter. " + retentionRemedy},
	{"loss-imminent", health.Critical, func(g *Report) bool { return lag.LevelOf(g.Share) == lag.LevelCritical }, retentionSummary, retentionRemedy},
	{"past-the-end", health.Warning, func(g *Report) bool { return g.PastEnd > 0 },
		func(g *Report) string {
			return fmt.Sprintf("has committed an offset past the end of the log in %d partition(s), and may skip new records", g.PastEnd)
		},
		"Stop its members, and move it back into the log with `ringlog group reset`."},
	{"streams-not-ready", health.Warning, func(g *Report) bool { return g.notReady },
		func(*Report) string {
			return "runs no tasks because topics are missing or have the wrong partition counts"
		},
		"The application's log names the topics."},
	{"rebalance-storm", health.Warning, func(g *Report) bool { return g.Storm },
		func(*Report) string { return "keeps rebalancing because members exceed their poll interval" },
		"Lower `max.poll.records` or raise `max.poll.interval.ms`."},
	{"near-retention", health.Warning, func(g *Report) bool { return lag.LevelOf(g.Share) == lag.LevelWarning }, retentionSummary, retentionRemedy},
	{"not-committing", health.Warning, func(g *Report) bool {
		return g.notCommitting > 0 || g.Uncommitted > 0 && g.behind() && !g.waitsForTransaction() && (g.NeverDrains || g.Measuring || g.Change != nil && *g.Change < 0)
	},
		func(g *Report) string { return "is behind, and " + uncommittedSummary(g) },
		"Its members have not reached those partitions, or do not commit. Add consumers, up to one per partition, or look for a stuck member. If it keeps its offsets elsewhere, its lag is unknown here."},
	{"blocked-by-transaction", health.Warning, func(g *Report) bool {
		return g.waitsForTransaction() && g.NeverDrains && (g.behind() || g.Members > 0 && g.waitingSeconds == nil)
	}, transactionSummary, transactionRemedy},
	{"falling-behind", health.Warning, func(g *Report) bool { return g.NeverDrains && g.behind() },
		func(g *Report) string {
			return fmt.Sprintf("is %s behind and not catching up", time.Duration(*g.Seconds)*time.Second)
		},
		"Add consumers, up to one per partition. If only some partitions lag, look for a stuck member or a hot key."},
	{"lag-incomplete", health.Warning, func(g *Report) bool { return g.Unobserved > 0 },
		func(g *Report) string { return fmt.Sprintf("has an unknown lag in %d partition(s)", g.Unobserved) },
		"A partition is offline, its leader did not respond, or the lag monitor is at its limit. `ringlog lag` lists every partition."},
	{"no-members", Neutral, func(g *Report) bool { return g.Members == 0 }, nil, ""},
	{"waiting-for-transaction", Neutral, (*Report).waitsForTransaction, transactionSummary, transactionRemedy},
	{"no-commit", Neutral, func(g *Report) bool { return g.Uncommitted > 0 }, uncommittedSummary,
		"With `auto.offset.reset=earliest` its members have yet to read or commit them. With `latest` they skip the older ones."},
	{"measuring", Neutral, func(g *Report) bool { return g.Measuring && (g.behind() || g.Seconds == nil) },
		func(*Report) string { return "has a lag whose trend is not known yet" }, "`ringlog lag --interval 40s` measures it."},
	{"consuming", Good, func(*Report) bool { return true }, nil, ""},
}

func retentionSummary(g *Report) string {
	return fmt.Sprintf("has used %.0f%% of its topic's retention", 100**g.Share)
}

func uncommittedSummary(g *Report) string {
	return fmt.Sprintf("has no commit for up to %d record(s)", g.Uncommitted)
}

func transactionSummary(g *Report) string {
	return fmt.Sprintf("waits behind an open transaction in %d partition(s)", g.Waiting)
}

// waitsForTransaction reports whether open transactions explain the lag: no other partition is further behind.
func (g *Report) waitsForTransaction() bool {
	if g.Waiting == 0 {
		return false
	}
	return g.Seconds == nil || *g.Seconds < behindSeconds || g.waitingSeconds != nil && *g.waitingSeconds >= *g.Seconds
}

// behind reports whether members have left a record after a commit unread for more than a burst explains.
func (g *Report) behind() bool {
	return g.Members > 0 && g.Seconds != nil && *g.Seconds >= behindSeconds
}

// Judge sums the topics of a group for which include is true, or all if it is nil, and gives the verdict.
func Judge(standing *lag.GroupStanding, include func(topic string) bool) Report {
	topics, total := []string{}, lag.TopicStanding{}
	for i := range standing.Topics {
		if t := &standing.Topics[i]; include == nil || include(t.Topic) {
			topics = append(topics, t.Topic)
			total.Merge(t)
		}
	}
	g := Report{Group: standing.Group, Members: standing.Members, Storm: standing.Storm, notReady: standing.NotReady, Topics: topics,
		Lag: total.Lag, Uncommitted: total.Uncommitted, Seconds: total.Seconds, Change: total.Change,
		Drain: total.Drain, NeverDrains: total.NeverDrains, Measuring: total.Measuring,
		Share: total.Share, LossAt: total.LossAt, Lost: total.Lost, Unobserved: total.Unobserved, notCommitting: total.NotCommitting,
		PastEnd: total.PastEnd, Waiting: total.Waiting, waitingSeconds: total.WaitingSeconds}
	if g.Members == 0 {
		g.CommitAge = total.CommitAge
	}
	for i := 0; g.Status.Kind == ""; i++ {
		if r := &Rules[i]; r.applies(&g) {
			g.Status = Verdict{r.Kind, strings.ReplaceAll(string(r.Kind), "-", " "), r.Severity, "", r.remedy}
			if r.summary != nil {
				g.Status.Summary = r.summary(&g)
			}
		}
	}
	if rest, found := strings.CutSuffix(g.Status.Remedy, retentionRemedy); found && g.waitsForTransaction() {
		g.Status.Remedy = rest + transactionRemedy // more consumers would wait too
	}
	return g
}

// NotSampled is the verdict on a group that the lag monitor has no figures for.
var NotSampled = Verdict{Kind: "not-sampled", Text: "not sampled", Severity: Neutral}

// JudgePartitions is Judge for a client's own measurements of one group. It takes what those lack from a broker's
// sample, which may be nil.
func JudgePartitions(partitions []lag.Standing, sampled *lag.GroupStanding) Report {
	known := Judge(cmp.Or(sampled, &lag.GroupStanding{}), nil)
	total, members, ageless := lag.TopicStanding{}, 0, false // one sum for all topics
	for i := range partitions {
		p := &partitions[i]
		switch total.Add(p); {
		case p.Error != "":
			total.Unobserved++
		case !p.NoMembers:
			members = 1 // at least
		}
		total.Lost, ageless = total.Lost+Lost(p), ageless || p.Records() > 0 && p.Seconds == nil
	}
	if ageless {
		if known.Seconds == nil && total.Seconds != nil && *total.Seconds < behindSeconds {
			total.Seconds = nil // the other partitions may be far older
		}
		total.Merge(&lag.TopicStanding{Seconds: known.Seconds, Share: known.Share})
	}
	total.Lost = max(total.Lost, known.Lost)
	return Judge(&lag.GroupStanding{Members: members, Storm: known.Storm, NotReady: known.notReady, Topics: []lag.TopicStanding{total}}, nil)
}

// Lost counts the records that retention has deleted after the committed offset.
func Lost(p *lag.Standing) int64 {
	if p.LostFrom == nil {
		return 0
	}
	return *p.LostUntil - *p.LostFrom
}

// Partition says in words how a group stands in one partition.
func Partition(p *lag.Standing) string {
	if p.Error != "" {
		return p.Error
	}
	var words []string
	switch {
	case p.Committed == nil && p.Uncommitted() == 0:
		return "no commit, nothing to read"
	case p.Committed == nil && p.OpenTransaction != nil:
		return "no commit, " + openTransaction(p)
	case p.Committed == nil && p.Stuck:
		return fmt.Sprintf("no commit while records arrive: up to %d unread", p.Uncommitted())
	case p.Committed == nil:
		return fmt.Sprintf("no commit: auto.offset.reset=earliest reads %d, latest none", p.Uncommitted())
	case p.LostFrom != nil:
		words = append(words, fmt.Sprintf("lost %d: offsets %d to %d", Lost(p), *p.LostFrom, *p.LostUntil-1))
	case lag.ParseLevel(p.Level) > lag.LevelNone:
		words = append(words, p.Level)
	}
	switch {
	case p.OpenTransaction != nil:
		words = append(words, openTransaction(p))
	case p.Stuck:
		words = append(words, "stuck")
	case p.Measuring:
		words = append(words, "cannot tell yet")
	case p.NeverDrains && !p.NoMembers:
		words = append(words, "not catching up")
	}
	if p.Ahead {
		words = append(words, "ahead of the log")
	}
	switch {
	case p.NoMembers && p.CommitAge != nil:
		words = append(words, "no members", LastCommit(*p.CommitAge))
	case p.NoMembers:
		words = append(words, "no members")
	case p.FromDisk != nil && *p.FromDisk:
		words = append(words, "reads from disk")
	}
	return cmp.Or(strings.Join(words, ", "), "ok")
}

func openTransaction(p *lag.Standing) string {
	return fmt.Sprintf("open transaction at offset %d", *p.OpenTransaction)
}

// LastCommit describes the age of a commit.
func LastCommit(seconds float64) string {
	return fmt.Sprintf("last commit %s ago", time.Duration(seconds)*time.Second)
}
