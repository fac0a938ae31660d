package crashtest

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"ringlog/buffer"
	"ringlog/engine"
	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/engine/replica"
	"ringlog/record"
	"ringlog/test/kit/testenv"
)

// A busyLog receives a batch in every tick and rolls about once a second. Its cleaner is throttled, so that a pass over
// a long log takes several seconds and meets deletions.
const (
	busyTick            = 100 * time.Millisecond
	busyCheckMillis     = 1000 // log.retention.check.interval.ms
	busyBackoffMillis   = 500  // log.cleaner.backoff.ms
	busyTombstoneMillis = 3000
	busySegmentBytes    = 4 << 10  // one block
	busyCleanRate       = 40 << 10 // bytes per second and disk
	busyProducer        = 7
)

// Compaction runs together with all that can interrupt it. No live record is lost, no deleted or aborted one returns,
// every bound in time holds, and in the end each key has one record. interrupted_oracle_test.go has the checks.
func TestCompactionWithInterruptions(t *testing.T) {
	var dropped, deleted int64
	for seed := range testenv.Volume[uint64](6, 1000) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			b := newBusyLog(t, seed)
			for range 5 {
				b.configure(b.drawPolicy())
				b.run(100 + b.dice.IntN(250))
			}
			b.finish()
			m := b.stepper.Metrics()
			dropped, deleted = dropped+m.CleanDropped, deleted+b.start
		})
	}
	if dropped == 0 || deleted == 0 {
		t.Errorf("compaction dropped %d records and %d were deleted, so the runs prove nothing", dropped, deleted)
	}
}

// A topic at its retention.bytes becomes compacted, and retention deletes a segment several times during the pass.
func TestCompactionOutrunsRetention(t *testing.T) {
	b := newBusyLog(t, 1)
	b.interrupts = false
	config := busyConfig()
	config.Delete, config.RetentionBytes = true, 160<<10
	b.configure(config)
	b.run(600)
	if b.start == 0 {
		t.Fatal("the log is not at its limit")
	}
	config.Compact, config.SegmentBytes = true, 64<<10 // all that stays fits into one group
	b.configure(config)
	b.run(200)
	if m, stored := b.stepper.Metrics(), b.log.Usage().StoredBytes; m.Cleans == 0 || stored > config.RetentionBytes/2 {
		t.Errorf("%d passes left %d bytes", m.Cleans, stored)
	}
}

type busyLog struct {
	*testing.T
	busyOracle
	dice       *rand.Rand
	disks      [2]*crash.Disk
	stepper    *engine.Stepper
	log        *engine.Log
	pools      [2]*buffer.Pool
	now        time.Duration
	epoch      int32
	interrupts bool
	tiered     bool

	transaction []int // indexes in records of the open one
	serial      int32 // of the last transaction
	cutFrom     int64 // truncations stay above the last transactional batch
}

func newBusyLog(t *testing.T, seed uint64) *busyLog {
	b := &busyLog{T: t, dice: rand.New(rand.NewPCG(seed, 0)), interrupts: true}
	b.config = busyConfig()
	b.pools = [2]*buffer.Pool{buffer.NewPool("tail", 16<<20), buffer.NewPool("cold", 16<<20)}
	b.disks = [2]*crash.Disk{crash.New(crash.Options{Seed: seed}), crash.New(crash.Options{Seed: seed + 1})}
	t.Cleanup(func() {
		b.stepper.Abandon()
		_, _ = b.pools[0].Close(), b.pools[1].Close() // an abandoned engine may still hold buffers
	})
	b.boot()
	return b
}

func (b *busyLog) must(err error) {
	b.Helper()
	if err != nil {
		b.Fatalf("after %v: %v", b.now, err)
	}
}

func (b *busyLog) millis() int64 { return 1_700_000_000_000 + b.now.Milliseconds() }

func (b *busyLog) boot() {
	options := engine.Options{
		Tail: b.pools[0], Cold: b.pools[1], NowMillis: b.millis, Monotonic: func() time.Duration { return b.now },
		RetentionInterval: busyCheckMillis * time.Millisecond, CleanInterval: busyBackoffMillis * time.Millisecond,
		CleanBytesPerSecond: busyCleanRate * int64(len(b.disks)),
		NewStore:            func() [16]byte { return [16]byte{1, byte(b.dice.Uint32()), byte(b.dice.Uint32())} },
	}
	for i, d := range b.disks {
		options.Disks = append(options.Disks, engine.DiskOptions{
			ID: engine.DiskID{byte(i + 1)}, Directory: fmt.Sprint("disk", i), Shards: 1, Open: func() (disk.Disk, error) { return d, nil },
		})
	}
	var err error
	b.stepper, err = engine.NewStepper(options)
	b.must(err)
	b.log, err = b.stepper.Create(b.Context(), engine.LogSpec{ID: engine.LogID{1}, Label: "keys-0", Config: b.config, Replica: replica.New(replica.Options{})})
	b.must(err)
	b.epoch++
	b.must(b.stepper.Lead(b.Context(), b.log.ID(), b.epoch))
}

