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
