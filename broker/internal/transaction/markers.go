package transaction

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"ringlog/broker/internal/node"
	"ringlog/cluster/rpc"
	"ringlog/engine"
	"ringlog/engine/replica"
	"ringlog/group"
	"ringlog/group/txn"
	"ringlog/internal/base/pacing"
	"ringlog/meta"
)

// Bounds of the pause between attempts to complete a transaction.
const markerPauseMin, markerPauseMax = 10 * time.Millisecond, 500 * time.Millisecond

// retryUntil calls attempt with growing pauses until it succeeds or ctx ends.
func retryUntil(ctx context.Context, attempt func() bool) {
	for pause := markerPauseMin; ctx.Err() == nil && !attempt(); pause = min(2*pause, markerPauseMax) {
		pacing.Sleep(ctx, pause)
	}
}

// sendMarkers completes the decided transactions of one coordinator partition whenever this broker leads it.
func (s *Service) sendMarkers(partition int32) {
	leads := func(image *meta.Image) bool {
		topic, ok := image.Topic(meta.TransactionsTopic)
		return ok && int(partition) < len(topic.Partitions) && topic.Partitions[partition].Leader == s.NodeID
	}
	for s.Closing.Err() == nil && s.Await(s.Closing, leads) == nil {
		retryUntil(s.Closing, func() bool {
			s.takeDecisions(partition)
			return !leads(s.Image())
		})
	}
}

// takeDecisions works for a coordinator until it becomes unavailable.
func (s *Service) takeDecisions(partition int32) {
	ctx, cancel := context.WithCancel(s.Closing)
	defer cancel()
	for result := s.AskPartition(ctx, partition, &txn.Take{Again: true}); result.Err == nil; result = s.AskPartition(ctx, partition, &txn.Take{}) {
		for _, d := range result.Decisions {
			s.running.Go(func() {
				remaining := d.Partitions
				retryUntil(ctx, func() bool {
					remaining = s.deliverMarker(ctx, d, remaining)
					return len(remaining) == 0 && s.AskPartition(ctx, partition, &txn.Written{ID: d.ID, Marker: d.Marker}).Err == nil
				})
			})
		}
	}
}

type markersRequest struct {
	Marker     txn.Marker
	Partitions []txn.Partition
	ImageIndex uint64
	// Epoch and Priors are as in txn.Decision. They are nil from a 0.8.0 node that has not yet applied level 3.
	Epoch  *int16      `json:",omitempty"`
	Priors []txn.Prior `json:",omitempty"`
}

// deliverMarker sends a marker to the leaders of partitions and returns the partitions that still need it. Deleted and mirrored ones do not.
func (s *Service) deliverMarker(ctx context.Context, d txn.Decision, partitions []txn.Partition) (remaining []txn.Partition) {
	image, byLeader := s.Image(), map[int32][]txn.Partition{}
	for _, name := range partitions {
		if topic, p, err := node.FindPartition(image, name.Topic, name.Number); err == nil && !topic.ReadOnly() {
			byLeader[p.Leader] = append(byLeader[p.Leader], name)
		}
	}
	failed, errs := rpc.Each(slices.Collect(maps.Keys(byLeader)), func(leader int32) ([]txn.Partition, error) {
		request := markersRequest{Marker: d.Marker, Partitions: byLeader[leader], ImageIndex: image.Index}
		request.Epoch, request.Priors = &d.Epoch, d.PriorsOf(request.Partitions)
		return s.calls.markers.Call(ctx, leader, request)
	})
	for leader, led := range byLeader {
		if errs[leader] != nil {
			failed[leader] = led
		}
		remaining = append(remaining, failed[leader]...)
	}
	return remaining
}

// serveMarkers writes a marker to partitions that this broker leads, and returns those where it is not known to be committed.
func (s *Service) serveMarkers(ctx context.Context, r markersRequest) (failed []txn.Partition, err error) {
	if err := s.AwaitIndex(ctx, r.ImageIndex); err != nil {
		return nil, err
	}
	results := make([]Pending, len(r.Partitions))
	for i, p := range r.Partitions {
		if m := r.Marker; p.Topic == meta.OffsetsTopic {
			id := group.Transaction{ProducerID: m.Producer.ID, Epoch: m.Producer.Epoch, Serial: m.Serial}
			results[i] = s.host.EndInGroups(p.Number, &group.EndTransaction{Transaction: id, Commit: m.Commit, WriterEpoch: r.Epoch})
		} else if r.Epoch != nil {
			results[i] = s.appendMarker(p, m, engine.Append{History: History(*r.Epoch, r.Priors, i)})
		} else {
			results[i] = s.appendMarker(p, m, engine.Append{})
		}
	}
	for i, result := range results {
		if err := result(ctx); err != nil {
			failed = append(failed, r.Partitions[i])
			if lost, ok := errors.AsType[*replica.LostMarkerError](err); ok {
				s.replaceLostMarker(txn.Claim{Partition: r.Partitions[i], ProducerID: r.Marker.Producer.ID}, lost)
			}
		}
	}
	return failed, nil
}

// appendMarker starts to append a marker, with the conditions in a.
func (s *Service) appendMarker(p txn.Partition, marker txn.Marker, a engine.Append) Pending {
	a.DeadlineMillis = s.Now() + rpc.TxnMarkers.Timeout.Milliseconds()
	topic, err := s.Topic([]byte(p.Topic))
	if err == nil {
		a.Log, err = s.LeaderLog(topic, p.Number, node.LeaderEpochAny)
	}
	if err == nil {
		a.Batch, err = marker.Batch(s.Now())
	}
	if err != nil {
		return func(context.Context) error { return err }
	}
	result := make(chan error, 1)
	s.Engine.Append(&engine.AppendGroup{Appends: []engine.Append{a}, Owner: node.AppendOwner{OnConsumed: func() {}, OnDone: func(err error) { result <- err }}})
	return func(ctx context.Context) error { return node.AwaitResult(ctx, result) }
}

// ForceMarker ends a producer's open transaction in one partition, without its coordinator.
func (s *Service) ForceMarker(ctx context.Context, p txn.Partition, marker txn.Marker) error {
	topic, err := s.Topic([]byte(p.Topic))
	if err != nil {
		return err
	}
	if err := topic.CheckWritable(); err != nil {
		return err
	}
	producers, err := s.host.Producers(ctx, topic, p.Number)
	at := slices.IndexFunc(producers, func(state replica.ProducerState) bool { return state.ID == marker.Producer.ID })
	switch {
	case err != nil || at < 0:
		return err
	case marker.Producer.Epoch < producers[at].Epoch:
		return replica.ErrInvalidProducerEpoch
	case max(marker.Serial, 0) < producers[at].MarkerSerial: // -1 is what DescribeProducers shows before the first marker
		return txn.ErrCoordinatorFenced
	}
	marker.Producer.Epoch, marker.Serial = producers[at].Epoch, producers[at].MarkerSerial // higher ones would fence the coordinator
	return s.appendMarker(p, marker, engine.Append{Verified: true})(ctx)
}
