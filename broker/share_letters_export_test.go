package broker

import "golang.org/x/sync/semaphore"

// LetterMemory returns the budget of dead letters and its size.
func (b *Broker) LetterMemory() (*semaphore.Weighted, int64) {
	return b.shares.letterMemory, letterMemoryBytes
}

// SetCheckCopy replaces Options.CheckCopy. REQUIRES: no dead letter is pending.
func (b *Broker) SetCheckCopy(check func(source, target string) error) { b.options.CheckCopy = check }

// StartCopyScan does what a startup with an authorizer does.
func (b *Broker) StartCopyScan() {
	b.SetCheckCopy(func(_, _ string) error { return nil })
	b.reconciler.retry.Go(b.scanCopies)
}

// SetDiskAccepted replaces Options.DiskAcceptedMillis. REQUIRES: no queue is loading.
func (b *Broker) SetDiskAccepted(millis int64) { b.options.DiskAcceptedMillis = millis }

// CopyScanner returns a function that makes one step of a new scan and returns its position.
func (b *Broker) CopyScanner(id SharePartition) func() int64 {
	var scan copyScan
	return func() int64 {
		b.advanceCopyScan(id, &scan)
		return scan.next
	}
}

// HasOutOfRangeFetches reports whether the lag monitor knows of a fetch of deleted records.
func (b *Broker) HasOutOfRangeFetches() bool { return b.lag.falls.noteBelow.Load() != nil }
