package broker

import (
	"fmt"
	"time"

	"ringlog/broker/internal/node"
	"ringlog/replication"
)

var errLeaseExpired = fmt.Errorf("%w: it may have been replaced during the write, so the batch may be lost", ErrReplicaNotLeader)

// leaseCoversAll reports whether the lease is valid, and no leader on this broker has asked to be replaced.
func (b *Broker) leaseCoversAll() bool {
	service := b.replication.Load()
	return b.options.Cluster.LeaseValid() && (service == nil || !service.Departing())
}

// leaseGeneration changes before leaseCoversAll becomes true again.
func (b *Broker) leaseGeneration() (generation uint64) {
	if c := b.options.Cluster; c != nil && c.LeaseGeneration != nil {
		generation = c.LeaseGeneration()
	}
	if service := b.replication.Load(); service != nil {
		generation += service.Departed()
	}
	return generation
}

// outlivedLease reports whether a completed produce may have relied on a lease that has ended since Start.
func (p *Produce) outlivedLease() bool {
	cluster := p.broker.options.Cluster
	if p.Acks != AcksLeader || cluster == nil || p.broker.leaseCoversAll() && p.broker.leaseGeneration() == p.leaseGeneration {
		return false
	}
	for i := range p.group.Appends {
		if p.needsLease(i) {
			return true
		}
	}
	return false
}

// needsLease reports whether append i has succeeded although a successor may lack it.
func (p *Produce) needsLease(i int) bool {
	a, part := &p.group.Appends[i], &p.Parts[p.partOf[i]]
	return a.Err == nil && a.LeaderOnly && len(part.Topic.Partitions[part.Partition].Replicas) > 1
}

// awaitLeaseOrCommit completes a produce that has outlived its lease. Failing it at once would make the producer
// repeat batches that are stored.
func (p *Produce) awaitLeaseOrCommit() {
	timeout := node.ReplicaWaitTimeout
	if at := p.deadline(); at != 0 {
		timeout = min(timeout, time.Duration(at-p.broker.Now())*time.Millisecond)
	}
	deadline := time.Now().Add(timeout)
	for i := range p.group.Appends {
		a, part := &p.group.Appends[i], &p.Parts[p.partOf[i]]
		wait := replication.Wait{Acknowledge: a.BaseOffset + 1, Timeout: time.Until(deadline)} // batches are committed whole
		if p.needsLease(i) && p.broker.awaitReplicas(p.broker.closing, part.Topic.Topic, part.Partition, wait) != nil {
			a.Err = errLeaseExpired
		}
	}
	p.complete()
}
