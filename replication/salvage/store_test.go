package salvage

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"ringlog/engine"
	"ringlog/engine/journal"
	"ringlog/engine/segment"
	"ringlog/meta"
	"ringlog/record"
)

var rewrite = flag.Bool("rewrite", false, "rewrite the fixture")

const day = 24 * 60 * 60 * 1000

// rig is a store on two disks.
type rig struct {
	*testing.T
	*Store
	disks  []Disk
	limits Limits
	agreed int64 // 0 is none
	now    int64
}

func newRig(t *testing.T) *rig {
	r := &rig{T: t, disks: []Disk{{Directory: t.TempDir()}, {Directory: t.TempDir()}}, limits: Limits{Bytes: 1 << 30, AgeMillis: 7 * day}, agreed: day, now: day}
	r.restart()
	return r
}

func (r *rig) restart() {
	r.Store = NewStore(Options{
		Broker: 1, Disks: func() []Disk { return r.disks }, Limits: func() Limits { return r.limits }, Logger: slog.New(slog.DiscardHandler),
		Now: func() int64 { return r.now }, AgreedTime: func() (int64, bool) { return r.agreed, r.agreed != 0 },
	})
}

func (r *rig) check(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func (r *rig) equal(what string, got, want any) {
	r.Helper()
	if !reflect.DeepEqual(got, want) {
		r.Fatalf("%s: got %+v, want %+v", what, got, want)
	}
}

// testLog is the directory of a log, with one record per batch.
type testLog struct {
	*rig
	id        meta.LogID
	directory string
	batches   []record.Batch
	open      *OpenLog
}

// newLog writes one segment for each word of spec, and one batch for each letter: a digit is a plain batch of that leader
// epoch, p and q are transactional batches of two producers, P and Q their commit markers, and ! aborts for p.
func (r *rig) newLog(id byte, spec string) *testLog {
	l := &testLog{rig: r, id: meta.LogID{id}, directory: r.TempDir()}
	manifest, epoch := segment.Manifest{LogID: l.id}, int32(0)
	for word := range strings.FieldsSeq(spec) {
		base, content := int64(len(l.batches)), []byte(nil)
		for _, c := range word {
			options := record.BuilderOptions{BaseOffset: int64(len(l.batches))}
			if c >= '0' && c <= '9' {
				epoch = c - '0'
			} else {
				options.Idempotent, options.Transactional, options.Control, options.ProducerID = true, true, c < 'a', 1
				if c == 'q' || c == 'Q' {
					options.ProducerID = 2
				}
			}
			var b record.Builder
			options.LeaderEpoch = epoch
			switch b.Reset(options); c {
			case '!':
				b.AppendEndTransaction(1, record.ControlAbort, 0)
			case 'P', 'Q':
				b.AppendEndTransaction(1, record.ControlCommit, 0)
			default:
				b.Append(1, nil, fmt.Appendf(nil, "value %03d", options.BaseOffset))
			}
			batch, err := b.Build()
			r.check(err)
			l.batches, content = append(l.batches, batch), append(content, batch...)
		}
		manifest.Segments = append(manifest.Segments, segment.Summary{BaseOffset: base, Sealed: true, Bytes: int64(len(content)), NextOffset: int64(len(l.batches))})
		r.check(os.WriteFile(segmentPath(l.directory, base), append(content, make([]byte, 100)...), 0o644))
	}
	manifest.Segments[len(manifest.Segments)-1].Sealed = false
	r.check(os.WriteFile(filepath.Join(l.directory, segment.ManifestName), manifest.Encode(), 0o644))
	return l
}

func segmentPath(directory string, base int64) string {
	return filepath.Join(directory, segment.FileName(base, segment.LogSuffix))
}

// corrupt flips a bit in one byte of the batch at offset, in the file that begins at base.
func (l *testLog) corrupt(directory string, base, offset int64, at int) {
	content, err := os.ReadFile(segmentPath(directory, base))
	l.check(err)
	content[len(slices.Concat(l.batches[base:offset]...))+at] ^= 0x40
	l.check(os.WriteFile(segmentPath(directory, base), content, 0o644))
}

const inBaseOffset, inLength, inEpoch, inRecords = 7, 10, 15, record.HeaderBytes + 2

func (l *testLog) source() *Source {
	source, err := NewSource(l.directory, l.open)
	l.check(err)
	return source
}

func (l *testLog) try(request Request) (string, error) {
	request.Topic, request.TopicID, request.Log, request.Reason = "orders", meta.TopicID{l.id[0]}, l.id, cmp.Or(request.Reason, ReasonDivergence)
	return l.Add(l.Context(), 0, request, l.source())
}

func (l *testLog) add(from int64) string {
	l.Helper()
	id, err := l.try(Request{From: from})
	l.check(err)
	return id
}

// content reads an entry in pages of one batch: offsets, with ! if aborted and ? if open, and gaps in brackets.
func (r *rig) content(id string) string {
	r.Helper()
	var words []string
	for page := (Page{}); !page.End; {
		var err error
		page, err = r.Read(id, page.Next, 1)
		r.check(err)
		for _, b := range page.Batches {
			words = append(words, fmt.Sprint(b.Data.BaseOffset(), []string{"", "!", "?"}[b.Outcome]))
		}
		for _, gap := range page.Gaps {
			words = append(words, fmt.Sprintf("[%d,%d)", gap.From, gap.To))
		}
	}
	slices.SortStableFunc(words, func(a, b string) int { return strings.Compare(strings.TrimLeft(a, "["), strings.TrimLeft(b, "[")) })
	return strings.Join(words, " ")
}

// state lists the entries by log, and the evictions with their causes.
func (r *rig) state() string {
	var words []string
	report := r.Report()
	for _, e := range report.Entries {
		words = append(words, fmt.Sprint(e.TopicID[0]))
	}
	for _, e := range report.Evictions {
		words = append(words, fmt.Sprint(e.TopicID[0], ":", e.Cause))
		if files, _ := listSegments(e.Directory); len(files) > 0 {
			r.Errorf("an eviction has kept %v", files)
		}
	}
	return strings.Join(words, " ")
}

func (r *rig) names(disk int) (names []string) {
	entries, err := os.ReadDir(r.disks[disk].Directory)
	r.check(err)
	for _, entry := range entries {
		names = append(names, entry.Name())
	}
	return names
}

func TestEntryOutlivesItsLogAndARestart(t *testing.T) {
	for _, final := range []bool{false, true} {
		r := newRig(t)
		l := r.newLog(1, "111 122 223")
		id, err := l.try(Request{From: 2, Final: final})
		r.check(err)
		before := r.Report()
		original, _ := os.Stat(segmentPath(l.directory, 3))
		stored, _ := os.Stat(segmentPath(before.Entries[0].Directory, 3))
		r.equal("the sealed segment is shared", os.SameFile(original, stored), final)
		r.check(os.RemoveAll(l.directory))
		r.restart()
		r.equal("report", r.Report(), before)
		e := before.Entries[0]
		r.equal("entry", []int64{e.From, e.To, int64(e.FirstEpoch), int64(e.LastEpoch), e.Records}, []int64{2, 9, 1, 3, 7})
		r.equal("content", r.content(id), "2 3 4 5 6 7 8")
		r.check(r.Drop(id))
		r.equal("files after the drop", r.names(0), []string(nil))
		if _, err := r.Read(id, 0, 1); !errors.Is(err, ErrNotFound) {
			t.Errorf("read after the drop: %v", err)
		}
	}
}

func TestRepeatAfterACrashMakesNoDuplicate(t *testing.T) {
	r := newRig(t)
	l := r.newLog(1, "11111")
	first := l.add(2)
	r.check(os.Mkdir(filepath.Join(r.disks[0].Directory, "1"+stagingSuffix), 0o755))
	r.restart()
	r.equal("ids of repeats, and of an empty suffix", l.add(2)+l.add(3)+l.add(5), "")
	l.corrupt(r.Report().Entries[0].Directory, 2, 3, inRecords)
	r.equal("a damaged entry is written again", l.add(2), first)
	r.equal("content", r.content(first), "2 3 4")
	r.equal("a longer suffix", r.content(l.add(1)), "1 2 3 4")
	r.equal("directories", len(r.names(0)), 1)
	r.newLog(1, "11222").add(2)
	r.equal("other records at the same offsets", r.state(), "1 1")
}

func TestWithdrawSparesWhatAnotherAddReliesOn(t *testing.T) {
	r := newRig(t)
	l := r.newLog(1, "111")
	r.Withdraw(l.add(1))
	r.equal("after a withdrawal", r.state(), "")
	id := l.add(1)
	r.Withdraw(l.add(2))
	r.Withdraw(id)
	r.equal("after a repeat", r.content(id), "1 2")
	id = l.add(0)
	r.Withdraw(id)
	r.equal("after it has replaced an entry", r.content(id), "0 1 2")
}

func TestSpillFillsWhatTheSegmentsLack(t *testing.T) {
	r := newRig(t)
	l := r.newLog(1, "11 11 11 11")
	var spill []byte
	for _, e := range []struct{ generation, offset int64 }{{0, 7}, {1, 2}, {1, 3}, {1, 6}, {0, 7}} {
		var b journal.Builder
		b.Begin(make([]byte, 2*blockBytes))
		b.Entry(journal.Entry{LogID: l.id, Gen: uint64(e.generation), PreviousEnd: e.offset, FirstOffset: e.offset, LastOffset: e.offset, Epoch: 1})
		b.Append(l.batches[e.offset])
		spill = append(spill, b.Finish(journal.Header{Store: [16]byte{1}, Run: 1, Sequence: 1, From: 1})...)
	}
	spill[blockBytes+20] ^= 1
	r.check(os.WriteFile(l.directory+spillSuffix, spill, 0o644))
	r.check(errors.Join(os.Remove(segmentPath(l.directory, 2)), os.Remove(segmentPath(l.directory, 6))))
	r.equal("content", r.content(l.add(0)), "0 1 [2,3) 3 4 5 6")
	r.check(os.RemoveAll(l.directory))
	r.equal("without a directory", r.content(l.add(3)), "3 [4,6) 6")
}

func TestFindsLogsWithoutTheirDirectory(t *testing.T) {
	r := newRig(t)
	root, moved := r.disks[0].Directory, r.newLog(1, "1")
	whole := filepath.Join(root, segment.MoveName{LogID: moved.id, State: segment.MoveRetired}.String())
	r.check(os.Rename(moved.directory, whole))
	r.check(os.Mkdir(filepath.Join(root, segment.MoveName{LogID: meta.LogID{2}, State: segment.MoveFuture}.String()), 0o755))
	moves, err := InterruptedMoves(root)
	r.check(err)
	r.equal("moves", moves, map[meta.LogID]string{moved.id: whole})
	r.check(os.WriteFile(filepath.Join(root, "spilled"+spillSuffix), nil, 0o644))
	for name, want := range map[string]bool{"spilled": true, "missing": false} {
		found, err := HasFiles(filepath.Join(root, name))
		r.check(err)
		r.equal(name, found, want)
	}
}

func TestTransactionOutcomes(t *testing.T) {
	r := newRig(t)
	r.equal("outcomes", r.content(r.newLog(1, "ppq!1 pPQp").add(1)), "1! 2 4 5 8?")
	l := r.newLog(2, "p!pP")
	id := l.add(0)
	l.corrupt(r.Report().Entries[1].Directory, 0, 1, inRecords)
	r.equal("a marker that is corrupted later", r.content(id), "0! [1,2) 2")
	l.corrupt(l.directory, 0, 1, inRecords)
	r.equal("a marker that was corrupt", r.content(l.add(0)), "0? [1,2) 2")
}

func TestCorruptionHidesNothingElse(t *testing.T) {
	for _, at := range []int{inBaseOffset, inLength, inRecords} {
		r := newRig(t)
		l := r.newLog(1, "111 11 1111")
		l.corrupt(l.directory, 0, 1, at)
		r.check(os.Remove(segmentPath(l.directory, 3)))
		r.check(os.Remove(filepath.Join(l.directory, segment.ManifestName)))
		id := l.add(0)
		e := r.Report().Entries[0]
		r.equal("gaps", e.Gaps, []Range{{1, 2}, {3, 5}})
		l.corrupt(e.Directory, 5, 6, at)
		r.check(os.WriteFile(filepath.Join(e.Directory, headerName), []byte("garbage"), 0o644))
		for range 2 {
			r.equal("content", r.content(id), "0 [1,2) 2 [3,5) 5 [6,7) 7 8")
			r.restart()
		}
		e = r.Report().Entries[0]
		r.equal("rebuilt header", []any{e.ID, e.TopicID, e.Reason, e.Records}, []any{id, meta.TopicID{1}, ReasonUnknown, int64(5)})
	}
}

type badBlock struct{ *strings.Reader }

func (b badBlock) ReadAt(data []byte, position int64) (int, error) {
	if position < blockBytes {
		return 0, syscall.EIO
	}
	return b.Reader.ReadAt(data, position)
}

func TestUnreadableBlockCountsAsCorruption(t *testing.T) {
	content := string(make([]byte, blockBytes)) + string(newRig(t).newLog(1, "1").batches[0])
	s := scanner{file: badBlock{strings.NewReader(content)}, size: int64(len(content)), searchEnd: int64(len(content))}
	if position, batch := s.search(0, 0, 1); position != blockBytes || batch == nil {
		t.Errorf("found %v at %d: %v", batch, position, s.err)
	}
}

func TestOpenLogAddsItsTailAndFilesFillItsQuarantine(t *testing.T) {
	r := newRig(t)
	l := r.newLog(1, "11111 11")
	r.check(os.Truncate(segmentPath(l.directory, 5), 0))
	l.corrupt(l.directory, 0, 2, inRecords)
	failure := error(nil)
	l.open = &OpenLog{State: engine.LogState{Frontiers: engine.Frontiers{Next: 7}, TailStart: 5}}
	l.open.Read = func(_ context.Context, offset int64, visit func(record.Batch) error) error {
		if offset >= 2 && offset < 5 {
			return engine.ErrCorrupt
		}
		return errors.Join(failure, visit(l.batches[offset]))
	}
	r.equal("content", r.content(l.add(1)), "1 [2,3) 3 4 5 6")
	failure = engine.ErrClosed
	if _, err := l.try(Request{}); !errors.Is(err, failure) || len(r.names(0)) != 1 {
		t.Errorf("a failed read returned %v and left %v", err, r.names(0))
	}
}

func TestDiverges(t *testing.T) {
	r := newRig(t)
	epochs := engine.Epochs{{Epoch: 1, Start: 0}, {Epoch: 3, Start: 4}}
	for _, c := range []struct {
		name, log string
		history   History
		from      int64 // -1 is none
	}{
		{"equal", "11 11 33", History{epochs, 0, 6, 0}, -1},
		{"prefix", "11 1", History{epochs, 0, 6, 0}, -1},
		{"longer", "11 11 333", History{epochs, 0, 6, 0}, 6},
		{"other epoch", "11 12 22", History{epochs, 0, 9, 0}, 3},
		{"same epoch for longer", "11 11 11", History{epochs, 0, 9, 0}, 4},
		{"reused epoch", "11 11 33", History{epochs, 0, 6, 3}, 4},
		{"empty successor", "11 11", History{}, 0},
		{"deleted by retention", "11 22", History{epochs[1:], 4, 9, 0}, -1},
		{"partly deleted", "11 22 22", History{epochs[1:], 5, 9, 0}, 5},
	} {
		d, found, err := r.newLog(1, c.log).source().Diverges(t.Context(), c.history)
		if err != nil || found != (c.from >= 0) || found && d.From != c.from {
			t.Errorf("%s: %+v, %v, %v", c.name, d, found, err)
		}
	}
	for _, at := range []int{inBaseOffset, inEpoch, inRecords} { // the usual reason for a refill
		l := r.newLog(1, "1111")
		l.corrupt(l.directory, 0, 2, at)
		if d, found, err := l.source().Diverges(t.Context(), History{epochs, 0, 6, 0}); found || err != nil {
			t.Errorf("corruption at byte %d: %+v, %v", at, d, err)
		}
	}
}

func TestNoRoomFailsUnlessAccepted(t *testing.T) {
	for cause, restrict := range map[Cause]func(*rig){
		CauseSize:  func(r *rig) { r.limits.Bytes = 100 },
		CauseSpace: func(r *rig) { r.disks[0].FreeBytesMin = math.MaxInt64 / 2 },
	} {
		r := newRig(t)
		l := r.newLog(1, "11 11")
		restrict(r)
		for _, request := range []Request{{}, {Accepted: true, Reason: ReasonUncommitted}, {Accepted: true, Reason: ReasonSuperseded}} {
			if _, err := l.try(request); !errors.Is(err, errNoRoom) || r.names(0) != nil {
				t.Fatalf("%s, %+v: %v, left %v", cause, request, err, r.names(0))
			}
		}
		for range 2 {
			_, err := l.try(Request{Accepted: true})
			r.check(err)
		}
		r.equal("count", r.Report().Evicted, int64(1))
		r.restart()
		r.equal("state", r.state(), "1:"+string(cause))
		r.equal("records", r.Report().Evictions[0].Records, int64(4))
	}
}

func TestWholeLogIsNotEvictedUnseen(t *testing.T) {
	r := newRig(t)
	r.limits.Bytes = 1
	l := r.newLog(1, "11 11")
	_, err := l.try(Request{Accepted: true, Final: true})
	r.check(err)
	_, err = r.newLog(2, "11 11").try(Request{Accepted: true, Final: true, From: 1})
	r.check(err)
	_, err = r.newLog(3, "11 11").try(Request{Accepted: true, Final: true, From: 1, Reason: ReasonSuperseded})
	r.check(err)
	r.equal("a whole log, older values and a suffix", r.state(), "1 3 2:size")
}

func TestRemovedLogWithoutRoomGivesWayToWrites(t *testing.T) {
	for _, restrict := range []func(*rig){
		func(r *rig) { r.limits.Bytes = 200 },
		func(r *rig) { r.disks[0].FreeBytesMin = math.MaxInt64 / 2 },
	} {
		r := newRig(t)
		r.newLog(1, "1").add(0)
		restrict(r)
		l := r.newLog(2, "11 11 111")
		r.check(os.Truncate(segmentPath(l.directory, 4), int64(2*len(l.batches[0])))) // only the engine has the last batch
		l.open = &OpenLog{State: engine.LogState{Frontiers: engine.Frontiers{Next: 7}}, Read: func(_ context.Context, offset int64, visit func(record.Batch) error) error {
			return visit(l.batches[offset])
		}}
		id, err := l.try(Request{Final: true, From: 1})
		r.check(err)
		for _, base := range []int64{0, 2, 4} {
			original, _ := os.Stat(segmentPath(l.directory, base))
			if linked, _ := os.Stat(segmentPath(r.Report().Entries[1].Directory, base)); !os.SameFile(original, linked) {
				t.Errorf("segment %d was copied", base)
			}
		}
		r.check(os.RemoveAll(l.directory))
		r.restart()
		r.Expire()
		r.equal("state", r.state(), "1 2")
		r.equal("content", r.content(id), "1 2 3 4 5 6")
		r.Reclaim(0, func() int64 { return math.MaxInt64 })
		r.equal("after a write needed the space", r.state(), "1:space 2:space")
		r.equal("reported records", r.Report().Counts().Lost.Records, int64(7))
	}
}

func TestReclaimLetsARemovedLogBecomeAnEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.limits.Bytes = 1
		l := r.newLog(1, "11 1")
		r.check(os.Truncate(segmentPath(l.directory, 2), 0))
		l.open = &OpenLog{State: engine.LogState{Frontiers: engine.Frontiers{Next: 3}}, Read: func(_ context.Context, offset int64, visit func(record.Batch) error) error {
			r.Reclaim(0, func() int64 { return 1 })
			return visit(l.batches[offset])
		}}
		_, err := l.try(Request{Final: true})
		r.check(err)
		r.equal("state", r.state(), "1")
	})
}

