//go:build !race

package buffer

import (
	"testing"
	"testing/synctest"
)

func TestReleaseLeavesABoundedNumberOfExposedPagesToTheBackground(t *testing.T) {
	const pages, queuedMax = 16, 4
	p := NewPool(t.Name(), pages*hugePageBytes)
	p.poison = nil
	exposed := make(chan *Buffer, pages)
	p.mu.warmth = warmth{aheadBytes: queuedMax * hugePageBytes, exposed: exposed}
	var held []*Buffer
	for range pages {
		held = append(held, p.TryGet(hugePageBytes))
	}
	if p.WantsEarlyRelease(held[0]) {
		t.Error("a page that was never sent can be reused at once, and should stay cached")
	}
	for i, b := range held[:queuedMax+1] {
		b.Bytes()[0] = 1
		id, _ := p.HugePage(b.Bytes())
		if p.Expose(id); p.WantsEarlyRelease(b) != (i < queuedMax/2) {
			t.Errorf("WantsEarlyRelease is %v with %d pages queued", p.WantsEarlyRelease(b), i)
		}
		b.Release()
	}
	if b := p.TryGet(hugePageBytes); b == nil || b.Bytes()[0] != 0 || p.TryGet(1) != nil {
		t.Fatal("exactly the page beyond the limit should be replaced and free")
	}
	close(exposed)
	if p.replaceQueued(exposed); residentChunks(t, p, queuedMax) != queuedMax || p.mu.replacingBytes != 0 {
		t.Errorf("%d new pages are resident, and %d bytes are still queued", residentChunks(t, p, queuedMax), p.mu.replacingBytes)
	}
	for range queuedMax {
		if b := p.tryGetWarm(hugePageBytes); b == nil || b.Bytes()[0] != 0 {
			t.Fatal("a queued page was lost, or came back without being replaced")
		}
	}
}

func TestKeepWarmReturnsOnlyAfterItsQueuedPagesAreFree(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const pages, queued = 8, 2
		p := NewPool(t.Name(), pages*hugePageBytes)
		var held []*Buffer
		for b := p.TryGet(hugePageBytes); b != nil; b = p.TryGet(hugePageBytes) {
			id, _ := p.HugePage(b.Bytes())
			p.Expose(id)
			held = append(held, b)
		}
		stop, resume, closed := make(chan struct{}), make(chan struct{}), make(chan error, 1)
		p.Notify(func() { <-resume }) // holds up the background after its first page
		go func() {
			p.KeepWarm(stop, queued*hugePageBytes)
			closed <- p.Close()
		}()
		for i, b := range held {
			if i == queued {
				close(stop) // the remaining pages must not go to the closed queue
			}
			synctest.Wait()
			b.Release()
		}
		close(resume)
		if err := <-closed; err != nil {
			t.Error(err)
		}
	})
}
