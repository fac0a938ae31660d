package broker

import (
	"ringlog/engine"
	"ringlog/meta"
)

// host implements the Host interface of each part. Its methods would be released API if they were Broker's.
type host struct{ *Broker }

// CheckUpload keeps what accept-gap has given up or aborted in other logs out of the store. batches begin at offset.
func (h host) CheckUpload(log *engine.Log, p *meta.Partition, offset int64, batches []byte) error {
	if err := rejectGivenUp(log, p, batches); err != nil || len(p.GapTransactions) == 0 || h.damage.lastCheck(p, log).hasAborts {
		return err
	}
	return h.damage.rejectExposed(p, &engine.ReadPart{Log: log, Batches: [][]byte{batches}}, log.Aborted(nil, offset, log.State().Next))
}
