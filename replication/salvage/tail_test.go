package salvage

import (
	"errors"
	"math"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"ringlog/engine"
	"ringlog/engine/segment"
	"ringlog/meta"
	"ringlog/record"
)

// tear moves a log to a disk, and returns its tail from offset 1 on.
func (l *testLog) tear(disk int) engine.TornTail {
	tail := engine.TornTail{Log: engine.LogID(l.id), Directory: filepath.Join(l.disks[disk].Directory, l.id.String()),
		Offset: 1, Position: int64(len(l.batches[0])), Limit: math.MaxInt64}
	files, err := listSegments(l.directory)
	l.check(err)
	for _, f := range files {
		tail.Files = append(tail.Files, f.name)
	}
	l.corrupt(l.directory, 0, 1, inLength)
	l.check(os.Rename(l.directory, tail.Directory))
	return tail
}

func always(verdict TailVerdict) func(meta.LogID) (Request, TailVerdict) {
	return func(log meta.LogID) (Request, TailVerdict) { return Request{TopicID: meta.TopicID(log)}, verdict }
}

func TestTornTailBecomesAnEntry(t *testing.T) {
	r := newRig(t)
	tail := r.newLog(1, "1111 11").tear(0)
	r.check(KeepTail(tail))
	r.check(os.Remove(segmentPath(tail.Directory, 4))) // recovery is killed while it erases the tail
	r.check(KeepTail(tail))
	r.check(os.Rename(tail.Directory, filepath.Join(r.disks[1].Directory, tail.Log.String()))) // it moves to another disk
	r.restart()
	for _, verdict := range []TailVerdict{TailUndecided, TailSetAside, TailSetAside} {
		r.SettleTails(t.Context(), always(verdict))
	}
	r.equal("entries", r.state(), "1")
	r.equal("content", r.content(r.Report().Entries[0].ID), "2 3 4 5")
	left, err := os.ReadDir(filepath.Join(r.disks[0].Directory, tailsName))
	r.check(err)
	r.equal("tails", len(left), 0)
}

func TestSecondTailAtTheSameOffsetIsKeptToo(t *testing.T) {
	r := newRig(t)
	tail := r.newLog(1, "1111").tear(0)
	r.check(KeepTail(tail))
	tail.Files, tail.Batches = nil, r.newLog(1, "222222").batches[2:]
	for range 2 {
		r.check(KeepTail(tail))
	}
	kept, err := os.ReadDir(filepath.Join(r.disks[0].Directory, tailsName))
	r.check(err)
	r.equal("tails", len(kept), 2)
	r.SettleTails(t.Context(), always(TailSetAside))
	r.equal("entries", r.state(), "1 1")
	r.equal("content", r.content(r.Report().Entries[1].ID), "2 3 4 5")
}

func TestTailIsFoundAfterAHoleUpToTheLimit(t *testing.T) {
	const position = 3 << 20
	for limit, want := range map[int64]string{position: "", position + blockBytes: "1"} {
		r := newRig(t)
		l := r.newLog(1, "1111")
		tail := l.tear(0)
		file, err := os.Create(segmentPath(tail.Directory, 0))
		r.check(err)
		_, err = file.WriteAt(slices.Concat(l.batches[2:]...), position)
		r.check(errors.Join(err, file.Truncate(2*position), file.Close()))
		tail.Limit = limit
		r.check(KeepTail(tail))
		r.SettleTails(t.Context(), always(TailSetAside))
		r.equal("entries", r.state(), want)
	}
}

func TestSearchEndsWhereARecycledSegmentWasNotOverwritten(t *testing.T) {
	const base = 1 << 40
	for stale, want := range map[int64]string{1: "1", 3: ""} {
		r := newRig(t)
		content := make([]byte, 100)
		add := func(offset int64, bytes int) {
			var b record.Builder
			b.Reset(record.BuilderOptions{BaseOffset: offset})
			b.Append(1, nil, make([]byte, bytes))
			batch, err := b.Build()
			r.check(err)
			content = append(content, batch...)
		}
		for i := range stale {
			add(base-10+i, 1<<20)
		}
		add(base+1, 1)
		tail := engine.TornTail{Log: engine.LogID{1}, Directory: filepath.Join(r.disks[0].Directory, "log"),
			Files: []string{segment.FileName(base, segment.LogSuffix)}, Offset: base, Limit: math.MaxInt64}
		r.check(errors.Join(os.Mkdir(tail.Directory, 0o755), os.WriteFile(segmentPath(tail.Directory, base), content, 0o644), KeepTail(tail)))
		r.SettleTails(t.Context(), always(TailSetAside))
		r.equal("entries", r.state(), want)
	}
}

func TestHungDiskHoldsUpNoOtherTail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, hung := newRig(t), make(chan struct{})
		r.check(KeepTail(r.newLog(1, "111").tear(0)))
		r.check(KeepTail(r.newLog(2, "111").tear(1)))
		var attempts atomic.Int32
		for range 2 {
			r.SettleTails(t.Context(), func(log meta.LogID) (Request, TailVerdict) {
				if log[0] == 1 {
					attempts.Add(1)
					<-hung
				}
				return always(TailSetAside)(log)
			})
		}
		r.equal("attempts on the hung disk", attempts.Load(), int32(1))
		r.equal("while it hangs", r.state(), "2")
		close(hung)
		synctest.Wait()
		r.equal("afterwards", r.state(), "2 1")
	})
}

