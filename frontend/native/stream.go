package native

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"ringlog/broker"
	"ringlog/frontend"
	"ringlog/internal/base/limits"
	wire "ringlog/internal/nativewire"
	"ringlog/meta"
	"ringlog/record"
)

const (
	pushBytesMax = 1 << 20 // per Records frame, unless a single batch is larger
	// fetchWait is how often an idle subscription checks that this broker still leads its partitions.
	fetchWait = 5 * time.Second
	// subscribedMax bounds the partitions of all subscriptions, not counting the first subscribedFree of each.
	subscribedMax  = 128 << 10
	subscribedFree = 64
)

// subscription is the state of one Subscribe request.
type subscription struct {
	id      uint32
	credit  int64
	cursors []cursor
	counted int64 // against subscribedMax
	rotate  int   // the cursor that is read first, so that a busy partition cannot starve the others

	readCommitted bool
	rack          []byte
}

type cursor struct {
	wire.Position
	wire.Source
	index int32 // in the request
}

func (s *subscription) cursorOfPart(part int) *cursor {
	return &s.cursors[(s.rotate+part)%len(s.cursors)]
}

// stream runs a connection's subscription as a cycle without a goroutine: fetch, push, and fetch again
// once the push is written. At most one cycle is active, which bounds the memory of a connection.
type stream struct {
	session *session

	mu        sync.Mutex
	current   *subscription
	serving   *subscription // of the active cycle, or nil
	starting  bool          // fetch.Start has not returned
	fetched   bool          // the fetch has completed
	throttled bool          // over the fetch quota

	began   time.Time // of the active cycle
	push    recordsPush
	done    func(*broker.Fetch)
	written func()
}

func (t *stream) init(s *session) { t.session, t.done, t.written = s, t.onFetched, t.onWritten }

func (s *session) subscribe(h wire.Header, body []byte) error {
	var request wire.SubscribeV2
	message := wire.Message(&request)
	if h.Kind == wire.KindSubscribe {
		message = &request.Subscribe
	}
	if err := s.codec.Decode(body, message); err != nil {
		return err
	}
	s.stream.replace(nil)
	sub, err := s.protocol.newSubscription(h.ID, &request)
	s.respond(h, &wire.Empty{}, err)
	s.stream.replace(sub)
	return nil
}

func (p *Protocol) newSubscription(id uint32, request *wire.SubscribeV2) (*subscription, error) {
	if request.Isolation > wire.ReadCommitted {
		return nil, errUnknownVariant
	}
	counted := int64(max(len(request.Positions)-subscribedFree, 0))
	if limits.NativeSubscriptions.CountIf(p.subscribed.Add(counted) > subscribedMax && counted > 0) {
		p.subscribed.Add(-counted)
		return nil, fmt.Errorf("%w: more than %d subscribed partitions", wire.CodeUnavailable, subscribedMax)
	}
	sub := &subscription{id: id, credit: int64(request.Credit), counted: counted, cursors: make([]cursor, len(request.Positions))}
	sub.readCommitted, sub.rack = request.Isolation == wire.ReadCommitted, []byte(request.Rack)
	for i, position := range request.Positions {
		sub.cursors[i] = cursor{position, wire.Source{LeaderEpoch: wire.NoEpoch}, int32(i)}
	}
	for i, source := range request.Sources {
		sub.cursors[i].Source = source
	}
	return sub, nil
}

func (s *session) credit(h wire.Header, body []byte) error {
	var credit wire.Credit
	if err := s.codec.Decode(body, &credit); err != nil {
		return err
	}
	t := &s.stream
	t.mu.Lock()
	if t.current != nil && t.current.id == h.ID {
		t.current.credit += int64(credit.Bytes)
	}
	t.mu.Unlock()
	t.advance()
	return nil
}

// replace ends the current subscription and starts next, which may be nil.
func (t *stream) replace(next *subscription) {
	t.mu.Lock()
	switch {
	case t.current == nil:
	case t.current != t.serving:
		t.session.protocol.subscribed.Add(-t.current.counted)
	case !t.starting && !t.fetched:
		t.push.fetch.Cancel()
	}
	if t.current = next; t.serving == nil {
		t.push = recordsPush{}
	}
	t.mu.Unlock()
	t.advance()
}

