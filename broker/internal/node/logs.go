package node

import (
	"cmp"
	"context"
	"time"

	"ringlog/broker/admission"
	"ringlog/engine"
	"ringlog/meta"
	"ringlog/record"
)

// EpochAt returns the leader epoch of the batch at offset, that of the last batch at the log end,
// and -1 for a log that never had one. It bisects the epochs up to current and reads no record.
func (n *Node) EpochAt(ctx context.Context, id engine.LogID, offset int64, current int32) (int32, error) {
	high, _, err := n.Engine.EpochEnd(ctx, id, current)
	for low := int32(0); low < high && err == nil; {
		var end int64
		middle := low + (high-low)/2
		if _, end, err = n.Engine.EpochEnd(ctx, id, middle); end > offset {
			high = middle
		} else {
			low = middle + 1
		}
	}
	return high, err
}

// EmptyAnswerPause is how long a scan waits before it asks again where it got nothing.
const EmptyAnswerPause = 5 * time.Millisecond

// ScanBy visits committed batches from offset on, in reads of readBytes. An answer without records ends it at the high watermark only: below, the engine has
// none to give at this moment, because the log's start is moving, and is asked again. A batch is valid during visit only.
func (n *Node) ScanBy(ctx context.Context, log *engine.Log, offset int64, readBytes int, visit func(record.Batch) (bool, error)) error {
	for {
		read := &engine.Read{Parts: []engine.ReadPart{{Log: log, Offset: offset, BytesMax: readBytes}}, BytesMax: readBytes}
		if err := n.AwaitRead(ctx, read); err != nil {
			return err
		}
		next, more, err := VisitAll(read.Parts[0].Batches, offset, visit)
		end := read.Parts[0].Frontiers.HighWatermark
		read.Release()
		if err != nil || !more || next == offset && offset >= end {
			return err
		}
		if next == offset && !Receive(ctx, time.After(EmptyAnswerPause)) {
			return context.Cause(ctx)
		}
		offset = next
	}
}

// VisitAll visits batches and returns the offset behind the last.
func VisitAll(batches [][]byte, offset int64, visit func(record.Batch) (bool, error)) (next int64, more bool, err error) {
	next = offset
	for _, bytes := range batches {
		for len(bytes) > 0 {
			var batch record.Batch
			if batch, bytes, err = record.Next(bytes); err != nil {
				return next, false, err
			}
			if more, err = visit(batch); err != nil || !more {
				return next, false, err
			}
			next = batch.LastOffset() + 1
		}
	}
	return next, true, nil
}

// AwaitRead has the engine serve a read of one part that waits for nothing. The caller releases it, unless there is an error.
func (n *Node) AwaitRead(ctx context.Context, read *engine.Read) error {
	done := make(chan struct{})
	read.Done = func(*engine.Read) { close(done) }
	n.Engine.Read(read)
	if !Receive(ctx, done) {
		n.Engine.Cancel(read)
		<-done // answered now: Cancel and Close of the engine both see to it
	}
	err := read.Parts[0].Err
	if err == nil {
		err = context.Cause(ctx)
	}
	if err != nil {
		read.Release()
	}
	return err
}

// BatchTimestamp returns the largest timestamp of the batch with an offset, or -1 if it cannot be read.
func (n *Node) BatchTimestamp(ctx context.Context, log *engine.Log, offset int64, bound engine.Bound, skipRemoved bool) int64 {
	read := &engine.Read{Parts: []engine.ReadPart{{Log: log, Offset: offset, BytesMax: 1, Bound: bound}}, BytesMax: 1, Aside: true, SkipRemoved: skipRemoved}
	if n.AwaitRead(ctx, read) != nil {
		return -1
	}
	defer read.Release()
	for _, piece := range read.Parts[0].Batches {
		if batch, _, err := record.Next(piece); err == nil {
			return batch.MaxTimestamp()
		}
	}
	return -1
}

// Disks returns at least one disk.
func (n *Node) Disks() []engine.DiskStatus {
	if n.RealEngine != nil {
		return n.RealEngine.Disks()
	}
	return []engine.DiskStatus{{}}
}

// DiskOf returns the index of a log's disk, or 0 if it is on none.
func (n *Node) DiskOf(id engine.LogID) int {
	index, _ := n.PlacedOn(id)
	return index
}

// PlacedOn returns the index of a log's disk. With one disk, every log is on it.
func (n *Node) PlacedOn(id engine.LogID) (index int, placed bool) {
	if n.RealEngine != nil {
		return n.RealEngine.DiskOf(id)
	}
	return 0, false
}

// Orphans returns the logs that startup has found and the metadata does not know.
func (n *Node) Orphans(image *meta.Image) map[engine.LogID]bool {
	unknown := n.Engine.Unknown()
	if len(unknown) == 0 {
		return nil
	}
	known := make(map[meta.LogID]bool)
	for topic := range image.Topics() {
		for i := range topic.Partitions {
			log, _ := topic.Partitions[i].Log(n.NodeID)
			known[log.ID], known[log.Previous] = true, true
		}
	}
	Orphans := make(map[engine.LogID]bool)
	for _, id := range unknown {
		if !known[meta.LogID(id)] && !image.Tombstoned(meta.LogID(id)) {
			Orphans[id] = true
		}
	}
	return Orphans
}

// FindTimestamp is record.FindTimestamp for records from start on: the log may
// start inside a batch (DeleteRecords).
func FindTimestamp(batch record.Batch, timestamp, start int64) (int64, int64, bool, error) {
	if batch.MaxTimestamp() >= timestamp {
		defer admission.AwaitDecompressor(batch).Release()
	}
	if batch.BaseOffset() >= start || batch.MaxTimestamp() < timestamp {
		return record.FindTimestamp(batch, timestamp)
	}
	var r record.Reader
	r.Skim(batch)
	defer r.Close()
	for r.Next() {
		if record := r.Record(); record.Offset >= start && record.Timestamp >= timestamp {
			return record.Offset, record.Timestamp, true, nil
		}
	}
	return 0, 0, false, r.Err()
}

// AppendOwner is an engine.AppendOwner made of two callbacks.
type AppendOwner struct {
	OnConsumed func()
	OnDone     func(error)
}

// Consumed implements engine.AppendOwner.
func (o AppendOwner) Consumed(g *engine.AppendGroup) {
	for i := range g.Appends {
		g.Appends[i].Batch = nil // the commit may take long
	}
	o.OnConsumed()
}

// Answered implements engine.AppendOwner.
func (o AppendOwner) Answered(g *engine.AppendGroup) {
	var err error
	for i := range g.Appends {
		err = cmp.Or(err, g.Appends[i].Err)
	}
	o.OnDone(err)
}

// MaxTimestamp is record.MaxTimestamp for records from start on.
func MaxTimestamp(batch record.Batch, start int64) (offset, timestamp int64, ok bool, err error) {
	defer admission.AwaitDecompressor(batch).Release()
	if batch.BaseOffset() >= start {
		return record.MaxTimestamp(batch)
	}
	timestamp = record.NoTimestamp
	var r record.Reader
	r.Skim(batch)
	defer r.Close()
	for r.Next() {
		if record := r.Record(); record.Offset >= start && record.Timestamp > timestamp {
			offset, timestamp, ok = record.Offset, record.Timestamp, true
		}
	}
	return offset, timestamp, ok, r.Err()
}
