package lag

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

const (
	// recoveryShare is the part of a threshold below which a group counts as recovered, so that one that swings
	// around it is not told of again and again.
	recoveryShare = 0.8
	// rateWindow is the least time between the observations that speeds are taken from: consumers commit every few
	// seconds, and from one look to the next they seem to stand still or to leap.
	rateWindow = 30 * time.Second
	// lossPause is how often a group that has fallen off the log is told of again, while retention goes on
	// deleting what it has not read.
	lossPause = time.Hour
)

// GroupLook is what was seen of a group, whole and in order.
type GroupLook struct {
	Group    string
	Topics   []TopicLook // by name
	Activity Activity
	// UsedAt is when a group without members last had one, or committed. The events of such a group are limited to a few,
	// until it commits again; see [Monitor.Summarize]. It is zero for other groups.
	UsedAt time.Time
}

// TopicLook is what was seen of it in one topic.
type TopicLook struct {
	Topic      string
	ID         [16]byte        // tells a topic from one of its name that was deleted
	Partitions []PartitionLook // by number
	// Unobserved counts the partitions that are left out because they are offline or their leader did not respond.
	Unobserved int
	// Version is optional. It must have been determined before the observations.
	Version Version
	// Unchanged repeats the last observations at the time of the step, in place of Partitions. See [Monitor.Unchanged].
	Unchanged bool
}

// PartitionLook is one partition of it.
type PartitionLook struct {
	Partition int32
	Observation
	// LossToldUntil is the offset below which losses were told of before, 0 when none was: what a caller remembers of
	// [EventLost] across restarts.
	LossToldUntil int64
	// OutOfRangeFetches are those of consumers in the partition, of whatever group.
	OutOfRangeFetches []OutOfRangeFetch `json:"Falls"`
	// LogEnd includes uncommitted records. It is 0 from a leader of release 0.8.0.
	LogEnd int64
}

// EventKind says what operators should know.
type EventKind int

// The kinds of events.
const (
	// EventWarning: a group has used up half of retention in a topic.
	EventWarning EventKind = iota + 1
	// EventCritical: it has used up four fifths.
	EventCritical
	// EventRecovered: it is far from the end of retention again.
	EventRecovered
	// EventLost: the offsets [LostFrom, LostUntil) of a partition were deleted before the group had committed them.
	EventLost
	// EventSkipped: a group went on behind the offsets [LostFrom, LostUntil) of a partition, which it had not committed, because its
	// position had been deleted.
	EventSkipped
	// EventStuck: the group has members, and has not moved from the record that is next for longer than they may be busy.
	EventStuck
	// EventMoving: no partition of the topic is stuck any more.
	EventMoving
	// EventStorm: the group rebalances again and again because members are too busy to come back in time. It is about no topic.
	EventStorm
	// EventCalm: no member was too busy for an hour.
	EventCalm
)

// Event is something that operators should know of a group in a topic.
type Event struct {
	Kind EventKind
	// Place names the worst partition, where it is not about one alone.
	Place
	// Partitions is how many partitions of the topic are as far as that.
	Partitions int
	// Committed is where the group stands in the partition.
	Committed           int64
	LostFrom, LostUntil int64
	Report              Report
	Activity            Activity
}

// Monitor watches groups. It is told what was seen of them and returns what operators should know, each thing once. It
// decides from what it is given alone; its owner looks, logs and remembers.
type Monitor struct {
	groups []*watchedGroup // by id
	// See lines.go.
	lines, idleLines lineLimit
	summarizedAt     time.Time
}

// watchedGroup is what is remembered of a group.
type watchedGroup struct {
	id       string
	topics   []*watchedTopic // by name
	seen     bool            // since the last Forget
	activity watchedActivity
	usedAt   time.Time
	// withheld says that the group is idle, and that an event found no room in the last step.
	idle, withheld bool
}

