package native

import (
	"hash/crc32"
	"sync"
	"sync/atomic"

	"ringlog/broker"
	"ringlog/frontend"
	wire "ringlog/internal/nativewire"
	"ringlog/meta"
)

// watch is a session's interest in metadata changes.
type watch struct {
	// topics is a one-word Bloom filter of topic names. A false positive costs one Metadata request.
	// A notification clears it, so a client gets at most one per Metadata request.
	topics atomic.Uint64
}

const everyTopic = ^uint64(0)

func topicBit(name string) uint64 { return 1 << (crc32.ChecksumIEEE([]byte(name)) % 64) }

func (w *watch) add(names []string) {
	for _, name := range names {
		w.topics.Or(topicBit(name))
	}
}

// watchers notifies sessions of new images. Its goroutine runs only while there are sessions.
type watchers struct {
	mu       sync.Mutex
	sessions map[*session]struct{}
	stop     chan struct{}
	changes  atomic.Pointer[changeLog] // replaced when the goroutine starts
}

func (w *watchers) add(s *session) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.sessions) == 0 {
		w.sessions, w.stop = map[*session]struct{}{}, make(chan struct{})
		w.changes.Store(newChangeLog(s.broker.Image()))
		go w.run(s.broker, w.changes.Load(), w.stop)
	}
	w.sessions[s] = struct{}{}
}

func (w *watchers) remove(s *session) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if delete(w.sessions, s); len(w.sessions) == 0 {
		close(w.stop)
	}
}

func (w *watchers) run(b *broker.Broker, changes *changeLog, stop <-chan struct{}) {
	for {
		image, replaced := b.WatchImage()
		w.catchUp(changes, image)
		select {
		case <-replaced:
		case <-stop:
			return
		}
	}
}

func (w *watchers) catchUp(changes *changeLog, image *meta.Image) {
	if changed := changes.advance(image); changed != 0 {
		w.notify(changed, image.Index)
	}
}

func (w *watchers) notify(changed, index uint64) {
	parts := [][]byte{new(wire.Codec).AppendFrame(nil, wire.Header{Kind: wire.KindChanged}, &wire.Changed{Index: index})}
	w.mu.Lock()
	defer w.mu.Unlock()
	for s := range w.sessions {
		if s.watch.topics.Load()&changed != 0 {
			s.watch.topics.Store(0)
			s.pusher.Push(frontend.Reply{Parts: parts})
		}
	}
}
