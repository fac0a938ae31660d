package crashtest

import (
	"bytes"
	"slices"

	"ringlog/engine"
	"ringlog/record"
)

// busyRecord is what was appended at one offset.
type busyRecord struct {
	key                string
	value              []byte // nil for a tombstone
	millis             int64
	marker             bool
	committed, aborted bool // neither while its transaction is open
	gone               bool // at the last check
}

// busyOracle is what a busyLog must contain. It knows nothing about segments or passes.
type busyOracle struct {
	records []busyRecord // by offset
	config  engine.LogConfig
	start   int64 // at the last check
	// deletedBelow is the highest offset of a DeleteRecords.
	deletedBelow int64
	// Bounds count from these at the earliest. Deletions and rolls do not count as interruptions.
	configuredAt, interruptedAt int64
	heldMillis                  int64 // the longest transaction
	bytesMax                    int64 // the largest size of the log
	progress                    busyProgress
}

// busyProgress is the state at the last completed pass or interruption.
type busyProgress struct {
	cleans, interruptedAt int64
	disk                  int
	readBytes             int64
	blockBytesMax         int64 // the largest size of the log since then, in whole blocks
}

// checkProgress checks that deletions and rolls make no pass start again. A pass reads the log twice, and a part of it
// once more if retention overtakes it.
func (b *busyLog) checkProgress() {
	m, p := b.stepper.Metrics(), &b.progress
	if m.Cleans != p.cleans || b.interruptedAt != p.interruptedAt || b.log.Disk() != p.disk {
		*p = busyProgress{cleans: m.Cleans, interruptedAt: b.interruptedAt, disk: b.log.Disk(), readBytes: m.CleanReadBytes}
	}
	var size int64
	for _, s := range b.segments() {
		size += (s.Bytes + busySegmentBytes - 1) / busySegmentBytes * busySegmentBytes
	}
	p.blockBytesMax = max(p.blockBytesMax, size)
	if read := m.CleanReadBytes - p.readBytes; read > 3*p.blockBytesMax {
		b.Fatalf("after %v: compaction has read %d bytes of a log of %d, and completed no pass", b.now, read, p.blockBytesMax)
	}
}

// check reads the log and compares it with the oracle.
func (b *busyLog) check() {
	b.settle()
	start := b.log.Frontiers().Start
	present := b.read(start)
	b.bytesMax = max(b.bytesMax, b.log.Usage().StoredBytes)
	type newer struct {
		millis  int64 // of the next committed record of the key
		deleted bool  // some later tombstone was removed
	}
	successors := map[string]newer{}
	for offset := len(b.records) - 1; offset >= 0; offset-- {
		r := &b.records[offset]
		next, superseded := successors[r.key]
		switch {
		case r.marker, int64(offset) < start && (r.gone || b.mayBeDeleted(offset)):
			r.gone = true
			continue
		case !present[offset] && !r.gone:
			b.checkRemoved(offset, superseded)
		case !present[offset]:
		case r.gone || next.deleted:
			b.Fatalf("after %v: the record at offset %d is back, or has outlived its tombstone", b.now, offset)
		default:
			b.checkRetention(offset)
			if superseded {
				b.checkLag(offset, next.millis)
			}
		}
		if r.gone = !present[offset]; r.committed {
			lastTombstone := r.gone && r.value == nil && !superseded
			successors[r.key] = newer{millis: r.millis, deleted: next.deleted || lastTombstone}
		}
	}
	b.start = start
}

// mayBeDeleted reports whether DeleteRecords or the lower bounds of retention let a record go.
func (b *busyLog) mayBeDeleted(offset int) bool {
	c := &b.config
	expired := c.RetentionMillis >= 0 && b.millis()-b.records[offset].millis > c.RetentionMillis
	shrunk := c.Compact || b.deletedBelow > b.start // perhaps after the deletion
	tooLarge := c.RetentionBytes >= 0 && (shrunk || b.log.Usage().StoredBytes >= c.RetentionBytes)
	return int64(offset) < b.deletedBelow || c.Delete && (expired || tooLarge)
}

