package gateway

import (
	"cmp"
	"context"
	"errors"
	"time"

	"golang.org/x/sync/errgroup"

	"ringlog/broker"
	"ringlog/broker/admission"
	"ringlog/extension"
	"ringlog/internal/base/apistats"
	"ringlog/meta"
)

const cursorsMax = 1000

// Await implements extension.Log.
func (s *session) Await(ctx context.Context, wait time.Duration, cursors ...extension.Cursor) (int, error) {
	ready := -1
	cursors = s.withLineage(cursors...)
	wait = min(max(wait, 0), readWaitMax)
	err := s.do(ctx, apistats.Fetch, wait+operationTimeout, func(ctx context.Context) (err error) {
		if len(cursors) < 1 || len(cursors) > cursorsMax {
			return fail(extension.ErrInvalid, "a wait takes 1 to %d partitions, not %d", cursorsMax, len(cursors))
		}
		ctx, cancel := s.g.untilDrained(ctx)
		defer cancel()
		w := s.newCursorWait(cursors)
		waiting, stop := s.untilInputEnds(ctx)
		defer stop()
		waiting, expire := context.WithTimeout(waiting, wait)
		defer expire()
		if ready, err = w.wait(waiting); ready >= 0 || err != nil {
			return err
		}
		// A watch may not have reported yet, so only the leaders can tell that there is no record.
		if ready, err = w.scan(ctx); ready < 0 && err == nil && wait > 0 && s.inputEnded() {
			return errInputEnded
		}
		return err
	})
	return ready, s.unmarkReported(err, cursors...)
}

// cursorWait is one call of Await.
type cursorWait struct {
	session *session
	cursors []extension.Cursor
	topics  []*broker.Topic
}

func (s *session) newCursorWait(cursors []extension.Cursor) *cursorWait {
	return &cursorWait{session: s, cursors: cursors, topics: make([]*broker.Topic, len(cursors))}
}

// wait returns the index of a cursor that has a record, or -1 and no error when ctx ends.
func (w *cursorWait) wait(ctx context.Context) (int, error) {
	for ctx.Err() == nil {
		if ready, err := w.watch(ctx); ready >= 0 || err != nil && ctx.Err() == nil {
			return ready, err
		}
	}
	return -1, nil
}

// resolve checks the login and the cursors, and looks up their topics.
func (w *cursorWait) resolve() error {
	if err := w.session.admit(); err != nil {
		return err
	}
	for i := range w.cursors {
		if err := w.resolveCursor(i); err != nil {
			return err
		}
	}
	return nil
}

func (w *cursorWait) resolveCursor(i int) error {
	c := w.cursors[i]
	topic, err := w.session.topic(meta.OpRead, c.Topic)
	switch {
	case err != nil:
		return err
	case c.Offset < 0 && c.Offset != extension.Earliest:
		return fail(extension.ErrInvalid, "cannot wait at offset %d of %s-%d: give an offset or Earliest", c.Offset, c.Topic, c.Partition)
	case c.Offset > 0 && w.topics[i] != nil && w.topics[i].ID != topic.ID:
		return errRecreated(topic, c.Partition)
	}
	w.topics[i] = topic
	return cmp.Or(checkTopicID(topic, c), checkPartition(topic, c.Partition))
}

// watch waits at the hub. It returns -1 when the cursors must be checked again, or ctx has ended.
func (w *cursorWait) watch(ctx context.Context) (int, error) {
	_, version, replaced := w.session.g.watchCatalog()
	if err := w.resolve(); err != nil {
		return -1, err
	}
	r := w.session.g.hub.newReader()
	seats, indexes := make([]*seat, 0, len(w.cursors)), make(map[*seat]int, len(w.cursors))
	for i, c := range w.cursors {
		s := w.session.newSeat(w.topics[i].Topic, c.Partition, startOf(c), false)
		s.loadBytes = loadBytesMin
		seats, indexes[s] = append(seats, s), i
		r.add(s)
	}
	defer r.remove(seats...)
	check := time.NewTicker(fetchWaitMax)
	defer check.Stop()
	for {
		for s := r.next(); s != nil; s = r.next() {
			c, _, err := r.records(ctx, s)
			if c == nil && err == nil {
				continue
			}
			i := indexes[s]
			if err := cmp.Or(w.session.admit(), w.resolveCursor(i)); err != nil || w.topics[i].ID != s.feed.topic {
				return -1, err
			}
			if err != nil {
				return -1, err
			}
			return i, nil
		}
		select {
		case <-r.woken:
		case <-ctx.Done():
			return -1, nil
		case <-check.C:
			if err := w.session.admit(); err != nil {
				return -1, err
			}
		case <-replaced:
			var now uint64
			if _, now, replaced = w.session.g.watchCatalog(); now != version {
				return -1, nil
			}
		}
	}
}

// foundAt ends a scan.
type foundAt int

func (foundAt) Error() string { return "gateway: found a record" }

// scan reads one record at each cursor, without a wait. Reading is what tells a record from an aborted one or a marker.
func (w *cursorWait) scan(ctx context.Context) (int, error) {
	if err := cmp.Or(context.Cause(ctx), w.resolve()); err != nil {
		return -1, err
	}
	reads, ctx := errgroup.WithContext(ctx)
	reads.SetLimit(leaderCallsMax)
	for i, c := range w.cursors {
		topic, at := w.topics[i], startOf(c)
		if ctx.Err() != nil {
			break
		}
		reads.Go(func() error {
			var holding admission.Holding
			defer w.session.g.Memory.Give(&holding)
			request := fetchRequest{Topic: topic.ID, Partition: c.Partition, Offset: at.offset, Epoch: at.epoch, BytesMax: 1, Probe: w.session.conn != nil}
			page, err := w.session.readPage(ctx, topic, request, pageLimits{bytesMax: 1, recordsMax: 1}, &holding, func(int) error { return nil })
			if len(page.Records) > 0 {
				return foundAt(i)
			}
			return err
		})
	}
	err := reads.Wait()
	if i, found := errors.AsType[foundAt](err); found {
		return int(i), nil
	}
	return -1, err
}
