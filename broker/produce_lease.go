package broker

import "fmt"

var errLeaseExpired = fmt.Errorf("%w: its lease expired during the write, so the batch may be lost", ErrReplicaNotLeader)

func (b *Broker) leaseGeneration() uint64 {
	if c := b.options.Cluster; c != nil && c.LeaseGeneration != nil {
		return c.LeaseGeneration()
	}
	return 0
}

// recheckLease fails the acks=1 appends of a completed produce if the lease has expired since Start: a successor may lack them.
func (p *Produce) recheckLease() {
	cluster := p.broker.options.Cluster
	if p.Acks != AcksLeader || cluster == nil || cluster.LeaseValid() && p.broker.leaseGeneration() == p.leaseGeneration {
		return
	}
	for i := range p.group.Appends {
		a, part := &p.group.Appends[i], &p.Parts[p.partOf[i]]
		if a.Err == nil && a.LeaderOnly && len(part.Topic.Partitions[part.Partition].Replicas) > 1 {
			a.Err = errLeaseExpired
		}
	}
}
