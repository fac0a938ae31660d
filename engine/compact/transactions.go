package compact

import "ringlog/record"

// Transactions lets a pass resolve transactions: it drops aborted batches and rewrites committed ones as plain batches.
// No record then depends on a marker, so markers expire like tombstones. A nil *Transactions resolves nothing.
type Transactions struct {
	// Aborted reports whether a transactional batch was aborted.
	Aborted func(record.Batch) bool
	// KeepMarkersFrom is the offset from which markers stay: recovery may still replay them, or they end the log.
	KeepMarkersFrom int64
	// ExpiredEnd is set to the offset after the last marker that was dropped.
	ExpiredEnd int64
}

func (t *Transactions) resolves(batch record.Batch) bool {
	return t != nil && batch.Transactional() && !batch.Control()
}

func (t *Transactions) aborted(batch record.Batch) bool { return t.resolves(batch) && t.Aborted(batch) }

// addMarker keeps a control batch, starts its retention period, or drops it.
func (c *Copier) addMarker(batch record.Batch) error {
	t := c.rules.Transactions
	switch _, hasHorizon := batch.DeleteHorizon(); {
	case t == nil || c.rules.Skipped || batch.BaseOffset() >= t.KeepMarkersFrom:
		c.copy(batch)
	case c.rules.expired(batch):
		t.ExpiredEnd = c.next
		c.cover(batch)
	case hasHorizon || batch.RecordCount() != 1:
		c.copy(batch)
	default:
		c.keep = append(c.keep[:0], true)
		built, err := c.rebuild(batch, after(c.rules.NowMillis, c.rules.TombstoneMillis))
		if err != nil {
			return err
		}
		c.changed = true
		c.begin(built, false)
	}
	return nil
}