// advance starts a cycle if none is active and the subscription has credit.
func (t *stream) advance() {
	t.mu.Lock()
	sub := t.current
	if t.serving != nil || sub == nil || sub.credit <= 0 || len(sub.cursors) == 0 || t.paused() {
		t.mu.Unlock()
		return
	}
	f := t.newFetch(sub)
	t.serving, t.push.fetch, t.starting, t.fetched = sub, f, true, false
	t.mu.Unlock()

	t.began = time.Now()
	f.Start(t.session.ctx)

	t.mu.Lock()
	t.starting = false
	fetched := t.fetched
	if !fetched && t.current != sub {
		f.Cancel()
	}
	t.mu.Unlock()
	if fetched {
		t.send()
	}
}

func (t *stream) newFetch(sub *subscription) *broker.Fetch {
	b := t.session.broker
	f := b.NewFetch()
	f.SkipRemoved, f.ReadCommitted = true, sub.readCommitted
	f.BytesMin, f.BytesMax, f.Wait, f.Done = 1, int(min(sub.credit, pushBytesMax)), fetchWait, t.done
	f.BytesMax = t.session.security.FetchBytesMax(t.session.clientID, f.BytesMax)
	f.SetRack(sub.rack)
	for i := range sub.cursors {
		c, part := sub.cursorOfPart(i), f.Add()
		part.Partition, part.Offset, part.BytesMax = c.Partition.Number, c.Offset, f.BytesMax
		part.LeaderEpoch, part.NoRedirect = c.LeaderEpoch, c.NoRedirect != 0
		part.Topic, part.Err = t.session.topicFor(meta.OpRead, c.Partition.Topic)
	}
	return f
}

// onFetched leaves sending to advance if that is still inside fetch.Start.
func (t *stream) onFetched(*broker.Fetch) {
	t.mu.Lock()
	t.fetched = true
	starting := t.starting
	t.mu.Unlock()
	if !starting {
		t.send()
	}
}

func (t *stream) send() {
	sub := t.serving
	t.session.dropRevoked(t.push.fetch)
	t.session.checkSources(t.push.fetch)
	t.charge()
	t.count()
	bytes := t.push.encode(sub)
	sub.moveCursors(t.push.fetch)
	t.mu.Lock()
	sub.credit -= int64(bytes)
	t.mu.Unlock()
	if !t.session.pusher.Push(frontend.Reply{Parts: t.push.parts, Loan: &t.push, Release: t.written}) {
		t.endCycle()
	}
}

// moveCursors advances past the fetched batches and drops the partitions that failed.
func (s *subscription) moveCursors(f *broker.Fetch) {
	first := -1
	for i := range f.Parts {
		part, c := &f.Parts[i], s.cursorOfPart(i)
		if first < 0 && (part.Bytes > 0 || part.Withheld) { // withheld batches have used the byte limit too
			first = i
		}
		if c.Code = codeOf(part.Err); part.Bytes == 0 {
			continue
		}
		for rest := record.Batch(part.Batches[len(part.Batches)-1]); len(rest) > 0; rest = rest[rest.SizeBytes():] {
			c.Offset = rest.LastOffset() + 1
		}
	}
	s.rotate = (s.rotate + first + 1) % len(s.cursors)
	s.cursors = slices.DeleteFunc(s.cursors, func(c cursor) bool { return c.Code != 0 })
}

func (t *stream) onWritten() {
	if restored := t.push.restored; restored != nil { // the connection closed during a disk read
		go func() {
			<-restored
			t.endCycle()
		}()
		return
	}
	t.endCycle()
	t.advance()
}

func (t *stream) endCycle() {
	t.push.fetch.Release()
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.serving != t.current {
		t.session.protocol.subscribed.Add(-t.serving.counted)
		t.push = recordsPush{}
	}
	t.serving = nil
}