type watchedTopic struct {
	topic      string
	id         [16]byte
	partitions []watchedPartition // by number
	told       Level              // of the last event
	lost       int64              // records lost, until none was for an hour
	lostAt     time.Time
	stuckTold  bool
	unobserved int
	version    Version // zero if the observations cannot be repeated
	inMemory   bool    // an eviction can change them
}

// watchedPartition is what is remembered of a partition.
type watchedPartition struct {
	History
	partition     int32
	lossToldUntil int64
	lossToldAt    time.Time
	// lossCountedUntil is the offset below which losses are in watchedTopic.lost. It is ahead of lossToldUntil while an event is due.
	lossCountedUntil int64
	lossCountedAt    time.Time
	// stillSince is since when members have had the same record before them; zero is not at all.
	stillSince time.Time
	stuckTold  bool
	missed     missed // not told yet
}

// NewMonitor returns a monitor that has seen nothing.
func NewMonitor() *Monitor { return &Monitor{} }

// Step takes a look at one group. What came in the look before and is not there any more is forgotten.
func (m *Monitor) Step(now time.Time, look *GroupLook) (events []Event) {
	g := m.group(look.Group)
	committed := !g.usedAt.IsZero() && look.UsedAt.After(g.usedAt)
	g.seen, g.usedAt = true, look.UsedAt
	g.idle, g.withheld = !look.UsedAt.IsZero() && !committed, false
	g.activity.take(now, look.Activity)
	events = m.judgeActivity(events, now, g)
	g.align(look.Topics)
	for i, t := range g.topics {
		if seen := &look.Topics[i]; seen.Unchanged {
			t.repeat(now, look.Activity.Members > 0)
		} else {
			t.unobserved = seen.Unobserved
			t.take(seen.Partitions, look.Activity.Members > 0)
			t.noteVersion(seen)
		}
		events = m.judgeStuck(m.judge(events, now, g, t), now, g, t)
	}
	return events
}

// Forget drops the groups that were not seen since it was called last.
func (m *Monitor) Forget() {
	m.groups = slices.DeleteFunc(m.groups, func(g *watchedGroup) bool { return !g.seen })
	for _, g := range m.groups {
		g.seen = false
	}
}

func (m *Monitor) group(id string) *watchedGroup {
	at, found := slices.BinarySearchFunc(m.groups, id, func(g *watchedGroup, id string) int { return strings.Compare(g.id, id) })
	if !found {
		m.groups = slices.Insert(m.groups, at, &watchedGroup{id: id})
	}
	return m.groups[at]
}

// align makes the topics those that were seen, and keeps what is remembered of them: of the offsets of a topic that was deleted nothing
// holds for the one that has its name now.
func (g *watchedGroup) align(seen []TopicLook) {
	if slices.EqualFunc(g.topics, seen, func(t *watchedTopic, seen TopicLook) bool { return t.topic == seen.Topic && t.id == seen.ID }) {
		return
	}
	before := g.topics
	g.topics = make([]*watchedTopic, len(seen))
	for i := range seen {
		at, found := slices.BinarySearchFunc(before, seen[i].Topic, func(t *watchedTopic, name string) int { return strings.Compare(t.topic, name) })
		if found && before[at].id == seen[i].ID {
			g.topics[i] = before[at]
		} else {
			g.topics[i] = &watchedTopic{topic: seen[i].Topic, id: seen[i].ID}
		}
	}
}

// take notes what was seen of the partitions, and forgets those that were not.
func (t *watchedTopic) take(seen []PartitionLook, hasMembers bool) {
	t.align(seen)
	for i := range seen {
		t.partitions[i].take(&seen[i], hasMembers)
	}
}

