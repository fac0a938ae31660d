package broker

import "ringlog/internal/base/stages"

// ProduceStages returns the recorder of the sampled produce timings.
func (b *Broker) ProduceStages() *stages.Recorder { return &b.produceStages }

// Timing returns the request's sample, for use in Done. The frontend finishes it when the response is written.
func (p *Produce) Timing() stages.Sample { return p.timing }

// endStorageStages is called when the engine has answered every append.
func (p *Produce) endStorageStages() {
	if !p.timing.Timed() {
		return
	}
	for i := range p.group.Appends {
		p.timing.EndAt(stages.Fsync, p.group.Appends[i].StoredAt)
	}
	p.timing.End(stages.Replication)
}
