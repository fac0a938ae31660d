package gateway

// A subscription is a set of seats at the hub. This file has its loop, which applies the client's login, ACLs and
// quotas to each batch. subscription_topics.go keeps the set up to date.

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"maps"
	"slices"
	"time"

	"ringlog/extension"
	"ringlog/frontend/security"
	"ringlog/internal/base/apistats"
	"ringlog/meta"
)

// loopsMax bounds the running subscriptions of a connection, since each takes a goroutine and its client may ask for any number.
const loopsMax = 10_000

var errTooManyLoops = fail(extension.ErrTooLarge, "cannot subscribe: the connection already runs %d subscriptions; end some, or use another connection", loopsMax)

// subscription implements extension.Subscription.
type subscription struct {
	session   *session
	selection extension.Selection
	named     map[string]bool // selection.Topics

	topics map[meta.TopicID]*followedTopic
	hidden map[meta.TopicID]hiddenTopic
	// catalog is the version of the topic list that topics reflects.
	catalog uint64

	// These are only set during a loop.
	reader *reader
	batch  batch
	budget copyBudget
}

// Subscribe implements extension.Log.
func (s *session) Subscribe(ctx context.Context, topic string, partition int32, offset int64) iter.Seq2[extension.Record, error] {
	return func(yield func(extension.Record, error) bool) {
		sub, err := s.followPatiently(ctx, extension.Selection{Cursors: []extension.Cursor{{Topic: topic, Partition: partition, Offset: offset}}, RequireInRange: true})
		if err == nil {
			next := sub.Cursors()[0] // where a caller that counts offsets would subscribe again
			err = sub.eachRecord(ctx, func(seat *seat, _ *extension.Lineage, r *extension.Record) bool {
				next.Offset, next.Lineage.Epoch = seat.at.offset, seat.at.epoch
				return yield(*r, nil)
			})
			s.mark(next)
			err = s.unmarkReported(err, next)
		}
		if err != nil {
			yield(extension.Record{}, err)
		}
	}
}

// Records implements extension.Subscription.
func (sub *subscription) Records(ctx context.Context) iter.Seq2[extension.Delivery, error] {
	return func(yield func(extension.Delivery, error) bool) {
		err := sub.eachRecord(ctx, func(s *seat, lineage *extension.Lineage, r *extension.Record) bool {
			return yield(extension.Delivery{Topic: s.topic, Partition: s.feed.partition, Record: *r, Lineage: *lineage}, nil)
		})
		if err != nil {
			yield(extension.Delivery{}, err)
		}
	}
}

// eachRecord keeps the seat just after the record in hand, so that a loop may stop at any record.
func (sub *subscription) eachRecord(ctx context.Context, use func(*seat, *extension.Lineage, *extension.Record) bool) error {
	var buffer []extension.Record
	var lineage extension.Lineage // declared here, so that no page escapes to the heap
	return sub.loop(ctx, 0, &buffer, func(s *seat, page extension.Page) bool {
		lineage = page.Lineage
		for i := range page.Records {
			s.at.offset = page.Records[i].Offset + 1
			if !use(s, &lineage, &page.Records[i]) {
				return false
			}
		}
		s.at.offset, buffer = page.Next, nil
		if cap(page.Records)*recordOverhead <= freeBatchBytes || s.backlog { // an idle subscriber keeps little
			clear(page.Records)
			buffer = page.Records[:0]
		}
		return true
	})
}

// Pages implements extension.Subscription.
func (sub *subscription) Pages(ctx context.Context) iter.Seq2[extension.Page, error] {
	return func(yield func(extension.Page, error) bool) {
		err := sub.loop(ctx, sub.selection.Heartbeat, new([]extension.Record), func(_ *seat, page extension.Page) bool { return yield(page, nil) })
		if err != nil {
			yield(extension.Page{}, err)
		}
	}
}

