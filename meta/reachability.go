package meta

import (
	"fmt"
	"slices"
)

// ReportUnreachable replaces the list of live brokers that a broker cannot connect to, and therefore cannot copy from.
// The lists decide which replica should lead, never which may. The broker's next startup clears its list. The result
// is an Applied.
type ReportUnreachable struct {
	Broker      int32
	BrokerEpoch int64
	Peers       []int32
}

const kindReportUnreachable commandKind = 141

func (ReportUnreachable) kind() commandKind { return kindReportUnreachable }

func (command ReportUnreachable) apply(c *change) (Result, error) {
	old, ok := c.next.Broker(command.Broker)
	if !ok || old.Epoch != command.BrokerEpoch {
		return nil, fmt.Errorf("%w: broker %d is not at %d", ErrStaleBroker, command.Broker, command.BrokerEpoch)
	}
	b := *old
	b.setUnreachable(keep(command.Peers, func(id int32) bool { _, known := c.next.Broker(id); return known && id != b.ID }))
	c.putBroker(&b)
	return c.applied(), nil
}

func (b *Broker) setUnreachable(peers []int32) {
	if b.Unreachable = nil; len(peers) > 0 {
		b.Unreachable = new(slices.Compact(slices.Sorted(slices.Values(peers))))
	}
}

// UnreachablePeers returns the broker's last ReportUnreachable, in order. The result must not be modified.
func (b *Broker) UnreachablePeers() []int32 {
	if b.Unreachable == nil {
		return nil
	}
	return *b.Unreachable
}

// CannotReach reports whether broker from is alive and has reported that it cannot connect to broker to. A broker
// that has died reports nothing, so its silence is never held against another.
func (i *Image) CannotReach(from, to int32) bool {
	b, ok := i.Broker(from)
	return ok && !b.Fenced && slices.Contains(b.UnreachablePeers(), to)
}

// HasUnreachable reports whether any live broker cannot connect to another.
func (i *Image) HasUnreachable() bool {
	return slices.ContainsFunc(i.brokers, func(b *Broker) bool { return !b.Fenced && b.Unreachable != nil })
}

// CutOff reports whether most of the other live brokers, and at least two, cannot connect to a broker.
func (i *Image) CutOff(broker int32) bool {
	others, failing := 0, 0
	for _, b := range i.brokers {
		if b.Fenced || b.ID == broker {
			continue
		}
		if others++; slices.Contains(b.UnreachablePeers(), broker) {
			failing++
		}
	}
	return failing >= 2 && 2*failing > others
}

// Reach returns how many replicas could be in sync under a leader, including that one.
func (i *Image) Reach(p *Partition, leader int32) (replicas int) {
	for _, broker := range p.Replicas {
		if i.available(p, broker) && !i.CannotReach(broker, leader) {
			replicas++
		}
	}
	return replicas
}

// ReachesFewer reports whether fewer replicas could be in sync under a candidate than under the present leader.
func (i *Image) ReachesFewer(p *Partition, candidate int32) bool {
	return p.Leader != NoLeader && i.Reach(p, candidate) < i.Reach(p, p.Leader)
}

// mostReachableFirst orders candidates by Reach, and otherwise keeps their order.
func (i *Image) mostReachableFirst(p *Partition, candidates []int32) []int32 {
	if !i.HasUnreachable() {
		return candidates
	}
	return slices.SortedStableFunc(slices.Values(candidates), func(a, b int32) int { return i.Reach(p, b) - i.Reach(p, a) })
}

// dropUnreachable removes the replicas that cannot copy from the leader from the ISR.
func (i *Image) dropUnreachable(p *Partition) {
	for _, broker := range p.ISR {
		if i.CannotReach(broker, p.Leader) {
			p.leaveISR(broker)
		}
	}
}

func (command ReportUnreachable) encode(e *encoder) {
	e.signed(int64(command.Broker))
	e.signed(command.BrokerEpoch)
	e.int32s(command.Peers)
}

func decodeReportUnreachable(d *decoder) Command {
	return ReportUnreachable{Broker: d.int32(), BrokerEpoch: d.signed(), Peers: d.int32s()}
}

func hasUnreachableLists(image *Image) bool {
	return slices.ContainsFunc(image.brokers, func(b *Broker) bool { return b.Unreachable != nil })
}

func encodeUnreachableLists(e *encoder, image *Image) {
	for _, b := range image.brokers {
		e.int32s(b.UnreachablePeers())
	}
}

func decodeUnreachableLists(d *decoder, image *Image) {
	for _, b := range image.brokers {
		b.setUnreachable(d.int32s())
	}
}
