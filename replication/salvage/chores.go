package salvage

import (
	"sync/atomic"
	"time"
)

// choreWait bounds how long background work waits for a disk.
const choreWait = 5 * time.Second

// chores is background work by disk. It is repeated later if it is skipped.
type chores map[int][]func()

func (c chores) add(disk int, chore func()) { c[disk] = append(c[disk], chore) }

// run does the work of all disks concurrently. A disk that takes longer than choreWait goes on in the background, and calls
// with the same busy, which has an element for each disk, skip it until it is done.
func (c chores) run(busy []atomic.Bool) {
	started, done := 0, make(chan struct{}, len(c))
	for disk, work := range c {
		if busy[disk].CompareAndSwap(false, true) {
			started++
			go func() {
				for _, chore := range work {
					chore()
				}
				busy[disk].Store(false)
				done <- struct{}{}
			}()
		}
	}
	for timeout := time.After(choreWait); started > 0; started-- {
		select {
		case <-done:
		case <-timeout:
			return
		}
	}
}
