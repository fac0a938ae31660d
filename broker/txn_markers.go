package broker

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"ringlog/engine"
	"ringlog/group"
	"ringlog/internal/cluster/rpc"
	"ringlog/internal/txn"
	"ringlog/meta"
	"ringlog/replica"
)

// Bounds of the pause between attempts to complete a transaction.
const markerPauseMin, markerPauseMax = 10 * time.Millisecond, 500 * time.Millisecond

// retryUntil calls attempt with growing pauses until it succeeds or ctx ends.
func retryUntil(ctx context.Context, attempt func() bool) {
	for pause := markerPauseMin; ctx.Err() == nil && !attempt(); pause = min(2*pause, markerPauseMax) {
		select {
		case <-time.After(pause):
		case <-ctx.Done():
		}
	}
}

// sendMarkers completes the decided transactions of one coordinator partition whenever this broker leads it.
func (b *Broker) sendMarkers(partition int32) {
	leads := func(image *meta.Image) bool {
		topic, ok := image.Topic(meta.TransactionsTopic)
		return ok && int(partition) < len(topic.Partitions) && topic.Partitions[partition].Leader == b.options.NodeID
	}
	for b.closing.Err() == nil && b.node.Await(b.closing, leads) == nil {
		retryUntil(b.closing, func() bool {
			b.takeDecisions(partition)
			return !leads(b.Image())
		})
	}
}

// takeDecisions works for a coordinator until it becomes unavailable.
func (b *Broker) takeDecisions(partition int32) {
	ctx, cancel := context.WithCancel(b.closing)
	defer cancel()
	for result := b.txns.ask(ctx, partition, &txn.Take{Again: true}); result.Err == nil; result = b.txns.ask(ctx, partition, &txn.Take{}) {
		for _, d := range result.Decisions {
			b.txns.running.Go(func() {
				remaining := d.Partitions
				retryUntil(ctx, func() bool {
					remaining = b.deliverMarker(ctx, d, remaining)
					return len(remaining) == 0 && b.txns.ask(ctx, partition, &txn.Written{ID: d.ID, Marker: d.Marker}).Err == nil
				})
			})
		}
	}
}

type markersRequest struct {
	Marker     txn.Marker
	Partitions []txn.Partition
	ImageIndex uint64
	// Epoch and Priors are as in txn.Decision. They are nil without meta.FeatureLostMarkers.
	Epoch  *int16      `json:",omitempty"`
	Priors []txn.Prior `json:",omitempty"`
}

// deliverMarker sends a marker to the leaders of partitions and returns the partitions that still need it. Deleted and mirrored ones do not.
func (b *Broker) deliverMarker(ctx context.Context, d txn.Decision, partitions []txn.Partition) (remaining []txn.Partition) {
	image, byLeader := b.Image(), map[int32][]txn.Partition{}
	for _, name := range partitions {
		if topic, ok := image.Topic(name.Topic); ok && !topic.ReadOnly() {
			if p, ok := topic.Partition(name.Number); ok {
				byLeader[p.Leader] = append(byLeader[p.Leader], name)
			}
		}
	}
	var mu sync.Mutex
	var calls sync.WaitGroup
	for leader, led := range byLeader {
		calls.Go(func() {
			request := markersRequest{Marker: d.Marker, Partitions: led, ImageIndex: image.Index}
			if image.Finalized(meta.FeatureLostMarkers) {
				request.Epoch, request.Priors = &d.Epoch, d.PriorsOf(led)
			}
			failed, err := b.calls.markers.Call(ctx, leader, request)
			if err != nil {
				failed = led
			}
			mu.Lock()
			defer mu.Unlock()
			remaining = append(remaining, failed...)
		})
	}
	calls.Wait()
	return remaining
}

// serveMarkers writes a marker to partitions that this broker leads, and returns those where it is not known to be committed.
func (b *Broker) serveMarkers(ctx context.Context, r markersRequest) (failed []txn.Partition, err error) {
	if err := b.node.AwaitIndex(ctx, r.ImageIndex); err != nil {
		return nil, err
	}
	results := make([]GroupAnswer, len(r.Partitions))
	for i, p := range r.Partitions {
		if m := r.Marker; p.Topic == meta.OffsetsTopic {
			id := group.Transaction{ProducerID: m.Producer.ID, Epoch: m.Producer.Epoch, Serial: m.Serial}
			results[i] = b.groups.ask(p.Number, &group.EndTransaction{Transaction: id, Commit: m.Commit, WriterEpoch: r.Epoch})
		} else if r.Epoch != nil {
			results[i] = b.appendMarker(p, m, engine.Append{History: txnHistory(*r.Epoch, r.Priors, i)})
		} else {
			results[i] = b.appendMarker(p, m, engine.Append{})
		}
	}
	for i, result := range results {
		if _, err := awaitAnswer[*group.TransactionEnded](ctx, result); err != nil {
			failed = append(failed, r.Partitions[i])
			if lost, ok := errors.AsType[*replica.LostMarkerError](err); ok {
				b.replaceLostMarker(txn.Claim{Partition: r.Partitions[i], ProducerID: r.Marker.Producer.ID}, lost)
			}
		}
	}
	return failed, nil
}

// appendMarker starts to append a marker, with the conditions in a. The result has the form of a group coordinator's.
func (b *Broker) appendMarker(p txn.Partition, marker txn.Marker, a engine.Append) GroupAnswer {
	a.DeadlineMillis = b.Now() + rpc.TxnMarkers.Timeout.Milliseconds()
	topic, err := b.Topic([]byte(p.Topic))
	if err == nil {
		a.Log, err = b.leaderLog(topic, p.Number, LeaderEpochAny)
	}
	if err == nil {
		a.Batch, err = marker.Batch(b.Now())
	}
	if err != nil {
		return groupRefused(err)
	}
	result := make(markerOwner, 1)
	b.engine.Append(&engine.AppendGroup{Appends: []engine.Append{a}, Owner: result})
	return GroupAnswer{from: result}
}

type markerOwner chan answered

// Consumed implements engine.AppendOwner.
func (markerOwner) Consumed(*engine.AppendGroup) {}

// Answered implements engine.AppendOwner.
func (o markerOwner) Answered(g *engine.AppendGroup) {
	o <- answered{&group.TransactionEnded{}, g.Appends[0].Err}
}

// ForceMarker ends a producer's open transaction in one partition, without its coordinator.
func (b *Broker) ForceMarker(ctx context.Context, p txn.Partition, marker txn.Marker) error {
	topic, err := b.Topic([]byte(p.Topic))
	if err != nil {
		return err
	}
	if err := topic.CheckWritable(); err != nil {
		return err
	}
	producers, err := b.Producers(ctx, topic, p.Number)
	at := slices.IndexFunc(producers, func(s ActiveProducer) bool { return s.ID == marker.Producer.ID })
	switch {
	case err != nil || at < 0:
		return err
	case marker.Producer.Epoch < producers[at].Epoch:
		return ErrInvalidProducerEpoch
	case max(marker.Serial, 0) < producers[at].MarkerSerial: // -1 is what DescribeProducers shows before the first marker
		return txn.ErrCoordinatorFenced
	}
	marker.Producer.Epoch, marker.Serial = producers[at].Epoch, producers[at].MarkerSerial // higher ones would fence the coordinator
	_, err = awaitAnswer[*group.TransactionEnded](ctx, b.appendMarker(p, marker, engine.Append{Verified: true}))
	return err
}
