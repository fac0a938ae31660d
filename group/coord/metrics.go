package coord

import (
	"sync/atomic"
	"time"
)

// Metrics are a runtime's figures.
type Metrics struct {
	// Partitions is how many partitions this broker leads.
	Partitions atomic.Int64
	// Loading is how many of them are being replayed or wait for that.
	Loading atomic.Int64
	// Loads counts the logs replayed to the end, LoadFailures those that could not be.
	Loads, LoadFailures atomic.Int64
	// LoadedRecords counts the records replayed.
	LoadedRecords atomic.Int64
	// Requests counts what machines were asked, Refused what was answered without them.
	Requests, Refused atomic.Int64
	// Appends counts batches appended, AppendedRecords the records in them, AppendFailures the batches that did
	// not become committed.
	Appends, AppendedRecords, AppendFailures atomic.Int64
	// HeldBytes is about how much memory all machines hold.
	HeldBytes atomic.Int64
	// ReclaimableBytes is the part of HeldBytes that machines report as a Reclaimer.
	ReclaimableBytes atomic.Int64
	// Panics counts machines thrown away because of a fault of ours.
	Panics atomic.Int64
}

// Metrics returns the runtime's figures, which go on counting. With several workers, Requests, Appends and AppendedRecords
// are updated by this call and once a second.
func (r *Runtime) Metrics() *Metrics {
	r.collect()
	return &r.metrics
}

// collect moves the workers' counts to the totals. A single worker writes the totals itself.
func (r *Runtime) collect() {
	if len(r.workers) == 1 {
		return
	}
	r.collecting.Lock()
	defer r.collecting.Unlock()
	for _, w := range r.workers {
		r.metrics.Requests.Add(w.traffic.Requests.Swap(0))
		r.metrics.Appends.Add(w.traffic.Appends.Swap(0))
		r.metrics.AppendedRecords.Add(w.traffic.AppendedRecords.Swap(0))
	}
}

func (r *Runtime) collectPeriodically() {
	for ticks := time.Tick(time.Second); ; r.collect() {
		select {
		case <-ticks:
		case <-r.closing.Done():
			return
		}
	}
}

// Waiting is how many requests no machine has seen yet.
func (r *Runtime) Waiting() (count int) {
	for _, w := range r.workers {
		count += w.inbox.waiting()
	}
	return count
}
