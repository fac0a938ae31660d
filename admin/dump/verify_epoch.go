package dump

import (
	"fmt"
	"slices"

	"ringlog/record"
)

// raisedEpoch is a leader epoch that only one batch header shows. No checksum covers it.
type raisedEpoch struct {
	previous int32
	batch    Damage
}

// confirmedEpoch returns the lowest epoch that the next batch may have.
func (c *logCheck) confirmedEpoch() int32 {
	if c.raised != nil {
		return c.raised.previous
	}
	return c.epoch
}

// retractEpoch reports the last batch as corrupt if next contradicts the epoch that it began, as recovery does.
func (c *logCheck) retractEpoch(next record.Batch) {
	r, epoch := c.raised, next.LeaderEpoch()
	if r == nil || next.BaseOffset() != c.next || epoch < max(r.previous, 0) || epoch >= c.epoch {
		return
	}
	r.batch.What = fmt.Sprintf("the batch has leader epoch %d, and the next one has %d (its checksum does not cover it)", c.epoch, epoch)
	c.report.damage(r.batch)
	c.epoch, c.raised = r.previous, nil
}

// lastStoredEpoch returns the newest epoch of the manifest and the checkpoint, and whether only the journal can have later ones.
func (c *logCheck) lastStoredEpoch() (epoch int32, complete bool) {
	if c.options.Live || !c.hasCheck || c.checkpoint.Recent == nil || len(c.epochs) == 0 {
		return 0, false
	}
	return c.epochs[len(c.epochs)-1].Epoch, true
}

// checkLastEpoch reports the log's last batch if nothing else knows its epoch. Recovery quarantines such a batch.
func (c *logCheck) checkLastEpoch() {
	r := c.raised
	last, complete := c.lastStoredEpoch()
	if r == nil || !complete || r.previous > last || r.batch.ToOffset != c.next || c.epoch <= last {
		return
	}
	journaled := func(e entryRef) bool { return e.Gen == c.log.Manifest.Gen && e.LastOffset >= r.batch.FromOffset }
	if !slices.ContainsFunc(c.merge.entries, journaled) {
		r.batch.What = fmt.Sprintf("the batch has leader epoch %d, and the last stored one is %d (its checksum does not cover it)", c.epoch, last)
		c.report.damage(r.batch)
	}
}
