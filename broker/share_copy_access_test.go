package broker_test

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"ringlog/group/share"
	"ringlog/meta"
	"ringlog/record"
)

// denyCopiesOf returns an Options.CheckCopy that rejects one source.
func denyCopiesOf(denied string) func(source, target string) error {
	return func(source, _ string) error {
		if source == denied {
			return errors.New("denied")
		}
		return nil
	}
}

func (q queueRig) rejectOneJob() {
	q.acquireCompressed(func(b *record.Builder, now int64) { b.Append(now, []byte("job"), nil) }).ack(0, 0, share.Reject)
	settle()
}

func TestOnlyCopiesUnderACLsRecordTheirSources(t *testing.T) {
	for name, c := range map[string]struct {
		settings []string
		check    func(source, target string) error
		copied   bool
		sources  string
	}{
		"copied":        {copiesToLetters, denyCopiesOf(""), true, "first orders"},
		"copies off":    {copiesToLetters[:1], denyCopiesOf(""), false, ""},
		"no authorizer": {copiesToLetters, nil, true, ""},
		"source denied": {copiesToLetters, denyCopiesOf("orders"), false, ""},
		"origin denied": {copiesToLetters, denyCopiesOf("first"), false, ""},
	} {
		t.Run(name, func(t *testing.T) {
			withQueue(t, c.settings, func(q queueRig) {
				q.commit(meta.RaiseLevel{Level: meta.LevelMax})
				q.commit(meta.RecordCopySources{Topic: q.orders.Topic, Sources: []string{"first"}})
				q.nodes[1].SetCheckCopy(c.check)
				q.createDeadLetterTopic("dlq.orders")
				q.rejectOneJob()
				if got := q.letters("dlq.orders"); len(got) != 1 || strings.HasPrefix(got[0], "job=") != c.copied {
					q.Errorf("letters %q", got)
				}
				if got := strings.Join(q.nodes[1].Image().CopySources("dlq.orders"), " "); got != c.sources {
					q.Errorf("sources %q, want %q", got, c.sources)
				}
			})
		})
	}
}

func TestOnlyTheFirstCopyWaitsForTheQuorum(t *testing.T) {
	withQueue(t, copiesToLetters, func(q queueRig) {
		expect := func(want int) {
			q.Helper()
			if pass(time.Minute); len(q.letters("dlq.orders")) != want {
				q.Errorf("letters %q, want %d", q.letters("dlq.orders"), want)
			}
		}
		q.commit(meta.RaiseLevel{Level: meta.LevelMax})
		q.nodes[1].SetCheckCopy(denyCopiesOf(""))
		q.createDeadLetterTopic("dlq.orders")
		q.copySources.shut()
		q.rejectOneJob()
		expect(0)
		q.copySources.open()
		expect(1)
		q.copySources.shut()
		q.join("fresh", "orders")
		q.acquireCompressed(func(b *record.Builder, now int64) { b.Append(now, nil, nil) }).ack(1, 1, share.Reject)
		expect(2)
	})
}

func TestGrantBeforeTheSourceIsRecordedOmitsTheCopy(t *testing.T) {
	withQueue(t, copiesToLetters, func(q queueRig) {
		q.commit(meta.RaiseLevel{Level: meta.LevelMax})
		q.nodes[1].SetCheckCopy(func(_, target string) error {
			if len(q.nodes[1].Image().CopySources(target)) > 0 {
				return errors.New("denied")
			}
			return nil
		})
		q.createDeadLetterTopic("dlq.orders")
		q.rejectOneJob()
		pass(time.Minute)
		if got := q.letters("dlq.orders"); len(got) != 1 || strings.HasPrefix(got[0], "job=") {
			q.Errorf("letters %q", got)
		}
	})
}

func TestReasonWithoutACopyRecordsItsSource(t *testing.T) {
	withQueue(t, copiesToLetters[:1], func(q queueRig) {
		q.commit(meta.RaiseLevel{Level: meta.LevelMax})
		q.nodes[1].SetCheckCopy(denyCopiesOf(""))
		q.createDeadLetterTopic("dlq.orders")
		w := q.acquireCompressed(func(b *record.Builder, now int64) { b.Append(now, nil, nil) })
		q.check(w.try(share.Ack{Type: share.Reject, Reason: "quotes the record"}))
		if settle(); len(q.nodes[1].Image().CopySources("dlq.orders")) != 1 {
			q.Error("a later reader would get the reason")
		}
	})
}

func TestGrantBeforeAnotherPartitionRecordsTheSourceOmitsTheCopy(t *testing.T) {
	withQueue(t, copiesToLetters, func(q queueRig) {
		q.commit(meta.RaiseLevel{Level: meta.LevelMax})
		q.createDeadLetterTopic("dlq.orders")
		q.commit(meta.RecordCopySources{Topic: q.nodes[1].topic("dlq.orders").ID, Sources: []string{"orders"}})
		var granted atomic.Bool
		q.nodes[1].SetCheckCopy(func(_, _ string) error {
			if granted.Swap(true) {
				return errors.New("denied")
			}
			return nil
		})
		q.rejectOneJob()
		pass(time.Minute)
		if got := q.letters("dlq.orders"); len(got) != 1 || strings.HasPrefix(got[0], "job=") {
			q.Errorf("letters %q", got)
		}
	})
}
