package replication

import (
	"math/rand/v2"
	"slices"
	"time"

	"ringlog/meta"
)

const (
	// witnessesMin is how many logs an election needs before it is overdue.
	witnessesMin = 2
	// An election skips epochSkipMin to epochSkipMax leader epochs at random. If the metadata was restored from an
	// older copy, clients and absent replicas may know the next ones. One draw serves all partitions, because
	// each draw is another chance to repeat the lost history.
	epochSkipMin, epochSkipMax = 100, 20_000
	// surveyItemsMax bounds one survey and its command.
	surveyItemsMax = 4096
)

// Elector chooses leaders by comparing logs, where metadata alone cannot tell which replicas are complete: a
// restarted broker may have come back from an older copy of its disk. It is a pure state machine, run by the live
// broker with the lowest id that is not cut off. Call Plan, survey the brokers, and propose what Decide returns.
type Elector struct {
	self int32
	// session is broker.session.timeout.ms, which sets how long an election waits for absent replicas.
	session   time.Duration
	epochSkip int32
	next      int // where the next survey begins, if it cannot cover all partitions
	waits     map[SurveyItem]electionWait
	blocked   []SurveyItem
	troubled  troubledTopics
}

// electionWait begins again when a failed witness stops or recovers, so that it has the usual time to return.
type electionWait struct {
	since           time.Duration
	failedWitnesses int
}

// NewElector returns the Elector of a broker with the given broker.session.timeout.ms.
func NewElector(self int32, sessionTimeout time.Duration, random *rand.Rand) *Elector {
	return &Elector{self: self, session: sessionTimeout, epochSkip: epochSkipMin + random.Int32N(epochSkipMax-epochSkipMin)}
}

// Plan returns the partitions to survey and the live brokers that host them.
func (e *Elector) Plan(now time.Duration, image *meta.Image) (items []SurveyItem, brokers []int32) {
	previous := e.waits
	e.waits, e.blocked = nil, nil
	if electingBroker(image) != e.self {
		return nil, nil
	}
	e.waits = make(map[SurveyItem]electionWait)
	for topic, p := range e.troubled.partitions(image) {
		if !image.AwaitsSurvey(p) && !awaitsJudgement(image, p) {
			continue
		}
		item := SurveyItem{topic.ID, p.ID, p.LeaderEpoch}
		wait := electionWait{now, len(comparison{image: image, p: p}.failedWitnesses())}
		if before, known := previous[item]; known && before.failedWitnesses <= wait.failedWitnesses {
			wait.since = before.since
		}
		items, e.waits[item] = append(items, item), wait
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

// electingBroker returns the first live broker, or -1. It passes over those that are cut off, unless all are.
func electingBroker(image *meta.Image) int32 {
	first := int32(-1)
	for _, b := range image.Brokers() {
		switch {
		case b.Fenced:
		case !image.CutOff(b.ID):
			return b.ID
		case first < 0:
			first = b.ID
		}
	}
	return first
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
		waited := e.waited(now - e.waits[item].since)
		verdict, decided := c.decide(waited)
		if !decided && waited == overdue && c.p.Leader == meta.NoLeader {
			if best, _ := c.best(); c.blocked(best) {
				e.blocked = append(e.blocked, item)
			}
		}
		if verdict.Op == meta.VerdictElect {
			verdict.LeaderEpoch += e.epochSkip
			for i := range verdict.Reviews {
				if r := &verdict.Reviews[i]; r.Since == sinceElection {
					r.Since = verdict.LeaderEpoch
				}
			}
		}
		if decided {
			verdict.Topic, verdict.Partition, verdict.PartitionEpoch = item.Topic, item.Partition, c.p.PartitionEpoch
			command.Verdicts = append(command.Verdicts, verdict)
		}
	}
	return command
}

// Blocked returns the overdue elections of the last plan that Decide has left open because of a failed log. Unless that
// log returns or responds, only an unclean election gives them a leader.
func (e *Elector) Blocked() []SurveyItem { return e.blocked }

// awaitsJudgement reports whether a running replica waits for a comparison with the partition's leader.
func awaitsJudgement(image *meta.Image, p *meta.Partition) bool {
	return p.Leader != meta.NoLeader && (slices.ContainsFunc(p.Disputes, func(d meta.Dispute) bool { return image.Alive(d.Broker) }) ||
		slices.ContainsFunc(p.Reviews, func(r meta.Review) bool { return image.Alive(r.Broker) }))
}

// patience is how long a comparison has waited for absent replicas.
type patience uint8

const (
	// waitForAll lets brokers that restart together all take part. A late one may have to set records aside.
	waitForAll patience = iota
	// waitForWitness still waits for live replicas, and for a second log.
	waitForWitness
	overdue
)

func (e *Elector) waited(d time.Duration) patience {
	switch {
	case d < e.session/3:
		return waitForAll
	case d < 2*e.session:
		return waitForWitness
	}
	return overdue
}
