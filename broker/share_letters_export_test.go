package broker

import "golang.org/x/sync/semaphore"

// LetterMemory returns the budget of dead letters and its size.
func (b *Broker) LetterMemory() (*semaphore.Weighted, int64) {
	return b.shares.letterMemory, letterMemoryBytes
}
