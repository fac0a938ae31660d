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
	activities := []*stages.Activity{&b.uploads}
	if e, ok := b.engine.(interface{ Activities() []*stages.Activity }); ok {
		activities = append(activities, e.Activities()...)
	}
	return stalls.NewMonitor(b.options.NodeID, &b.produceStages, activities)
}

// BackgroundPace returns the pace for a step of background work.
func (b *Broker) BackgroundPace() pacing.Pace {
	if e, ok := b.engine.(interface{ BackgroundPace() pacing.Pace }); ok {
		return e.BackgroundPace()
	}
	return pacing.Pace{}
}

// Timing returns the request's sample, for use in Done. The frontend finishes it when the response is written.
func (p *Produce) Timing() stages.Sample { return p.timing }

// quickCheckBytes is the largest uncompressed batch whose validation, a few microseconds, is not worth timing.
const quickCheckBytes = 32 << 10

func (p *Produce) endValidation() {
	waited := p.timing.Check != stages.Unattributed || p.timing.QueuedUntil != 0
	if p.precise || waited || len(p.Parts) > 1 || len(p.Parts[0].Records) > quickCheckBytes {
		p.timing.End(stages.Validation)
	}
}

// endStorageStages is called when the engine has answered every append.
func (p *Produce) endStorageStages() {
	last, storedAt := 0, time.Duration(0)
	for i := range p.group.Appends {
		t := &p.group.Appends[i].Timing
		storedAt = max(storedAt, t.StoredAt)
		if t.AnsweredAt >= p.group.Appends[last].Timing.AnsweredAt {
			last = i
		}
	}
	part := &p.Parts[p.partOf[last]]
	p.timing.Storage, p.timing.Topic, p.timing.Partition = p.group.Appends[last].Timing, part.Topic.Name, part.Partition
	if p.timing.Storage.Replicated && len(part.Topic.Partitions[part.Partition].ISR) < 2 { // the shard names the last follower that it ever waited for
		p.timing.Storage.Replicated = false
	}
	if p.timing.Coarse = !p.precise; p.precise {
		p.timing.End(stages.Replication)
	} else {
		p.timing.EndAt(stages.Replication, p.timing.Storage.AnsweredAt)
	}
	// Only a difference of the shard's marks is used: they are from the start of its turn, and may be on another clock.
	p.timing.EndAt(stages.Fsync, p.timing.Ended[stages.Replication]-(p.timing.Storage.AnsweredAt-storedAt))
}
