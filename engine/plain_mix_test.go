package engine

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"
	"time"

	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/engine/plan"
	"ringlog/record"
	"ringlog/test/kit/testenv"
)

// plainState is what a plain log holds. Each batch has two records, and the first may be trimmed in part.
type plainState struct {
	start, end int64
	batches    []record.Batch
}

// plainMix changes a log with the options of package store, while the disk runs short and the power fails.
type plainMix struct {
	*rig
	random   *rand.Rand
	disk     *crash.Disk
	state    plainState
	history  []string
	rewrites int64
}

func TestPlainLogSurvivesMixedOperationsAndCrashes(t *testing.T) {
	var rewrites int64
	for seed := range uint64(testenv.Volume(20, 150)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			m := plainMix{rig: newRig(t), random: rand.New(rand.NewPCG(seed, 1)), disk: crash.New(crash.Options{Seed: seed})}
			m.logs = slog.New(slog.DiscardHandler)
			m.config = LogConfig{SegmentBytes: 1 << 20, RetentionMillis: -1, Delete: true, FileDeleteMillis: 1, FreeTrimmed: true}
			m.tune = func(o *Options) {
				o.JournalBytes, o.RetentionInterval = queueJournalBytes, 2*time.Second
				o.AmortizeCheckpoints, o.SyncEachFile, o.CleanOff = true, true, true
			}
			if err := m.boot(); err != nil {
				t.Fatal(err)
			}
			for range 40 {
				m.round()
			}
			m.shortenAndRepair()
			for range 5 {
				m.round()
			}
			rewrites += m.rewrites
		})
	}
	if rewrites == 0 {
		t.Error("no segment was rewritten")
	}
}

// boot starts an engine whose clock moves whenever a call waits for it.
func (m *plainMix) boot() (err error) {
	m.on(m.disk)
	if err := m.tryStart(); err != nil {
		return err
	}
	m.step.drive = m.turn
	m.step.EnableEpochCheckpoints()
	if m.log, err = m.step.Create(m.Context(), m.spec()); err != nil {
		return err
	}
	return m.step.Lead(m.Context(), m.id, 0)
}

func (m *plainMix) turn() error {
	if m.step.Idle() {
		m.now, m.millis = m.now+250*time.Millisecond, m.millis+250
	}
	if m.now > time.Hour {
		m.Fatalf("a call does not return: %q", m.history)
	}
	return m.step.Turn()
}

// round makes one change. After a failure or a crash, the log must have the state from before or after it.
func (m *plainMix) round() {
	if m.random.IntN(5) == 0 {
		kinds := []disk.Kind{disk.Open, disk.Preallocate, disk.Rename, disk.Exchange, disk.SyncDirectory}
		kind := kinds[m.random.IntN(len(kinds))]
		m.disk.AddFault(crash.Fault{Kind: kind, Nth: 1 + m.random.IntN(6), Err: syscall.ENOSPC})
		m.note("ENOSPC for %v", kind)
	}
	crashes := m.random.IntN(4) == 0
	if crashes {
		m.disk.CrashAt(m.disk.Steps() + 1 + m.random.IntN(1<<m.random.IntN(9)))
	}
	after, err := m.change()
	possible := []plainState{after}
	if err != nil {
		m.note("failed: %v", err)
		possible = append(possible, m.state)
	}
	if crashes || err != nil || m.log.failed != nil {
		m.restart()
	} else if m.state = after; m.random.IntN(3) > 0 {
		return
	}
	m.verify(possible)
}

