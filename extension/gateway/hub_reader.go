package gateway

import (
	"cmp"
	"context"
	"slices"
	"time"

	"ringlog/broker/admission"
	"ringlog/extension"
	"ringlog/meta"
)

// A seat's loads grow while it reads them to their end, and shrink when the cache drops one before that.
const loadBytesMin, loadBytesFirst = admission.SmallBytes, 4 * admission.SmallBytes

// loadWaitMax is how long one seat's load may hold up the reader's other seats.
const loadWaitMax = time.Second

// seat is a reader's position in a feed. It is in the reader's queue, in a watch, or in the hands of the reader.
type seat struct {
	feed   feed
	topic  string
	at     position
	reader *reader
	// watch is the flight that the seat waits for, or whose result it has yet to take.
	watch *flight
	// outOfRange is what the leader said of the seat's cursor at Follow, until a loop has reported it.
	outOfRange error
	// backlog says that records are known to follow, and midChunk that the last batch ended within a chunk.
	backlog, midChunk bool
	loadBytes         int
}

func (s *session) newSeat(topic *meta.Topic, partition int32, at position, uncommitted bool) *seat {
	f := feed{topic: topic.ID, partition: partition, uncommitted: uncommitted, inProcess: s.conn == nil}
	return &seat{feed: f, topic: topic.Name, at: at, loadBytes: loadBytesFirst}
}

// reader serves the seats of one subscription or wait in turn. One goroutine uses it.
type reader struct {
	hub *hub
	// woken gets a value when a watch has queued a seat.
	woken chan struct{}
	// queue has the seats that may have records. It is guarded by hub.mu.
	queue []*seat
}

func (h *hub) newReader() *reader { return &reader{hub: h, woken: make(chan struct{}, 1)} }

// add queues a seat.
func (r *reader) add(s *seat) {
	r.hub.mu.Lock()
	defer r.hub.mu.Unlock()
	s.reader = r
	r.queue = append(r.queue, s)
}

func (r *reader) readyLocked(s *seat) {
	r.queue = append(r.queue, s)
	select {
	case r.woken <- struct{}{}:
	default:
	}
}

// next takes a seat from the queue, or returns nil.
func (r *reader) next() *seat {
	r.hub.mu.Lock()
	defer r.hub.mu.Unlock()
	if len(r.queue) == 0 {
		return nil
	}
	s := r.queue[0]
	if len(r.queue) == 1 { // keeps the array
		r.queue = r.queue[:0]
	} else {
		r.queue = r.queue[1:]
	}
	return s
}

// remove takes seats out of their watches and the queue. They keep their positions.
func (r *reader) remove(seats ...*seat) {
	r.hub.mu.Lock()
	defer r.hub.mu.Unlock()
	for _, s := range seats {
		if s.watch != nil {
			delete(s.watch.seats, s)
		}
		s.watch, s.reader = nil, nil
	}
	r.queue = slices.DeleteFunc(r.queue, func(s *seat) bool { return s.reader == nil })
}

// records returns the next records of a seat that the reader has in hand, and their chunk. It does not move the seat
// past them. If there are none, it returns nil and a watch has the seat.
func (r *reader) records(ctx context.Context, s *seat) (*chunk, []extension.Record, error) {
	if err := s.outOfRange; err != nil {
		s.outOfRange = nil
		return nil, nil, err
	}
	if watch := s.watch; watch != nil {
		s.watch = nil
		if err := s.land(watch); err != nil {
			return nil, nil, err
		}
	}
	for {
		c, load := r.hub.request(s)
		if load != nil {
			if s.midChunk {
				s.loadBytes = max(s.loadBytes/2, loadBytesMin)
			} else {
				s.loadBytes = min(s.loadBytes*2, pageBytesMax)
			}
			select {
			case <-load.loaded:
			case <-time.After(loadWaitMax):
				if r.hub.wakeAfter(load, s) {
					return nil, nil, nil
				}
			case <-ctx.Done():
				return nil, nil, context.Cause(ctx)
			}
			if err := s.land(load); err != nil {
				return nil, nil, err
			}
			if c = load.chunk; c == nil {
				continue
			}
		}
		if c == nil {
			return nil, nil, nil
		}
		if records := c.recordsFrom(s.at.offset); len(records) > 0 {
			return c, records, nil
		}
		s.finish(c)
	}
}

// land takes the result of a flight.
func (s *seat) land(f *flight) error {
	if f.err == nil {
		s.at, s.backlog = f.resume, f.found
	}
	return f.err
}

// finish moves the seat to the end of a chunk.
func (s *seat) finish(c *chunk) {
	s.at, s.backlog, s.midChunk = c.to, c.to.offset < c.page.HighWatermark, false
}

func (c *chunk) recordsFrom(offset int64) []extension.Record {
	i, _ := slices.BinarySearchFunc(c.page.Records, offset, func(r extension.Record, offset int64) int { return cmp.Compare(r.Offset, offset) })
	return c.page.Records[i:]
}