func TestSeveralDisks(t *testing.T) {
	r := newRig(t)
	l := r.newLog(1, "1p!")
	id := l.add(0)
	original, saved := r.Report().Entries[0].Directory, t.TempDir()
	r.check(os.CopyFS(saved, os.DirFS(original)))
	r.disks[0].Offline, r.limits.Bytes = true, 1
	r.Expire()
	if _, err := r.Read(id, 0, 1); !errors.Is(err, ErrUnavailable) || !r.Report().Entries[0].Unavailable {
		t.Errorf("an entry on a failed disk: %v, %+v", err, r.Report())
	}
	r.restart()
	r.equal("missing disks", r.Report().OfflineDisks, []string{r.disks[0].Directory})
	if _, err := l.try(Request{Accepted: true}); !errors.Is(err, ErrUnavailable) {
		t.Errorf("adding to a missing disk: %v", err)
	}

	r.disks[0].Offline, r.disks[0].Cordoned = false, true
	r.restart()
	r.LeaveCordonedDisks(t.Context(), func(int) (int, bool) { return 0, false })
	r.equal("without a target", r.LogsOn(0), []meta.LogID{l.id})
	r.LeaveCordonedDisks(t.Context(), func(int) (int, bool) { return 1, true })
	r.equal("drained", []any{r.names(0), r.LogsOn(0), r.content(id)}, []any{[]string(nil), []meta.LogID(nil), "0 1!"})

	r.check(os.CopyFS(original, os.DirFS(saved))) // the move was interrupted, and the original has been damaged
	l.corrupt(original, 0, 0, inRecords)
	r.restart()
	r.equal("one copy is left", []any{r.names(0), r.content(id)}, []any{[]string(nil), "0 1!"})
}

func TestFixture(t *testing.T) {
	for fixture, request := range map[string]Request{
		"testdata/v1":           {From: 1},
		"testdata/unreplicated": {From: 1, Reason: ReasonUnreplicated, Accepted: true},
		"testdata/superseded":   {From: 1, Reason: ReasonSuperseded, Accepted: true},
	} {
		r := newRig(t)
		id, err := r.newLog(1, "1pq!2").try(request)
		r.check(err)
		want := r.Report()
		written, name := want.Entries[0].Directory, filepath.Base(want.Entries[0].Directory)
		if *rewrite {
			r.check(os.RemoveAll(fixture))
			r.check(os.CopyFS(filepath.Join(fixture, name), os.DirFS(written)))
		}
		r.check(os.RemoveAll(written))
		r.check(os.CopyFS(r.disks[0].Directory, os.DirFS(fixture)))
		r.restart()
		r.equal("report", r.Report(), want)
		r.equal("content", r.content(id), "1! 2? 4")
	}
}