func (b *busyLog) settle() {
	for range 100_000 {
		if b.must(b.stepper.Turn()); b.stepper.Idle() {
			return
		}
	}
	b.Fatalf("after %v: the engine never becomes idle", b.now)
}

func (b *busyLog) tick() {
	for range 2 { // the throttle's pauses are shorter than a tick
		b.now += busyTick / 2
		b.settle()
	}
}

func busyConfig() engine.LogConfig {
	return engine.LogConfig{
		SegmentBytes: busySegmentBytes, SegmentMillis: 3_600_000, RetentionMillis: -1, RetentionBytes: -1, FileDeleteMillis: 1,
		TombstoneMillis: busyTombstoneMillis,
	}
}

func (b *busyLog) drawPolicy() engine.LogConfig {
	pick := func(values ...int64) int64 { return values[b.dice.IntN(len(values))] }
	c := busyConfig()
	c.SegmentBytes, c.SegmentMillis = pick(busySegmentBytes, busySegmentBytes, 64<<10), pick(700, 2000, c.SegmentMillis)
	c.RetentionMillis, c.RetentionBytes = pick(-1, 4000, 8000, 20_000), pick(-1, -1, 40<<10, 100<<10)
	c.CompactionLagMinMillis, c.CompactionLagMaxMillis = pick(0, 0, 3000), pick(0, 4000, 4000)
	c.DirtyRatioMin, c.RetentionByRecord = float64(pick(1, 50, 99))/100, pick(0, 0, 1) == 1
	b.tiered = false
	switch b.dice.IntN(8) {
	case 0:
		b.tiered = true // the broker turns both policies off, and deletes local segments itself
	case 1:
		c.Delete = true
	case 2, 3:
		c.Compact = true
	default:
		c.Compact, c.Delete = true, true
	}
	return c
}

func (b *busyLog) configure(config engine.LogConfig) {
	b.check()
	b.config, b.configuredAt, b.interruptedAt = config, b.millis(), b.millis()
	b.Logf("%v: %+v", b.now, config)
	b.must(b.stepper.Configure(b.Context(), b.log.ID(), config))
}

func (b *busyLog) run(ticks int) {
	for i := range ticks {
		b.produce(false)
		if b.interrupts {
			b.interrupt()
		}
		if b.tick(); i%10 == 0 {
			b.check()
			b.checkProgress()
		}
	}
}

func (b *busyLog) interrupt() {
	switch n := b.dice.IntN(1000); {
	case n < 10:
		start, end := b.log.Frontiers().Start, b.log.Frontiers().HighWatermark
		b.deleteRecords(start + b.dice.Int64N((end-start)/4+1))
	case n < 60 && b.tiered:
		segments := b.segments()
		b.deleteRecords(segments[min(1, len(segments)-1)].BaseOffset)
	case n >= 100 && n < 103:
		b.truncate()
	case n >= 200 && n < 202:
		b.Logf("%v: move", b.now)
		b.must(b.stepper.MoveToDisk(b.log.ID(), 1-b.log.Disk()))
	case n == 300:
		b.restart()
	case n >= 400 && n < 420, n >= 500 && n < 700 && len(b.transaction) > 0:
		b.produce(true)
	case n >= 850 && len(b.transaction) > 0:
		b.endTransaction(b.dice.IntN(2) == 0)
	}
}

func (b *busyLog) segments() []engine.SegmentStatus {
	status, err := b.stepper.Status(b.Context(), b.log.ID())
	b.must(err)
	b.must(status.Err)
	b.must(status.Uncleanable)
	return status.Segments
}

func (b *busyLog) deleteRecords(offset int64) {
	b.deletedBelow = max(b.deletedBelow, offset)
	b.must(b.stepper.AdvanceStart(b.Context(), b.log.ID(), offset))
}

// truncate cuts within the active segment, whose records have superseded none yet.
func (b *busyLog) truncate() {
	segments, f := b.segments(), b.log.Frontiers()
	from := max(segments[len(segments)-1].BaseOffset, f.Start, b.cutFrom)
	if from >= f.Next {
		return
	}
	b.Logf("%v: truncate", b.now)
	b.must(b.stepper.Truncate(b.Context(), b.log.ID(), from+b.dice.Int64N(f.Next-from)))
	b.records, b.interruptedAt = b.records[:b.log.Frontiers().Next], b.millis()
	b.deletedBelow = min(b.deletedBelow, int64(len(b.records)))
}

