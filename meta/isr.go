package meta

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"ringlog/internal/base/planted"
)

// AlterPartitions is a leader's batch of ISR changes (KIP-497). Its result is an Applied with one error per change.
type AlterPartitions struct {
	Broker      int32
	BrokerEpoch int64
	Changes     []ISRChange
}

// ISRChange proposes the ISR of one partition. If accepted it raises the partition epoch, even when the ISR is unchanged.
type ISRChange struct {
	Topic          TopicID
	Partition      int32
	LeaderEpoch    int32
	PartitionEpoch int32
	ISR            []ISRMember
}

// ISRMember is a replica as its leader saw it. BrokerEpoch and LogID are checked for additions only (KIP-903).
type ISRMember struct {
	Broker      int32
	BrokerEpoch int64
	LogID       LogID
}

func (a ISRChange) partition() (TopicID, int32) { return a.Topic, a.Partition }

func (command AlterPartitions) apply(c *change) (Result, error) {
	if _, err := c.next.brokerAt(command.Broker, command.BrokerEpoch); err != nil {
		return nil, err
	}
	return updateEach(c, command.Changes, func(a ISRChange, p *Partition) error {
		if p.Leader != command.Broker || p.LeaderEpoch != a.LeaderEpoch || p.PartitionEpoch != a.PartitionEpoch && !planted.IgnorePartitionEpoch.On() {
			return ErrStalePartition
		}
		var isr []int32
		for _, m := range a.ISR {
			if !slices.Contains(p.ISR, m.Broker) && !c.next.mayJoinISR(p, m) {
				return fmt.Errorf("%w: broker %d", ErrIneligibleReplica, m.Broker)
			}
			isr = append(isr, m.Broker)
		}
		if len(isr) == 0 || hasDuplicates(isr) {
			return fmt.Errorf("%w: ISR %v", ErrInvalidRequest, isr)
		}
		p.setISR(isr)
		p.PartitionEpoch++
		return nil
	})
}

func (i *Image) mayJoinISR(p *Partition, m ISRMember) bool {
	b, registered := i.Broker(m.Broker)
	log, assigned := p.Log(m.Broker)
	return registered && !b.Fenced && b.Epoch == m.BrokerEpoch && assigned && log.ID == m.LogID && !i.OnOfflineDisk(p, m.Broker)
}

// setISR replaces the ISR. Members that leave become eligible leader replicas, until settle finds that the high
// watermark can advance without them.
func (p *Partition) setISR(isr []int32) {
	p.ISR, p.ELR = isr, except(slices.Concat(p.ELR, p.ISR), isr...)
}

func (p *Partition) leaveISR(broker int32) {
	if slices.Contains(p.ISR, broker) {
		p.setISR(except(p.ISR, broker))
	}
}

// lastCopy reports whether no replica on another broker is known to hold all committed records.
func (p *Partition) lastCopy(broker int32) bool {
	return len(except(p.ISR, broker))+len(except(p.ELR, broker)) == 0
}

// MinISR returns a topic's min.insync.replicas in a cluster. All nodes must agree on it, so it comes from the
// topic, else from the cluster-wide default, else from the highest value that any broker has.
func (i *Image) MinISR(topic *Topic) int32 {
	if n, ok := minISRIn(topic.Configs); ok {
		return n
	}
	return i.defaultMinISR()
}

// defaultMinISR takes time in proportion to the number of brokers.
func (i *Image) defaultMinISR() int32 {
	if n, ok := minISRIn(i.BrokerConfigs(EveryBroker)); ok {
		return n
	}
	highest := int32(1)
	for _, b := range i.brokers {
		n, ok := minISRIn(i.BrokerConfigs(b.ID))
		if !ok {
			n = i.staticMinISR(b)
		}
		highest = max(highest, n)
	}
	return highest
}

func minISRIn(configs map[string]string) (int32, bool) {
	text, set := configs["min.insync.replicas"]
	if !set {
		return 0, false
	}
	n, err := strconv.ParseInt(strings.TrimSpace(text), 10, 32)
	return int32(n), err == nil && n > 0
}

// refreshMinISR applies a change of min.insync.replicas to the partitions.
func (c *change) refreshMinISR() {
	if c.next.Clustered() {
		c.updateAll(func(*Topic, *Partition) {})
	}
}

// except returns a new list without the given brokers, or nil if none is left.
func except(list []int32, drop ...int32) (left []int32) {
	for _, id := range list {
		if !slices.Contains(drop, id) {
			left = append(left, id)
		}
	}
	return left
}

func hasDuplicates(list []int32) bool {
	return len(slices.Compact(slices.Sorted(slices.Values(list)))) != len(list)
}