func TestTailFixture(t *testing.T) {
	const fixture, name = "testdata/tails", tailsName + "/01000000000000000000000000000000-1/00000000000000000002.log"
	r := newRig(t)
	r.check(KeepTail(r.newLog(1, "1111").tear(0)))
	root := filepath.Join(r.disks[0].Directory, tailsName)
	if *rewrite {
		r.check(os.RemoveAll(fixture))
		r.check(os.CopyFS(filepath.Join(fixture, tailsName), os.DirFS(root)))
	}
	got, err := os.ReadFile(filepath.Join(r.disks[0].Directory, name))
	r.check(err)
	want, err := os.ReadFile(filepath.Join(fixture, name))
	r.check(err)
	r.equal("written", got, want)
	r.check(os.RemoveAll(root))
	r.check(os.CopyFS(r.disks[0].Directory, os.DirFS(fixture)))
	r.SettleTails(t.Context(), always(TailSetAside))
	r.equal("content", r.content(r.Report().Entries[0].ID), "2 3")
}

func TestRestoredSegmentsFixture(t *testing.T) {
	const name = tailsName + "/01000000000000000000000000000000-1"
	r := newRig(t)
	r.check(os.CopyFS(filepath.Join(r.disks[0].Directory, name+"-restored"), os.DirFS(filepath.Join("testdata/tails", name))))
	r.SettleTails(t.Context(), always(TailDiscard))
	r.equal("content", r.content(r.Report().Entries[0].ID), "2 3")
}

func TestRestoredSegmentsThatCannotBeLinkedAreCopied(t *testing.T) {
	r := newRig(t)
	tail := r.newLog(1, "1111").tear(0)
	tail.Offset, tail.Position, tail.Restored = 0, 0, true
	tail.Files = append(tail.Files, segment.FileName(9, segment.LogSuffix)) // absent
	r.check(KeepTail(tail))
	r.SettleTails(t.Context(), always(TailDiscard))
	r.equal("content", r.content(r.Report().Entries[0].ID), "0 [1,2) 2 3")
}

func TestRestoredSegmentsNeedNoRoomAndAreNeverDiscarded(t *testing.T) {
	r := newRig(t)
	r.limits.Bytes = 1
	tail := r.newLog(1, "1111 11").tear(0)
	tail.Offset, tail.Restored = 0, true
	original, err := os.Stat(segmentPath(tail.Directory, 4))
	r.check(errors.Join(err, KeepTail(tail), KeepTail(tail)))
	r.SettleTails(t.Context(), always(TailDiscard))
	r.equal("entries", r.state(), "1")
	e := r.Report().Entries[0]
	r.equal("content", r.content(e.ID), "0 [1,2) 2 3 4 5")
	stored, err := os.Stat(segmentPath(e.Directory, 4))
	r.check(err)
	if !os.SameFile(original, stored) || e.Accepted || e.Reason != ReasonRestoredSegment {
		t.Errorf("%+v", e)
	}
}

func TestInterruptedWriteIsEvictedFirstAndNeverWarns(t *testing.T) {
	r := newRig(t)
	_, err := r.newLog(2, "11").try(Request{Accepted: true, Reason: ReasonUnreplicated})
	tail := r.newLog(1, "1111").tear(0)
	tail.Interrupted = true
	r.check(errors.Join(err, KeepTail(tail)))
	r.SettleTails(t.Context(), always(TailSetAside))
	r.equal("notes", r.Report().Counts().Interrupted.Entries, 1)
	r.limits.Bytes = r.Report().Bytes - 1
	r.Expire()
	r.equal("evicted", r.Report().Evictions[0].Reason, ReasonInterrupted)
	r.equal("warnings about evictions", r.Report().Counts().Evicted.Entries, 0)
}

func TestRepeatedRecoveryKeepsTheWarning(t *testing.T) {
	for _, first := range []bool{false, true} {
		r := newRig(t)
		tail := r.newLog(1, "1111").tear(0)
		for _, tail.Interrupted = range []bool{first, !first} {
			r.check(KeepTail(tail))
			r.SettleTails(t.Context(), always(TailSetAside))
		}
		r.equal("entries", len(r.Report().Entries), 1)
		r.equal("warnings", r.Report().Counts().Accepted.Entries, 1)
	}
}

func TestInterruptedWriteDoesNotReplaceUnreplicatedRecords(t *testing.T) {
	r := newRig(t)
	l := r.newLog(1, "11")
	for _, reason := range []Reason{ReasonUnreplicated, ReasonInterrupted} {
		_, err := l.try(Request{Accepted: true, Reason: reason})
		r.check(err)
	}
	r.equal("warnings", r.Report().Counts().Accepted.Entries, 1)
}
