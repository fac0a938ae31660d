package dump

import (
	"fmt"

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
