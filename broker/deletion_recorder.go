package broker

import (
	"context"
	"sync"

	"ringlog/meta"
)

// deletionsMax bounds the size of one proposal.
const deletionsMax = 1000

// deletionRecorder stores deletions in the metadata. Those that arrive during one proposal share the next.
type deletionRecorder struct {
	broker *Broker
	// turn is full while a proposal runs.
	turn chan struct{}

	mu   sync.Mutex
	open *deletionBatch
}

type deletionBatch struct {
	command meta.RecordDeletion
	// applied and err are set when done is closed.
	applied meta.Applied
	err     error
	done    chan struct{}
}

// record returns once this broker's metadata has the deletion.
func (r *deletionRecorder) record(ctx context.Context, d meta.PartitionDeletion) error {
	batch, i := r.add(d)
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-batch.done:
	}
	if batch.err != nil {
		return batch.err
	}
	return batch.applied.Errors[i]
}

func (r *deletionRecorder) add(d meta.PartitionDeletion) (batch *deletionBatch, index int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.open == nil || len(r.open.command.Partitions) == deletionsMax {
		r.open = &deletionBatch{done: make(chan struct{})}
		go r.propose(r.open)
	}
	items := r.open.command.Partitions
	for i, other := range items { // a command changes a partition only once
		if other.Topic == d.Topic && other.Partition == d.Partition && other.Deletion.Epoch == d.Deletion.Epoch {
			items[i].Deletion = other.Deletion.With(d.Deletion)
			return r.open, i
		}
	}
	r.open.command.Partitions = append(items, d)
	return r.open, len(items)
}

func (r *deletionRecorder) propose(batch *deletionBatch) {
	r.turn <- struct{}{}
	r.mu.Lock()
	if r.open == batch {
		r.open = nil
	}
	r.mu.Unlock()
	ctx, cancel := context.WithTimeout(r.broker.closing, replicaWaitTimeout)
	defer cancel()
	batch.applied, batch.err = r.broker.node.ProposeChange(ctx, batch.command)
	close(batch.done)
	<-r.turn
}
