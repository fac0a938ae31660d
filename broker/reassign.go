package broker

import (
	"context"
	"fmt"
	"slices"

	"ringlog/broker/internal/node"
	"ringlog/meta"
)

// Move names the replicas that a partition is to have. Nil Replicas cancels its reassignment.
type Move struct {
	PartitionName
	Replicas []int32
}

// Reassign starts or cancels reassignments and returns one error per move. The copying goes on in the background.
func (b *Broker) Reassign(ctx context.Context, moves []Move, allowFactorChange bool) []error {
	image, errs := b.Image(), make([]error, len(moves))
	var command meta.ReassignPartitions
	for i, move := range moves {
		topic, p, err := node.FindPartition(image, move.Topic, move.Partition)
		if err == nil {
			err = checkMove(image, p, move.Replicas, allowFactorChange)
		}
		if errs[i] = err; err == nil {
			command.Partitions = append(command.Partitions, meta.Reassignment{Topic: topic.ID, Partition: p.ID, Replicas: move.Replicas})
		}
	}
	if image.Clustered() {
		b.proposeRemaining(ctx, b.handOverBeforeReassigning(ctx, image, command, errs), errs)
	}
	return errs
}

func checkMove(image *meta.Image, p *meta.Partition, replicas []int32, allowFactorChange bool) error {
	switch {
	case replicas == nil && !p.Reassigning():
		return meta.ErrNoReassignment
	case replicas == nil:
	case len(replicas) == 0 || len(replicas) > meta.ReplicationFactorMax:
		return fmt.Errorf("%w: a partition has 1 to %d replicas", meta.ErrInvalidReplicaAssignment, meta.ReplicationFactorMax)
	case !allowFactorChange && len(replicas) != len(p.Assigned()):
		return fmt.Errorf("%w: the request does not allow a change from %d to %d", meta.ErrInvalidReplicationFactor, len(p.Assigned()), len(replicas))
	case !image.Clustered() && !slices.Equal(replicas, p.Replicas):
		return fmt.Errorf("%w: this broker is not part of a cluster", meta.ErrInvalidReplicaAssignment)
	}
	return nil
}

// proposeRemaining proposes a command that has one item for each nil in errs, and stores their outcomes there.
func (b *Broker) proposeRemaining(ctx context.Context, command meta.Command, errs []error) {
	if !slices.Contains(errs, nil) {
		return
	}
	applied, err := b.node.ProposeChange(ctx, command)
	for i := range errs {
		switch {
		case errs[i] != nil:
		case err != nil:
			errs[i] = err
		default:
			errs[i], applied.Errors = applied.Errors[0], applied.Errors[1:]
		}
	}
}
