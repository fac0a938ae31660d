package lab

import (
	"context"
	"time"

	"ringlog/perf/pacer"
)

// handler stands in for the application behind one consumer. It takes ConsumerCost for each
// record, one at a time. It waits instead of computing, so that one generator can run many.
type handler struct {
	job   *Job
	pacer pacer.Pacer
	// busyUntil advances by exactly the cost, so late wake-ups do not add up.
	busyUntil time.Time
}

func newHandler(job *Job) *handler { return &handler{job: job} }

// handle counts a record as consumed once its cost has passed.
func (h *handler) handle(ctx context.Context, value []byte, fetched time.Time) error {
	if h.job.ConsumerCost.Duration == 0 || h.job.Scan {
		h.job.Received(value, fetched)
		return nil
	}
	if fetched.After(h.busyUntil) {
		h.busyUntil = fetched
	}
	h.busyUntil = h.busyUntil.Add(h.job.ConsumerCost.Duration)
	if err := h.pacer.Wait(ctx, h.busyUntil); err != nil {
		return err
	}
	h.job.Received(value, time.Now())
	return nil
}

func (h *handler) close() { h.pacer.Close() }
