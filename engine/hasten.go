package engine

import "context"

// Hasten answers every parked Read now, with what is there, and from now on
// parks none: a broker that stops owes its consumers their answers and has no
// time to wait for records.
func (e *Engine) Hasten(ctx context.Context) error {
	return e.callAll(ctx, func(_ *job, s *shard) error {
		reads := &s.reads
		reads.hasty = true
		s.joins.stop()
		for l := range s.logs.all {
			reads.shut(l)
		}
		return nil
	})
}
