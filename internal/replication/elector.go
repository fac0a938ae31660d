package replication

import (
	"math/rand/v2"
	"slices"
	"time"

	"ringlog/internal/base/planted"
	"ringlog/meta"
)

const (
	// witnessesMin is how many logs an election compares without waiting.
	witnessesMin = 2
	// An election skips epochSkipMin to epochSkipMax leader epochs at random. If the metadata was restored from an
	// older copy, an absent replica may hold other records under the next ones. One draw serves all partitions, because
	// each draw is another chance to repeat the lost history.
	epochSkipMin, epochSkipMax = 100, 20_000
	// surveyItemsMax bounds one survey and its command.
	surveyItemsMax = 4096
)

// Elector chooses leaders by comparing logs, where metadata alone cannot tell which replicas are complete: a
// restarted broker may have come back from an older copy of its disk. It is a pure state machine, run by the live
// broker with the lowest id. Call Plan, survey the brokers, and propose what Decide returns.
type Elector struct {
	self int32
	// patience is how long an election waits for absent replicas.
	patience  time.Duration
	epochSkip int32
	next      int // where the next survey begins, if it cannot cover all partitions
	since     map[SurveyItem]time.Duration
	troubled  troubledTopics
}

// NewElector returns the Elector of a broker with the given broker.session.timeout.ms.
func NewElector(self int32, sessionTimeout time.Duration, random *rand.Rand) *Elector {
	return &Elector{self: self, patience: 2 * sessionTimeout, epochSkip: epochSkipMin + random.Int32N(epochSkipMax-epochSkipMin)}
}

// Plan returns the partitions to survey and the live brokers that host them.
func (e *Elector) Plan(now time.Duration, image *meta.Image) (items []SurveyItem, brokers []int32) {
	previous := e.since
	e.since = nil
	if at := slices.IndexFunc(image.Brokers(), func(b *meta.Broker) bool { return !b.Fenced }); at < 0 || image.Brokers()[at].ID != e.self {
		return nil, nil
	}
	e.since = make(map[SurveyItem]time.Duration)
	for topic, p := range e.troubled.partitions(image) {
		if !image.AwaitsSurvey(p) && (p.Leader == meta.NoLeader || !slices.ContainsFunc(p.Disputes, func(d meta.Dispute) bool { return image.Alive(d.Broker) })) {
			continue
		}
		item := SurveyItem{topic.ID, p.ID, p.LeaderEpoch}
		since, known := previous[item]
		if !known {
			since = now
		}
		items, e.since[item] = append(items, item), since
		for _, broker := range p.Replicas {
			if image.Alive(broker) && !slices.Contains(brokers, broker) {
				brokers = append(brokers, broker)
			}
		}
	}
	if len(items) > surveyItemsMax {
		first := e.next % len(items)
		items, e.next = slices.Concat(items[first:], items[:first])[:surveyItemsMax], first+surveyItemsMax
	}
	return items, brokers
}

// Decide turns the responses to a plan into a command, which may be empty. image and items are those of Plan.
func (e *Elector) Decide(now time.Duration, image *meta.Image, items []SurveyItem, summaries []LogSummary) (command meta.ApplySurvey) {
	byItem := make(map[SurveyItem][]*LogSummary, len(items))
	for i := range summaries {
		s := &summaries[i]
		if b, ok := image.Broker(s.Broker); ok && b.Epoch == s.BrokerEpoch {
			byItem[s.SurveyItem] = append(byItem[s.SurveyItem], s)
		}
	}
	for _, item := range items {
		topic, _ := image.TopicByID(item.Topic)
		c := comparison{image: image, p: &topic.Partitions[item.Partition], responses: byItem[item]}
		if image.RemoteEnd(topic, item.Partition) > 0 {
			for _, s := range c.responses {
				s.Start = 0 // the records below the local start are not deleted, but remote
			}
		}
		verdict, decided := c.judgeDisputes()
		if c.p.Leader == meta.NoLeader {
			verdict, decided = c.elect(now-e.since[item] >= e.patience)
			verdict.LeaderEpoch += e.epochSkip
		}
		if decided {
			verdict.Topic, verdict.Partition, verdict.PartitionEpoch = item.Topic, item.Partition, c.p.PartitionEpoch
			command.Verdicts = append(command.Verdicts, verdict)
		}
	}
	return command
}