// Cursors implements extension.Subscription.
func (sub *subscription) Cursors() []extension.Cursor {
	cursors := []extension.Cursor{} // nil would not resume; see subscription.start
	add := func(id meta.TopicID, topic string, partition int32, at position) {
		lineage := extension.Lineage{TopicID: id.String(), Epoch: at.epoch}
		cursors = append(cursors, extension.Cursor{Topic: topic, Partition: partition, Offset: at.offset, Lineage: lineage})
	}
	for _, s := range sub.seats() {
		add(s.feed.topic, s.topic, s.feed.partition, s.at)
	}
	for id, hidden := range sub.hidden {
		if hidden.followed != nil && hidden.known {
			for partition, s := range hidden.followed.seats {
				add(id, hidden.name, partition, s.at)
			}
		}
	}
	slices.SortFunc(cursors, func(a, b extension.Cursor) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return cursors
}

// seats returns all seats, sorted by topic and partition.
func (sub *subscription) seats() (seats []*seat) {
	for _, t := range sub.topics {
		seats = slices.AppendSeq(seats, maps.Values(t.seats))
	}
	slices.SortFunc(seats, func(a, b *seat) int {
		return cmp.Or(cmp.Compare(a.topic, b.topic), cmp.Compare(a.feed.partition, b.feed.partition))
	})
	return seats
}

// loop calls use with each batch until it returns false, and with a nil seat at each heartbeat. The records of a page
// are appended to *buffer.
func (sub *subscription) loop(ctx context.Context, heartbeat time.Duration, buffer *[]extension.Record, use func(*seat, extension.Page) bool) error {
	if sub.reader != nil {
		return fail(extension.ErrInvalid, "another loop already ranges over the subscription")
	}
	running := sub.session.loops.Add(1)
	defer sub.session.loops.Add(-1)
	if sub.session.conn != nil && running > loopsMax {
		return public(ctx, errTooManyLoops)
	}
	g := sub.session.g
	sub.reader = g.hub.newReader()
	for _, s := range sub.seats() {
		sub.reader.add(s)
	}
	defer func() {
		sub.reader.remove(sub.seats()...)
		sub.budget.release()
		sub.reader = nil
	}()
	checks := time.NewTicker(fetchWaitMax)
	defer checks.Stop()
	var beat <-chan time.Time
	var beats *time.Ticker
	if heartbeat > 0 {
		beats = time.NewTicker(heartbeat)
		defer beats.Stop()
		beat = beats.C
	}
	var s *seat // in hand
	for {
		replaced, err := sub.refresh()
		if g.draining.Err() != nil {
			err = errStopping
		}
		if err = cmp.Or(ctx.Err(), err); err != nil {
			return public(ctx, err)
		}
		if s == nil || s.reader == nil {
			s = sub.reader.next()
		}
		if s == nil {
			sub.budget.release()
			select {
			case <-sub.reader.woken:
			case <-replaced:
			case <-ctx.Done():
			case <-g.draining.Done():
			case <-checks.C:
				err = sub.checkAccess()
			case <-beat:
				if !use(nil, extension.Page{}) {
					return nil
				}
			}
			if err != nil {
				return public(ctx, err)
			}
			continue
		}
		page, err := sub.nextPage(ctx, s, *buffer)
		if err != nil {
			if err := sub.failed(s, err); err != nil {
				return public(ctx, err)
			}
			continue
		}
		if len(page.Records) == 0 {
			s = nil
			continue
		}
		sub.session.noteRead(page, true)
		sub.budget.handOver()
		if !use(s, page) {
			return nil
		}
		sub.budget.release()
		if beats != nil {
			beats.Reset(heartbeat)
		}
		if !s.midChunk { // a chunk is finished while it is still cached, and then other partitions get their turn
			sub.reader.add(s)
			s = nil
		}
	}
}

// nextPage returns the next batch of a seat, after waiting for quotas and memory. If the page is empty, a watch has
// the seat. While it waits, it refers to no chunk.
func (sub *subscription) nextPage(ctx context.Context, s *seat, buffer []extension.Record) (extension.Page, error) {
	session, b := sub.session, &sub.batch
	defer b.release()
	for {
		c, records, err := sub.reader.records(ctx, s)
		if c == nil {
			return extension.Page{}, err
		}
		began := time.Now()
		heapMax := session.security.FetchBytesMax(session.clientID, copyBytesMax)
		b.choose(&session.g.hub, c, records, heapMax)
		held := sub.budget.tryHold(b.size)
		if !held && b.size.count > 1 {
			b.choose(&session.g.hub, c, records, min(heapMax, freeBatchBytes))
			held = sub.budget.tryHold(b.size)
		}
		// The check follows the choice, so that it uses ACLs that are no older than any of the chosen chunks.
		if err := cmp.Or(session.admit(), sub.checkTopic(s)); err != nil {
			sub.budget.release()
			return extension.Page{}, err
		}
		size := b.size
		if !held {
			b.release()
			if err := sub.budget.wait(ctx, size); err != nil {
				return extension.Page{}, err
			}
			continue
		}
		if err = session.security.Spend(security.RequestPercent, session.clientID, 0); err == nil {
			err = session.security.Spend(security.FetchRate, session.clientID, size.wireBytes())
		}
		if err != nil {
			b.release()
			sub.budget.release()
			session.g.Stats.Request(apistats.Fetch, began, true)
			if err := session.g.waitOutQuota(ctx, err); err != nil {
				return extension.Page{}, err
			}
			continue
		}
		page := b.take(s, buffer)
		session.oweTime(began)
		session.g.Stats.Request(apistats.Fetch, began, false)
		return page, nil
	}
}

// waitOutQuota returns err, unless that is a quota which it can wait for.
func (g *Gateway) waitOutQuota(ctx context.Context, err error) error {
	if failure := translate(err); failure.RetryAfter > 0 {
		return g.sleep(ctx, failure.RetryAfter)
	}
	return err
}

// failed returns the error that ends the loop after a seat has failed, or nil if the seat's topic has been dropped or
// the seat must try again.
func (sub *subscription) failed(s *seat, err error) error {
	if _, leaderless := errors.AsType[leaderlessError](err); leaderless && sub.topics[s.feed.topic].whole {
		return nil // the read has already waited for a leader, so the loop does not spin
	}
	if errors.Is(err, extension.ErrNotFound) { // a shared read does not know why the subscriber wants the topic
		err = cmp.Or(sub.checkTopic(s), err)
	}
	if errors.Is(err, errDeselected) {
		sub.drop(s.feed.topic)
		return nil
	}
	sub.session.g.Stats.Request(apistats.Fetch, time.Now(), !errors.Is(err, context.Canceled))
	if failure := translate(err); failure.Code == extension.ErrOutOfRange {
		sub.resume(s, failure.Resume)
	}
	return sub.session.unmarkReported(err, sub.selection.Cursors...)
}
