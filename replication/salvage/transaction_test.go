package salvage

import (
	"errors"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ringlog/engine"
	"ringlog/meta"
	"ringlog/record"
)

// addTransaction sets aside all batches of the producer p.
func (l *testLog) addTransaction(request Request) error {
	request.Topic, request.TopicID, request.Log = "orders", meta.TopicID{l.id[0]}, l.id
	return l.AddTransaction(l.Context(), 0, request, int64(len(l.batches)), 1, l.source())
}

func TestTransactionFixture(t *testing.T) {
	const fixture = "testdata/lost-outcome"
	r := newRig(t)
	r.check(r.newLog(1, "1pq2 Qpp22").addTransaction(Request{From: 1}))
	want := r.Report()
	e := want.Entries[0]
	if *rewrite {
		r.check(os.RemoveAll(fixture))
		r.check(os.CopyFS(filepath.Join(fixture, filepath.Base(e.Directory)), os.DirFS(e.Directory)))
	}
	r.check(os.RemoveAll(e.Directory))
	r.check(os.CopyFS(r.disks[0].Directory, os.DirFS(fixture)))
	r.restart()
	r.equal("report", r.Report(), want)
	r.equal("content", r.content(e.ID), "1? 5? 6?")
}

func TestTransactionDoesNotReplaceTheOtherRecordsOfItsRange(t *testing.T) {
	r := newRig(t)
	l := r.newLog(1, "p11p")
	before := l.add(2)
	r.check(l.addTransaction(Request{}))
	r.equal("an earlier entry", r.content(before), "2 3?")
	r.equal("a later entry", r.content(l.add(1)), "1 2 3?")
}

func TestTransactionWithUnreadableOffsetsIsNotSetAside(t *testing.T) {
	for offset := range int64(5) {
		r := newRig(t)
		l := r.newLog(1, "p1p1p 1")
		l.corrupt(l.directory, 0, offset, inRecords)
		if err := l.addTransaction(Request{Accepted: true}); !errors.Is(err, engine.ErrCorrupt) || r.state() != "" {
			t.Errorf("offset %d is corrupt: %v, entries %q", offset, err, r.state())
		}
	}
}

func TestTransactionNeedsNoRoomForOtherBatches(t *testing.T) {
	r := newRig(t)
	r.limits.Bytes = 300
	r.check(r.newLog(1, strings.Repeat("p1111111111", 2)).addTransaction(Request{}))
	r.equal("records", r.Report().Entries[0].Records, int64(2))
}

func TestTransactionThatCanWaitIsNotEvicted(t *testing.T) {
	r := newRig(t)
	r.disks[0].FreeBytesMin = 1 << 60
	if err := r.newLog(1, "pp").addTransaction(Request{Accepted: true, CanWait: true}); !errors.Is(err, errNoRoom) || r.state() != "" {
		t.Errorf("%v, entries %q", err, r.state())
	}
}

func TestTransactionSpansMoreOffsetsThanOneBatchCan(t *testing.T) {
	r, ends := newRig(t), []int64(nil)
	visit := onlyProducer(1, 2*math.MaxInt32, func(batch record.Batch) error {
		ends = append(ends, batch.LastOffset()+1)
		return nil
	})
	for _, base := range []int64{0, math.MaxInt32} {
		var b record.Builder
		b.Reset(record.BuilderOptions{BaseOffset: base})
		b.SetLastOffsetDelta(math.MaxInt32 - 1)
		batch, err := b.Build()
		r.check(err)
		r.check(visit(batch))
	}
	r.equal("ends", ends, []int64{math.MaxInt32, 2 * math.MaxInt32})
}
