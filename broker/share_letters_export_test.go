package broker

import (
	"golang.org/x/sync/semaphore"

	"ringlog/broker/internal/queue"
)

// LetterMemory returns the budget of dead letters and its size.
func (b *Broker) LetterMemory() (*semaphore.Weighted, int64) {
	return b.queues.LetterMemory, queue.LetterMemoryBytes
}

// SetCheckCopy replaces Options.CheckCopy. REQUIRES: no dead letter is pending.
func (b *Broker) SetCheckCopy(check func(source, target string) error) {
	b.queues.Options.CheckCopy = check
}

// StartCopyScan does what a startup with an authorizer does.
func (b *Broker) StartCopyScan() {
	b.SetCheckCopy(func(_, _ string) error { return nil })
	b.node.Background.Go(b.queues.ScanCopies)
}

// SetDiskAccepted replaces Options.DiskAcceptedMillis. REQUIRES: no queue is loading.
func (b *Broker) SetDiskAccepted(millis int64) { b.queues.Options.DiskAcceptedMillis = millis }

// CopyScanner returns a function that makes one step of a new scan and returns its position.
func (b *Broker) CopyScanner(id SharePartition) func() int64 {
	var scan queue.CopyScan
	return func() int64 {
		b.queues.AdvanceCopyScan(id, &scan)
		return scan.Next
	}
}

// HasOutOfRangeFetches reports whether the lag monitor knows of a fetch of deleted records.
func (b *Broker) HasOutOfRangeFetches() bool { return !b.lag.OutOfRangeFetches.Empty() }