// checkRemoved checks that compaction was allowed to remove a record.
func (b *busyLog) checkRemoved(offset int, superseded bool) {
	r := &b.records[offset]
	age := b.millis() - r.millis
	obsolete := r.aborted || r.committed && (superseded || r.value == nil && age >= busyTombstoneMillis)
	if !b.config.Compact || !obsolete {
		b.Fatalf("after %v: the record at offset %d is lost: %+v", b.now, offset, *r)
	}
	if age < b.config.CompactionLagMinMillis {
		b.Fatalf("after %v: the record at offset %d was compacted at the age of %d ms", b.now, offset, age)
	}
}

// checkRetention checks the bound that `topic describe` states, which ringlog.retention.strict also relies on.
func (b *busyLog) checkRetention(offset int) {
	c := &b.config
	if !c.Delete || c.RetentionMillis < 0 {
		return
	}
	bound := c.RetentionMillis + min(c.SegmentMillis, c.RetentionMillis) + 2*busyCheckMillis
	if age := b.millis() - max(b.records[offset].millis, b.configuredAt); age > bound {
		b.Fatalf("after %v: the record at offset %d can be read after %d ms, want %d at most", b.now, offset, age, bound)
	}
}

// checkLag checks max.compaction.lag.ms for a record that was superseded at that time.
func (b *busyLog) checkLag(offset int, supersededAt int64) {
	if !b.config.Compact || b.config.CompactionLagMaxMillis == 0 || len(b.transaction) > 0 {
		return
	}
	if waited := b.millis() - max(supersededAt, b.interruptedAt); waited > b.compactionMillis() {
		b.Fatalf("after %v: the record at offset %d was superseded %d ms ago, want %d at most", b.now, offset, waited, b.compactionMillis())
	}
}

// compactionMillis is max.compaction.lag.ms plus a check for the roll, one for the pass, and the time of the passes.
func (b *busyLog) compactionMillis() int64 {
	passes := 5 * (b.bytesMax + 4*busySegmentBytes) * 1000 / busyCleanRate
	return b.config.CompactionLagMaxMillis + 2*busyBackoffMillis + b.heldMillis + passes
}

// read returns which offsets have a record, and checks each one and the outcome of its transaction.
func (b *busyLog) read(start int64) []bool {
	present := make([]bool, len(b.records))
	var reader record.Reader
	defer reader.Close()
	for next := start; next < int64(len(b.records)); {
		for _, batch := range b.fetch(next) {
			if batch.BaseOffset() > next {
				b.Fatalf("after %v: a batch begins at offset %d, want %d", b.now, batch.BaseOffset(), next)
			}
			next = batch.LastOffset() + 1
			hidden := batch.Transactional() && len(b.log.Aborted(nil, max(batch.BaseOffset(), start), next)) > 0
			for reader.Reset(batch); !batch.Control() && reader.Next(); {
				got := reader.Record()
				want := &b.records[got.Offset]
				same := string(got.Key) == want.key && bytes.Equal(got.Value, want.value) && hidden == want.aborted
				if got.Offset >= start && !same {
					b.Fatalf("after %v: offset %d has %q=%q, aborted %v, want %+v", b.now, got.Offset, got.Key, got.Value, hidden, *want)
				}
				present[got.Offset] = got.Offset >= start
			}
			b.must(reader.Err())
		}
	}
	return present
}

func (b *busyLog) fetch(offset int64) (batches []record.Batch) {
	done := false
	read := &engine.Read{Parts: []engine.ReadPart{{Log: b.log, Offset: offset, BytesMax: 1 << 20}}, BytesMax: 1 << 20, Done: func(*engine.Read) { done = true }}
	b.stepper.Read(read)
	b.await(&done)
	defer read.Release()
	b.must(read.Parts[0].Err)
	for rest := slices.Concat(read.Parts[0].Batches...); len(rest) > 0; {
		batch, after, err := record.Next(rest)
		b.must(err)
		b.must(batch.Check())
		batches, rest = append(batches, batch), after
	}
	if len(batches) == 0 {
		b.Fatalf("after %v: nothing can be read at offset %d", b.now, offset)
	}
	return batches
}
