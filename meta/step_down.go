package meta

import "slices"

// StepDown passes partitions from leaders that cannot replicate or store to replicas that hold all committed records.
// Its result is an Applied with one error per succession.
type StepDown struct {
	Successions []Succession
}

// Succession names the next leader of a partition. Unless the partition has changed since PartitionEpoch, it raises
// that epoch, even if the successor can no longer lead. The leader thereby learns that no copy can take effect later.
type Succession struct {
	Topic          TopicID
	Partition      int32
	PartitionEpoch int32
	Successor      int32
}

const kindStepDown commandKind = 142

func (StepDown) kind() commandKind { return kindStepDown }

func (s Succession) partition() (TopicID, int32) { return s.Topic, s.Partition }

func (command StepDown) apply(c *change) (Result, error) {
	return updateEach(c, command.Successions, func(s Succession, p *Partition) error {
		if p.PartitionEpoch != s.PartitionEpoch || p.Leader == NoLeader {
			return ErrStalePartition
		}
		if p.PartitionEpoch++; !c.next.MaySucceed(p, s.Successor) {
			return nil
		}
		if !slices.Contains(p.ISR, s.Successor) {
			p.setISR([]int32{s.Successor})
		}
		p.lead(s.Successor)
		c.next.dropUnreachable(p)
		return nil
	})
}

// MaySucceed reports whether a replica can replace the leader without a comparison of the logs: it runs, and it is in
// sync, or it left the ISR after the high watermark had stopped and has not restarted since.
func (i *Image) MaySucceed(p *Partition, broker int32) bool {
	_, reviewed := p.Review(broker)
	eligible := slices.Contains(p.ELR, broker) && !slices.Contains(p.Unverified, broker) && !reviewed
	return broker != p.Leader && i.available(p, broker) && (eligible || slices.Contains(p.ISR, broker))
}

// HasStandby reports whether a running replica other than the one on broker is known to have held all committed records.
func (i *Image) HasStandby(p *Partition, broker int32) bool {
	return slices.ContainsFunc(slices.Concat(p.ISR, p.ELR), func(other int32) bool { return other != broker && i.available(p, other) })
}

func (command StepDown) encode(e *encoder) {
	encodeList(e, command.Successions, func(s Succession) {
		e.id(s.Topic)
		e.signed(int64(s.Partition))
		e.signed(int64(s.PartitionEpoch))
		e.signed(int64(s.Successor))
	})
}

func decodeStepDown(d *decoder) Command {
	return StepDown{decodeList(d, func() Succession { return Succession{d.id(), d.int32(), d.int32(), d.int32()} })}
}