func (b *busyLog) restart() {
	b.Logf("%v: power cut", b.now)
	b.check()
	for i, d := range b.disks {
		b.disks[i] = d.Crash(b.dice.Uint64())
	}
	b.stepper.Abandon()
	b.boot()
	b.interruptedAt = b.millis()
}

// produce appends a batch. Most keys are updated all the time, and a few never again.
func (b *busyLog) produce(transactional bool) {
	var options record.BuilderOptions
	if transactional {
		if len(b.transaction) == 0 {
			b.serial++
		}
		options = b.transactionOptions()
		options.BaseSequence = int32(len(b.transaction))
	}
	var builder record.Builder
	builder.Reset(options)
	first := len(b.records)
	for range 1 + b.dice.IntN(2) {
		r := busyRecord{key: fmt.Sprint("hot ", b.dice.IntN(5)), value: fmt.Appendf(nil, "%0200d", b.dice.Uint32()), millis: b.millis(), committed: !transactional}
		switch b.dice.IntN(40) {
		case 0:
			r.key = fmt.Sprint("once ", len(b.records))
		case 1, 2:
			r.key = fmt.Sprint("rare ", b.dice.IntN(8))
		}
		if b.dice.IntN(8) == 0 {
			r.value = nil
		}
		builder.Append(r.millis, []byte(r.key), r.value)
		if transactional {
			b.transaction = append(b.transaction, len(b.records))
		}
		b.records = append(b.records, r)
	}
	b.append(&builder, first, transactional)
}

// transactionOptions gives each transaction an epoch of its own.
func (b *busyLog) transactionOptions() record.BuilderOptions {
	return record.BuilderOptions{Idempotent: true, Transactional: true, ProducerID: busyProducer, ProducerEpoch: int16(b.serial)}
}

func (b *busyLog) endTransaction(commit bool) {
	options, kind := b.transactionOptions(), record.ControlAbort
	options.Control, options.BaseSequence = true, -1
	if commit {
		kind = record.ControlCommit
	}
	var builder record.Builder
	builder.Reset(options)
	builder.AppendEndTransaction(b.millis(), kind, b.serial)
	b.heldMillis = max(b.heldMillis, b.millis()-b.records[b.transaction[0]].millis)
	for _, i := range b.transaction {
		b.records[i].committed, b.records[i].aborted = commit, !commit
	}
	b.transaction, b.records = nil, append(b.records, busyRecord{millis: b.millis(), marker: true})
	b.append(&builder, len(b.records)-1, false)
}

type busyAppend struct {
	engine.AppendGroup
	answered bool
}

func (*busyAppend) Consumed(*engine.AppendGroup)   {}
func (a *busyAppend) Answered(*engine.AppendGroup) { a.answered = true }

func (b *busyLog) append(builder *record.Builder, offset int, verified bool) {
	batch, err := builder.Build()
	b.must(err)
	a := new(busyAppend)
	a.Owner, a.Appends = a, []engine.Append{{Log: b.log, Batch: slices.Clone(batch), Verified: verified, Serial: b.serial}}
	b.stepper.Append(&a.AppendGroup)
	b.await(&a.answered)
	if b.must(a.Appends[0].Err); a.Appends[0].BaseOffset != int64(offset) {
		b.Fatalf("a batch is at offset %d, want %d", a.Appends[0].BaseOffset, offset)
	}
	if batch.Transactional() {
		b.cutFrom = int64(len(b.records))
	}
}

// await lets time pass only if the request needs it, as during the switch of a move.
func (b *busyLog) await(done *bool) {
	b.settle()
	for i := 0; !*done; i++ {
		if i == 10_000 {
			b.Fatalf("after %v: a request gets no response", b.now)
		}
		b.now += time.Millisecond
		b.settle()
	}
}

// finish stops the producer. Compaction must then leave one record for each key, remove the tombstones, and rest.
func (b *busyLog) finish() {
	if len(b.transaction) > 0 {
		b.endTransaction(true)
	}
	config := busyConfig()
	config.Compact, config.CompactionLagMaxMillis = true, 1000
	b.configure(config)
	for range (b.compactionMillis() + 2*busyTombstoneMillis) / busyTick.Milliseconds() {
		b.tick()
	}
	b.check()
	for offset, r := range b.records {
		if !r.gone && !r.marker && r.value == nil {
			b.Errorf("the tombstone at offset %d has stayed", offset)
		}
	}
	before := b.stepper.Metrics()
	for range 20 {
		b.tick()
	}
	if m := b.stepper.Metrics(); m.CleanReadBytes != before.CleanReadBytes || m.CleanFailures != 0 || m.CleanBehind != 0 {
		b.Errorf("the idle log was read for %d bytes; %d failures, %d behind", m.CleanReadBytes-before.CleanReadBytes, m.CleanFailures, m.CleanBehind)
	}
	b.must(b.stepper.Close(b.Context()))
}