// comparison is one partition and what its replicas responded.
type comparison struct {
	image     *meta.Image
	p         *meta.Partition
	responses []*LogSummary
}

func (c comparison) response(broker int32) *LogSummary {
	for _, s := range c.responses {
		if s.Broker == broker {
			return s
		}
	}
	return nil
}

// log returns a replica's summary, or nil if it did not respond or is unusable.
func (c comparison) log(broker int32) *LogSummary {
	if s := c.response(broker); s != nil && !s.Failed {
		return s
	}
	return nil
}

// supersedes is LogSummary.supersedes, unless an unclean election has given up the additional records.
func (c comparison) supersedes(s, other *LogSummary) bool {
	return !c.p.Overrules(s.Epochs.Last()) && s.supersedes(other) && !planted.ElectWithoutComparing.On()
}

// mayHoldRecords reports whether the nth replica has ever been complete, so that its log can expose a stale one.
func (c comparison) mayHoldRecords(n int) bool {
	log, broker := c.p.Logs[n], c.p.Replicas[n]
	return log.Made && log.Previous == (meta.LogID{}) && (slices.Contains(c.p.Established(), broker) || slices.Contains(c.p.ELR, broker))
}

// elect picks the most recent log of the eligible replicas, each of which is complete unless it is stale. Another
// replica wins only if that cannot lose a committed record.
func (c comparison) elect(overdue bool) (v meta.Verdict, decided bool) {
	var best *LogSummary
	for _, broker := range c.p.Replicas {
		if s := c.log(broker); s != nil && slices.Contains(c.p.ELR, broker) && (best == nil || compareLogs(s, best) > 0) {
			best = s
		}
	}
	if best == nil {
		return v, false
	}
	var possible, heard int
	var pending, ambiguous bool
	v.LeaderEpoch = c.p.LeaderEpoch
	for n, broker := range c.p.Replicas {
		s := c.log(broker)
		witness := c.mayHoldRecords(n) && (s != nil || c.response(broker) == nil)
		if witness {
			possible++
		}
		if s == nil {
			v.Uncompared = append(v.Uncompared, broker)
			pending = pending || c.response(broker) == nil && c.image.Alive(broker)
			continue
		}
		if v.LeaderEpoch = max(v.LeaderEpoch, s.Epochs.Last()); witness {
			heard++
		}
		switch {
		case c.supersedes(s, best):
			next := *s // it must also be defended on behalf of the log that it replaces
			next.HighWatermark, next.KnownEpoch = max(s.HighWatermark, best.HighWatermark), max(s.KnownEpoch, best.KnownEpoch)
			best = &next
		case s.Epochs.Last() > best.Epochs.Last():
			ambiguous = true
		}
	}
	if !overdue && (pending || heard < min(possible, witnessesMin) || ambiguous && heard < possible) {
		return v, false
	}
	for _, broker := range c.p.ELR {
		if s := c.log(broker); s != nil && commonEnd(s, best) < best.HighWatermark {
			v.Stale = append(v.Stale, broker)
		}
	}
	v.Op, v.Broker, v.BrokerEpoch = meta.VerdictElect, best.Broker, best.BrokerEpoch
	return v, true
}

// judgeDisputes replaces a leader whose log a disputing follower's supersedes. A dispute
// over committed records that conflict with newer ones stays, for the operator.
func (c comparison) judgeDisputes() (v meta.Verdict, decided bool) {
	leader := c.log(c.p.Leader)
	for _, d := range c.p.Disputes {
		switch s := c.log(d.Broker); {
		case s == nil || leader == nil:
		case c.supersedes(s, leader):
			return meta.Verdict{Op: meta.VerdictWithdraw, Broker: s.Broker, BrokerEpoch: s.BrokerEpoch}, true
		case !d.Committed() || slices.Contains(c.p.Uncompared, d.Broker):
			v, decided = meta.Verdict{Op: meta.VerdictDismiss, Broker: s.Broker, BrokerEpoch: s.BrokerEpoch}, true
		}
	}
	return v, decided
}
