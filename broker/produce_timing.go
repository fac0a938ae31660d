package broker

import (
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

// Timing returns the request's sample, for use in Done. The frontend finishes it when the response is written.
func (p *Produce) Timing() stages.Sample { return p.timing }

// endStorageStages is called when the engine has answered every append.
func (p *Produce) endStorageStages() {
	last := 0
	for i := range p.group.Appends {
		t := &p.group.Appends[i].Timing
		p.timing.EndAt(stages.Queue, t.AppendedAt)
		p.timing.EndAt(stages.Fsync, t.StoredAt)
		if t.AnsweredAt >= p.group.Appends[last].Timing.AnsweredAt {
			last = i
		}
	}
	part := &p.Parts[p.partOf[last]]
	p.timing.Storage, p.timing.Topic, p.timing.Partition = p.group.Appends[last].Timing, part.Topic.Name, part.Partition
	p.timing.End(stages.Replication)
}