func (t *watchedTopic) align(seen []PartitionLook) {
	if slices.EqualFunc(t.partitions, seen, func(p watchedPartition, seen PartitionLook) bool { return p.partition == seen.Partition }) {
		return
	}
	before := t.partitions
	t.partitions = make([]watchedPartition, len(seen))
	for i := range seen {
		at, found := slices.BinarySearchFunc(before, seen[i].Partition, func(p watchedPartition, number int32) int { return cmp.Compare(p.partition, number) })
		if found {
			t.partitions[i] = before[at]
		} else {
			t.partitions[i].partition = seen[i].Partition
		}
	}
}

func (p *watchedPartition) take(seen *PartitionLook, hasMembers bool) {
	now := seen.Observation
	now.NoMembers = !hasMembers
	if from, until := p.lost(); from < p.lossCountedUntil && now.Committed >= until && from < until {
		p.missed = missed{from: from, start: until, until: until} // the group has moved on while the event was due
	}
	if now.Committed < p.last.Committed {
		p.lossCountedUntil = 0
	}
	for i := range seen.OutOfRangeFetches {
		if missed := seen.OutOfRangeFetches[i].missedBy(p.last.Committed, now.Committed, p.lossToldUntil); missed.until > 0 && !p.last.At.IsZero() {
			p.missed = missed
		}
	}
	switch {
	case !hasMembers || now.records() <= 0:
		p.stillSince = time.Time{}
	case p.stillSince.IsZero() || now.Committed != p.last.Committed:
		p.stillSince = now.At
	}
	if now.Committed >= p.lossToldUntil {
		p.lossToldUntil, p.lossToldAt = 0, time.Time{} // it reads again
	}
	p.Add(&now)
	p.lossToldUntil = max(p.lossToldUntil, seen.LossToldUntil)
}

// isStuck says that members have had the same record before them for longer than they may be busy.
func (p *watchedPartition) isStuck(now time.Time, pollInterval time.Duration) bool {
	return !p.stillSince.IsZero() && pollInterval > 0 && now.Sub(p.stillSince) > pollInterval
}

// lost is the range that retention has deleted before the group had committed it, and that nobody was told of. A group that
// has committed nothing has lost nothing.
func (p *watchedPartition) lost() (from, until int64) {
	if p.last.Committed < 0 {
		return 0, 0
	}
	return max(p.last.Committed, p.lossToldUntil), p.last.Start
}

// judge appends what operators should know of a topic. What finds no room among the lines of this moment is still
// due at the next look.
func (m *Monitor) judge(events []Event, now time.Time, g *watchedGroup, t *watchedTopic) []Event {
	worst := Event{Place: Place{Group: g.id, Topic: t.topic}}
	level, worstShare, hasLost, isBad := LevelNone, -1.0, false, false
	if now.Sub(t.lostAt) >= lossPause {
		t.lost = 0
	}
	for i := range t.partitions {
		p := &t.partitions[i]
		place := Place{Group: g.id, Topic: t.topic, Partition: p.partition}
		r := p.report()
		if share := r.Share(); share != nil {
			if *share > worstShare {
				worstShare = *share
				worst.Place, worst.Committed, worst.Report = place, p.last.Committed, r
			}
			switch at := LevelOf(share); {
			case at > level:
				level, worst.Partitions = at, 1
			case at == level:
				worst.Partitions++
			}
		}
		unknown := r.Share() == nil && r.Records > 0 && (p.last.Retention > 0 || p.last.RetentionBytes > 0)
		isBad = isBad || unknown || r.Lost() > 0
		if from, until := p.lost(); from < until && now.Sub(p.lossToldAt) >= lossPause {
			admitted := m.admit(now, g)
			if admitted || now.Sub(p.lossCountedAt) >= lossPause {
				t.countLoss(now, p, from, until)
			}
			if admitted {
				p.lossToldUntil, p.lossToldAt, hasLost = until, now, true
				events = append(events, Event{Kind: EventLost, Place: place, Partitions: 1, Committed: p.last.Committed, LostFrom: from, LostUntil: until, Report: r})
			}
		}
		events = m.judgeMissed(events, now, t, p, Event{Place: place, Partitions: 1, Committed: p.last.Committed, Report: r})
	}
	switch {
	case hasLost: // says more than that it is near
		t.told = max(t.told, level)
	case level > t.told && m.admit(now, g):
		t.told = level
		worst.Kind = EventWarning
		if level == LevelCritical {
			worst.Kind = EventCritical
		}
		events = append(events, worst)
	case isBad: // or nobody knows that it is better
	case t.told > LevelNone && worstShare < warningShare*recoveryShare && m.lines.take(now, activeRate):
		t.told = LevelNone
		worst.Kind = EventRecovered
		events = append(events, worst)
	case t.told == LevelCritical && worstShare < criticalShare*recoveryShare:
		t.told = LevelWarning
	}
	return events
}

