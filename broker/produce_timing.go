package broker

import (
	"time"

	"ringlog/internal/base/pacing"
	"ringlog/internal/base/stages"
	"ringlog/internal/base/stalls"
)

// ProduceStages returns the recorder of produce timings.
func (b *Broker) ProduceStages() *stages.Recorder { return &b.produceStages }

// Stalls returns the record of slow produce requests.
func (b *Broker) Stalls() *stalls.Monitor { return b.stalls }

func (b *Broker) newStallMonitor() *stalls.Monitor {
	activities := []*stages.Activity{&b.tiers.Uploads}
	if e := b.node.RealEngine; e != nil {
		activities = append(activities, e.Activities()...)
	}
	return stalls.NewMonitor(b.options.NodeID, &b.produceStages, activities)
}

// BackgroundPace returns the pace for a step of background work.
func (b *Broker) BackgroundPace() pacing.Pace {
	if e := b.node.RealEngine; e != nil {
		return e.BackgroundPace()
	}
	return pacing.Pace{}
}

// produceMarks is all that every request pays for its timing. A stages.Sample spans several cache lines, which would move
// between the connection's core and the shard's, so Timing builds one only on demand.
type produceMarks struct {
	began, queuedUntil, validated, consumed, completed time.Duration

	weight int64
	check  stages.Cause
	// precise says that the stages end with their own readings of the clock.
	precise bool
}

func (p *Produce) beginTiming(at time.Duration) {
	m, hasConnection := &p.timing, p.Sequence != nil
	*m = produceMarks{}
	m.began, m.validated, m.consumed, m.weight = at, at, at, p.broker.produceStages.Draw()
	m.precise = m.weight > 0 || !hasConnection
}

// quickCheckBytes is the largest uncompressed batch whose validation, a few microseconds, is not worth timing.
const quickCheckBytes = 32 << 10

func (p *Produce) endValidation() {
	waited := p.timing.check != stages.Unattributed || p.timing.queuedUntil != 0
	if p.timing.precise || waited || len(p.Parts) > 1 || len(p.Parts[0].Records) > quickCheckBytes {
		p.timing.validated = stages.Now()
	}
}

// NeedsTiming reports whether finishing Timing would record anything, for a request that took so long in all.
func (p *Produce) NeedsTiming(took time.Duration) bool {
	return p.timing.weight > 0 || p.broker.produceStages.IsSlow(took)
}

// Timing returns the request's sample, from Done until Release. The frontend finishes it when the response is written.
func (p *Produce) Timing() stages.Sample {
	if len(p.group.Appends) == 0 {
		return stages.Sample{}
	}
	last, storedAt := 0, p.group.Appends[0].Timing.StoredAt
	for i := range p.group.Appends {
		t := &p.group.Appends[i].Timing
		storedAt = max(storedAt, t.StoredAt)
		if t.AnsweredAt >= p.group.Appends[last].Timing.AnsweredAt {
			last = i
		}
	}
	marks, part := &p.timing, &p.Parts[p.partOf[last]]
	s := p.broker.produceStages.NewSample(marks.began, marks.weight)
	s.QueuedUntil, s.Check, s.Coarse = marks.queuedUntil, marks.check, !marks.precise
	s.Storage, s.Topic, s.Partition = p.group.Appends[last].Timing, part.Topic.Name, part.Partition
	if len(part.Topic.Partitions[part.Partition].ISR) < 2 { // the shard names the last follower that it ever waited for
		s.Storage.Replicated = false
	}
	completed := marks.completed
	if s.Coarse {
		completed = s.Storage.AnsweredAt
	}
	s.EndAt(stages.Validation, marks.validated)
	s.EndAt(stages.Queue, marks.consumed)
	// Only a difference of the shard's marks is used: they are from the start of its turn, and may be on another clock.
	s.EndAt(stages.Fsync, completed-(s.Storage.AnsweredAt-storedAt))
	s.EndAt(stages.Replication, completed)
	return s
}
