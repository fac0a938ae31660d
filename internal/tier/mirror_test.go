package tier

import (
	"testing"

	"ringlog/engine"
	"ringlog/record"
	"ringlog/replica"
)

// A replica that starts at the end of the remote log takes its producer state from there. The ids of mirrored batches
// are the source cluster's, and this cluster may issue them too.
func TestUploadedProducerStateBeginsAtThePromotionEpoch(t *testing.T) {
	const sourceProducer, localProducer, end = 7, 8, 2
	r := newRig(t)
	r.options.NewReplica = func() engine.Replica { return replica.New(replica.Options{}) }
	firstBatch := func(producer, offset int64) record.Batch {
		var b record.Builder
		b.Reset(record.BuilderOptions{BaseOffset: offset, LeaderEpoch: r.round().leaderEpoch(), Idempotent: true, ProducerID: producer})
		b.Append(1, nil, []byte("value"))
		return must(b.Build())
	}
	r.local = append(r.local, firstBatch(sourceProducer, 0))
	r.elect()
	r.config.MirroredBelow, r.perSegment = r.round().leaderEpoch(), end
	r.local = append(r.local, firstBatch(localProducer, 1))
	r.check(r.round().run(t.Context()))
	state := must(r.State(t.Context(), r.remote(), end))

	for producer, want := range map[int64]engine.EffectKind{sourceProducer: engine.EffectAppend, localProducer: engine.EffectAnswer} {
		p := replica.New(replica.Options{})
		p.SetMirroredBelow(r.config.MirroredBelow)
		r.check(p.Restore(state.Snapshot))
		step := func(e engine.Event) []engine.Effect {
			e.Frontiers = engine.Frontiers{Start: end, Stable: end, HighWatermark: end, Durable: end, Written: end, Next: end}
			return p.Step(r.options.NowMillis(), &e, nil)
		}
		step(engine.Event{Kind: engine.EventOpened})
		step(engine.Event{Kind: engine.EventLead, Epoch: r.config.MirroredBelow})
		got := step(engine.Event{Kind: engine.EventProduce, Append: &engine.Append{Batch: firstBatch(producer, 0)}})[0]
		if got.Kind != want || got.Err != nil {
			t.Errorf("sequence 0 of producer %d: appended %t, error %v; only the local producer's is a retry", producer, got.Kind == engine.EffectAppend, got.Err)
		}
	}
}