func (m *plainMix) change() (after plainState, err error) {
	after = m.state
	switch ctx, n := m.Context(), m.random.IntN(12); {
	case n < 5:
		size := []int{100, 5000, 150_000, 300_000}[m.random.IntN(4)]
		m.note("append %d", size)
		b := batchOf(m.random.Uint64(), 2, size, m.millis)
		b.SetBaseOffset(after.end)
		p := m.submit(b)
		for p.answered == 0 && err == nil {
			err = m.turn()
		}
		after.batches, after.end = append(slices.Clip(after.batches), b), after.end+2
		return after, errors.Join(err, p.Appends[0].Err)
	case n < 7:
		after.start = max(after.start, after.end-m.random.Int64N(4))
		m.note("trim to %d", after.start)
		after.batches = slices.DeleteFunc(slices.Clone(after.batches), func(b record.Batch) bool { return b.LastOffset() < after.start })
		return after, m.step.AdvanceStart(ctx, m.id, after.start)
	case n < 8 && len(after.batches) > 0:
		kept := max(len(after.batches)-1-m.random.IntN(3), 0)
		after.end, after.batches = after.batches[kept].BaseOffset(), after.batches[:kept]
		offset := max(after.start, after.end)
		after.start = min(after.start, after.end)
		m.note("truncate at %d", offset)
		return after, m.step.Truncate(ctx, m.id, offset)
	case n < 9 && m.random.IntN(2) == 0:
		offset := []int64{0, after.start, after.end, m.log.segments[0].BaseOffset, after.end + 10}[m.random.IntN(5)]
		m.note("reset to %d", offset)
		return plainState{start: offset, end: offset}, m.step.ResetPlain(ctx, m.id, offset)
	}
	// Sometimes the next change meets a rewrite that has just begun.
	turnsLeft := 1 << m.random.IntN(10)
	m.note("wait, and then %d turns", turnsLeft)
	for end := m.now + plan.QuietAfter + 5*time.Second; m.now < end && turnsLeft > 0 && err == nil; err = m.turn() {
		if m.log.held(holdRewrite) {
			turnsLeft--
		}
	}
	return after, err
}

// restart cuts the power. Sometimes it first kills the process, and lets the next one run for a while.
func (m *plainMix) restart() {
	m.rewrites += m.step.shards[0].counters.segmentsCleaned.Load()
	m.disk.ClearFaults()
	if m.random.IntN(2) == 0 {
		m.note("kill")
		m.disk = m.disk.Kill(m.random.Uint64())
		m.step.Abandon()
		if m.random.IntN(2) == 0 {
			m.disk.CrashAt(m.disk.Steps() + 1 + m.random.IntN(200))
		}
		if err := m.boot(); err != nil && !m.disk.Crashed() {
			m.Fatalf("%v: %q", err, m.history)
		}
	}
	m.note("power cut")
	m.disk = m.disk.Crash(m.random.Uint64())
	m.step.Abandon()
	if err := m.boot(); err != nil {
		m.Fatalf("%v: %q", err, m.history)
	}
}

// shortenAndRepair removes the last bytes of the last batch while the engine is down.
func (m *plainMix) shortenAndRepair() {
	m.disk.ClearFaults()
	m.pass(plan.QuietAfter + 5*time.Second) // the batch may move to a rewritten segment
	m.close()
	f := m.log.segments[m.log.segmentAt(m.state.end-1)]
	if m.disk = m.disk.Crash(1); f.Bytes > 0 {
		m.note("shorten %s", f.name)
		content, err := m.disk.ReadFile(f.path())
		if err != nil {
			m.Fatal(err)
		}
		if err := m.disk.WriteFile(f.path(), content[:f.Bytes-10]); err != nil {
			m.Fatal(err)
		}
		m.state.end, m.state.batches = max(m.state.end-2, m.state.start), m.state.batches[:max(len(m.state.batches)-1, 0)]
	}
	m.on(m.disk)
	m.start()
	m.step.drive = m.turn
	var err error
	if m.log, err = m.step.AcceptEnd(m.Context(), m.spec()); err != nil {
		m.Fatalf("%v: %q", err, m.history)
	}
	m.restart()
	m.verify([]plainState{m.state})
}

func (m *plainMix) spec() LogSpec {
	return LogSpec{ID: m.id, Config: m.config, Replica: new(aloneReplica), Plain: true}
}

func (m *plainMix) verify(possible []plainState) {
	m.disk.ClearFaults()
	got := plainState{start: m.log.start, end: m.log.next.offset, batches: m.readAll(m.log.start)}
	same := func(s plainState) bool {
		return s.start == got.start && s.end == got.end &&
			slices.EqualFunc(s.batches, got.batches, func(a, b record.Batch) bool { return bytes.Equal(a[16:], b[16:]) })
	}
	if !slices.ContainsFunc(possible, same) || len(m.log.corruptRanges) > 0 {
		m.Fatalf("the log has [%d, %d) and %d damages, want [%d, %d): %q", got.start, got.end, len(m.log.corruptRanges), possible[0].start, possible[0].end, m.history)
	}
	m.state = got
}

func (m *plainMix) note(format string, args ...any) {
	m.history = append(m.history, fmt.Sprintf(format, args...))
}