// countLoss adds the offsets [from, until) of p to the lost records, each once.
func (t *watchedTopic) countLoss(now time.Time, p *watchedPartition, from, until int64) {
	if from = max(from, p.lossCountedUntil); from < until {
		t.lost, t.lostAt, p.lossCountedUntil = t.lost+until-from, now, until
		p.lossCountedAt = now
	}
}

// judgeMissed appends what a group has gone past since its position was deleted.
func (m *Monitor) judgeMissed(events []Event, now time.Time, t *watchedTopic, p *watchedPartition, e Event) []Event {
	if p.missed.from < p.missed.start && m.lines.take(now, activeRate) {
		e.Kind, e.LostFrom, e.LostUntil = EventLost, p.missed.from, p.missed.start
		t.countLoss(now, p, e.LostFrom, e.LostUntil)
		p.missed.from = p.missed.start
		events = append(events, e)
	}
	if p.missed.from == p.missed.start && p.missed.start < p.missed.until && m.lines.take(now, activeRate) {
		e.Kind, e.LostFrom, e.LostUntil = EventSkipped, p.missed.start, p.missed.until
		p.missed = missed{}
		events = append(events, e)
	}
	return events
}

// judgeStuck appends what operators should know of partitions that do not move: of those that came together, the one with
// most records behind it.
func (m *Monitor) judgeStuck(events []Event, now time.Time, g *watchedGroup, t *watchedTopic) []Event {
	var worst *watchedPartition
	isStuck, count := false, 0
	for i := range t.partitions {
		p := &t.partitions[i]
		is := p.isStuck(now, g.activity.last.PollInterval)
		isStuck = isStuck || is
		if !is {
			p.stuckTold = false
		}
		if is && !p.stuckTold {
			if count++; worst == nil || p.last.records() > worst.last.records() {
				worst = p
			}
		}
	}
	event := Event{Kind: EventStuck, Place: Place{Group: g.id, Topic: t.topic}, Partitions: count, Activity: g.activity.last}
	switch {
	case worst != nil && m.lines.take(now, activeRate):
		for i := range t.partitions {
			p := &t.partitions[i]
			p.stuckTold = p.isStuck(now, g.activity.last.PollInterval)
		}
		t.stuckTold = true
		event.Partition, event.Committed, event.Report = worst.partition, worst.last.Committed, worst.report()
		return append(events, event)
	case t.stuckTold && !isStuck && m.lines.take(now, activeRate):
		t.stuckTold = false
		event.Kind = EventMoving
		return append(events, event)
	}
	return events
}

// judgeActivity appends what operators should know of a group as a whole.
func (m *Monitor) judgeActivity(events []Event, now time.Time, g *watchedGroup) []Event {
	a := &g.activity
	event := Event{Place: Place{Group: g.id}, Activity: a.last}
	switch {
	case !a.stormTold && a.last.isStorm() && m.lines.take(now, activeRate):
		event.Kind = EventStorm
	case a.stormTold && a.last.Overruns == 0 && m.lines.take(now, activeRate):
		event.Kind = EventCalm
	default:
		return events
	}
	a.stormTold = event.Kind == EventStorm
	return append(events, event)
}
