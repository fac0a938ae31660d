package meta

import (
	"bytes"
	"fmt"
	"slices"
)

// ReportOfflineLogs replaces the list of a broker's logs that are on offline disks or otherwise cannot store. They leave
// their ISRs as if the broker were fenced, unless they are the only replica, and cannot lead. The broker's next startup
// clears the list. Its result is an Applied.
type ReportOfflineLogs struct {
	Broker      int32
	BrokerEpoch int64
	Logs        []LogID
}

const kindReportOfflineLogs commandKind = 63

func (ReportOfflineLogs) kind() commandKind { return kindReportOfflineLogs }

func (command ReportOfflineLogs) apply(c *change) (Result, error) {
	old, ok := c.next.Broker(command.Broker)
	if !ok || old.Epoch != command.BrokerEpoch {
		return nil, fmt.Errorf("%w: broker %d is not at %d", ErrStaleBroker, command.Broker, command.BrokerEpoch)
	}
	b := *old
	b.setOfflineLogs(command.Logs)
	c.putBroker(&b)
	if c.next.Clustered() {
		c.updateHosted(b.ID, func(_ *Topic, p *Partition) {
			if len(p.Replicas) > 1 && c.next.OnOfflineDisk(p, b.ID) {
				p.leaveISR(b.ID)
			}
		})
	}
	return c.applied(), nil
}

func orderLogIDs(a, b LogID) int { return bytes.Compare(a[:], b[:]) }

func (b *Broker) setOfflineLogs(logs []LogID) {
	if b.OfflineLogs = nil; len(logs) > 0 {
		b.OfflineLogs = new(slices.SortedFunc(slices.Values(logs), orderLogIDs))
	}
}

func (b *Broker) offlineLogs() []LogID {
	if b.OfflineLogs == nil {
		return nil
	}
	return *b.OfflineLogs
}

// ListsOfflineLogs reports whether a ReportOfflineLogs with these logs would list nothing else than the last one.
func (i *Image) ListsOfflineLogs(broker int32, logs []LogID) bool {
	b, registered := i.Broker(broker)
	return registered && slices.Equal(slices.Compact(slices.Clone(b.offlineLogs())), slices.Compact(slices.SortedFunc(slices.Values(logs), orderLogIDs)))
}

// OnOfflineDisk reports whether a broker has reported its replica of the partition as being on an offline disk.
func (i *Image) OnOfflineDisk(p *Partition, broker int32) bool {
	b, registered := i.Broker(broker)
	if !registered || b.OfflineLogs == nil {
		return false
	}
	log, hosted := p.Log(broker)
	_, listed := slices.BinarySearchFunc(*b.OfflineLogs, log.ID, orderLogIDs)
	return hosted && listed
}

// available reports whether a replica's broker and disk both run. Without FeatureDisks no disk is known to be offline.
func (i *Image) available(p *Partition, broker int32) bool {
	return i.Alive(broker) && !i.OnOfflineDisk(p, broker)
}

// Leaderless reports whether a partition has no leader, or only one whose disk is offline.
func (i *Image) Leaderless(p *Partition) bool {
	return p.Leader == NoLeader || i.OnOfflineDisk(p, p.Leader)
}

func (d *decoder) logIDs() []LogID { return decodeList(d, func() LogID { return d.id() }) }

func (command ReportOfflineLogs) encode(e *encoder) {
	e.signed(int64(command.Broker))
	e.signed(command.BrokerEpoch)
	e.logIDs(command.Logs)
}

func decodeReportOfflineLogs(d *decoder) Command {
	return ReportOfflineLogs{Broker: d.int32(), BrokerEpoch: d.signed(), Logs: d.logIDs()}
}

func hasOfflineLogs(image *Image) bool {
	return slices.ContainsFunc(image.brokers, func(b *Broker) bool { return b.OfflineLogs != nil })
}

func encodeOfflineLogs(e *encoder, image *Image) {
	for _, b := range image.brokers {
		e.logIDs(b.offlineLogs())
	}
}

func decodeOfflineLogs(d *decoder, image *Image) {
	for _, b := range image.brokers {
		b.setOfflineLogs(d.logIDs())
	}
}
