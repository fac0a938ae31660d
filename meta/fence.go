package meta

import (
	"fmt"
	"slices"
)

// Alive reports whether the broker or dedicated controller is registered and not fenced.
func (i *Image) Alive(id int32) bool {
	b, ok := i.Node(id)
	return ok && !b.Fenced
}

// brokerAt returns a node of a cluster if epoch is that of its current process.
func (i *Image) brokerAt(id int32, epoch int64) (*Broker, error) {
	b, ok := i.Node(id)
	switch {
	case !i.Clustered():
		return nil, ErrNotClustered
	case !ok:
		return nil, fmt.Errorf("%w: %d", ErrUnknownBroker, id)
	case b.Epoch != epoch:
		return nil, fmt.Errorf("%w: broker %d is at %d, the request is for %d", ErrStaleBroker, id, b.Epoch, epoch)
	}
	return b, nil
}

func (c *change) putBroker(b *Broker) {
	if old, ok := c.next.Broker(b.ID); !ok || b.differs(old) {
		c.delta.BrokersChanged = []*Broker{b}
	}
	c.next.brokers = with(c.next.brokers, b.ID, compareBrokerID, b)
}

// registerBroker is StartBroker in a cluster. It fences the previous process, so the new one leads only where
// no running replica is in sync, and never under an old leader epoch.
func (c *change) registerBroker(command StartBroker) (Result, error) {
	if err := c.next.checkRegistration(command.ID, command.DirectoryID, command.PreviousEpoch, false); err != nil {
		return nil, err
	}
	broker := command.broker(c.next.Index, 0)
	c.putBroker(broker)
	unsynced := topicSet(command.Unsynced)
	c.updateAll(func(t *Topic, p *Partition) {
		c.next.restartReplica(p, broker.ID, command.LogsEpochMax, unsynced[t.ID])
	})
	return StartBrokerResult{BrokerEpoch: broker.Epoch}, nil
}

func topicSet(ids []TopicID) map[TopicID]bool {
	set := make(map[TopicID]bool, len(ids))
	for _, id := range ids {
		set[id] = true
	}
	return set
}

// restartReplica accounts for a log that was recovered from its disk. If unsynced, it may lack committed records.
func (i *Image) restartReplica(p *Partition, broker, logsEpochMax int32, unsynced bool) {
	if p.leaveISR(broker); i.Finalized(FeatureComparedElections) {
		p.distrust(broker, logsEpochMax)
	}
	switch {
	case !unsynced || !slices.Contains(p.ELR, broker):
	case len(p.Replicas) > 1 && i.Finalized(FeatureReviewedReplicas): // it is unverified, so the logs are compared
	case p.lastCopy(broker):
		i.electUnclean(p, broker)
	default:
		p.ELR = except(p.ELR, broker)
	}
}

// distrust accounts for a restarted broker whose disk may be older, or newer, than the metadata.
func (p *Partition) distrust(broker, logsEpochMax int32) {
	if len(p.ISR) == 0 && slices.Contains(p.Replicas, broker) {
		p.raiseEpoch(logsEpochMax)
	}
	if len(p.Replicas) > 1 && slices.Contains(p.ELR, broker) {
		p.Unverified = append(except(p.Unverified, broker), broker)
	}
}

// FenceBroker removes a broker from every ISR and moves all its leaderships, in one step. It also marks a dedicated
// controller as down.
type FenceBroker struct {
	ID    int32
	Epoch int64
	// Stopped marks a controlled shutdown: this process is never unfenced.
	Stopped bool
}

func (command FenceBroker) apply(c *change) (Result, error) {
	b, err := c.next.brokerAt(command.ID, command.Epoch)
	if err != nil {
		return nil, err
	}
	fenced := *b
	fenced.Fenced, fenced.Stopped = true, b.Stopped || command.Stopped
	c.putNode(&fenced)
	c.updateHosted(b.ID, func(_ *Topic, p *Partition) { p.leaveISR(b.ID) })
	return c.applied(), nil
}

// UnfenceBroker readmits a broker whose heartbeats have resumed. It leads the leaderless partitions it is eligible for.
type UnfenceBroker struct {
	ID    int32
	Epoch int64
}

func (command UnfenceBroker) apply(c *change) (Result, error) {
	b, err := c.next.brokerAt(command.ID, command.Epoch)
	if err != nil {
		return nil, err
	}
	if b.Stopped {
		return nil, fmt.Errorf("%w: broker %d has shut down", ErrStaleBroker, b.ID)
	}
	unfenced := *b
	unfenced.Fenced = false
	c.putNode(&unfenced)
	c.updateHosted(b.ID, func(*Topic, *Partition) {})
	return c.applied(), nil
}
