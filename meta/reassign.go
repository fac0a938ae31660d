package meta

import (
	"fmt"
	"slices"
)

// ReassignPartitions starts, redirects or cancels reassignments (KIP-455). Its result is an Applied with one error
// per partition. A reassignment completes with the command that brings its last new replica into the ISR.
type ReassignPartitions struct {
	Partitions []Reassignment
}

// Reassignment names the replicas that a partition is to have. No replicas cancels the reassignment in progress.
type Reassignment struct {
	Topic     TopicID
	Partition int32
	Replicas  []int32
}

func (r Reassignment) partition() (TopicID, int32) { return r.Topic, r.Partition }

// Reassigning reports whether a reassignment is in progress.
func (p *Partition) Reassigning() bool { return p.Target != nil }

// Adding returns the replicas that the reassignment in progress adds.
func (p *Partition) Adding() []int32 { return except(p.Target, p.Original...) }

// Removing returns the replicas that the reassignment in progress removes.
func (p *Partition) Removing() []int32 { return except(p.Replicas, p.Assigned()...) }

// Assigned returns the replicas that the partition has once any reassignment is complete.
func (p *Partition) Assigned() []int32 {
	if p.Reassigning() {
		return p.Target
	}
	return p.Replicas
}

// Established returns the replicas that the partition had before any reassignment in progress.
func (p *Partition) Established() []int32 {
	if p.Reassigning() {
		return p.Original
	}
	return p.Replicas
}

func (command ReassignPartitions) apply(c *change) (Result, error) {
	before := *c.next
	result, err := updateEach(c, command.Partitions, c.reassign)
	if err == nil {
		c.endReplicaGrowth(&before, command, result.(Applied).Errors)
	}
	return result, err
}

func (c *change) reassign(r Reassignment, p *Partition) error {
	target := r.Replicas
	if len(target) == 0 {
		if target = p.Original; !p.Reassigning() {
			return ErrNoReassignment
		}
	}
	if err := c.next.checkTarget(p, target); err != nil {
		return err
	}
	p.Original, p.Target = p.Established(), target
	// Replicas added for an earlier target go at once, unless the partition depends on them.
	abandoned := except(p.Replicas, slices.Concat(p.Original, p.ISR, p.ELR)...)
	p.setReplicas(slices.Concat(target, except(p.Removing(), abandoned...)), c.next.Index)
	if len(p.Replicas) > ReplicationFactorMax {
		return fmt.Errorf("%w: more than %d old and new replicas", ErrInvalidReplicaAssignment, ReplicationFactorMax)
	}
	return nil
}

func (i *Image) checkTarget(p *Partition, target []int32) error {
	if hasDuplicates(target) {
		return fmt.Errorf("%w: a broker is named twice", ErrInvalidReplicaAssignment)
	}
	for _, id := range except(target, p.Replicas...) {
		if m, _ := i.Member(id); m.Role == RoleController {
			return fmt.Errorf("%w: node %d is a dedicated controller and stores no partitions", ErrInvalidReplicaAssignment, id)
		}
		if _, ok := i.Broker(id); !ok {
			return fmt.Errorf("%w: broker %d is not registered", ErrInvalidReplicaAssignment, id)
		}
		if i.Cordoned(id) {
			return fmt.Errorf("%w: broker %d is cordoned (cordoned.log.dirs)", ErrInvalidReplicaAssignment, id)
		}
		if i.replicas[id] >= PartitionsPerBrokerMax {
			return fmt.Errorf("%w: broker %d has reached its limit of %d replicas", ErrTooManyPartitions, id, PartitionsPerBrokerMax)
		}
	}
	return nil
}

// setReplicas replaces the replicas. Those that stay keep their logs.
func (p *Partition) setReplicas(replicas []int32, index uint64) {
	logs := make([]ReplicaLog, len(replicas))
	for n, broker := range replicas {
		var kept bool
		if logs[n], kept = p.Log(broker); !kept {
			logs[n] = p.newLog(broker, index)
		}
	}
	dropped := except(p.Replicas, replicas...)
	p.Replicas, p.Logs, p.ISR, p.ELR = replicas, logs, except(p.ISR, dropped...), except(p.ELR, dropped...)
}

// reassigned reports whether the old replicas can go: all new ones are in sync, and so is a minimum ISR of those that stay.
func (p *Partition) reassigned(minISR int32) bool {
	if !p.Reassigning() || len(except(p.Adding(), p.ISR...)) > 0 {
		return false
	}
	removing := p.Removing()
	return len(removing) == 0 || len(except(p.ISR, removing...)) >= min(int(minISR), len(p.Target))
}
