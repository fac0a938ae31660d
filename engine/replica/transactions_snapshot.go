package replica

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"math"
	"slices"

	"ringlog/engine"
)

// A log that has seen transactions writes snapshot version 2: a header, rows of five int64, and then a whole snapshot
// of version 1. See docs/internals/format/transactions.md.
const (
	txnSnapshotPrefix = snapshotMagic + "\x02\x00\x00\x00"
	txnRowBytes       = 5 * 8
	// A marker's timestamp is stored above its epoch, where older releases do not look.
	markerEpochBits = 16
	markerMillisMax = 1<<(63-markerEpochBits) - 1
)

// Kinds of rows.
const (
	rowOpen = iota + 1
	rowMarker
	rowEnded
	rowAborted
)

func (t *txnState) appendSnapshot(dst []byte) []byte {
	rows := len(t.open) + len(t.markers) + len(t.ended) + len(t.aborted)
	if rows == 0 {
		return dst
	}
	start := len(dst)
	dst = append(slices.Grow(dst, snapshotHeadBytes+rows*txnRowBytes), txnSnapshotPrefix...)
	dst = binary.LittleEndian.AppendUint32(append(dst, 0, 0, 0, 0), uint32(rows))
	row := func(fields ...int64) {
		for _, field := range fields {
			dst = binary.LittleEndian.AppendUint64(dst, uint64(field))
		}
	}
	for _, id := range slices.Sorted(maps.Keys(t.open)) {
		row(rowOpen, id, t.open[id].first, int64(t.open[id].epoch), 0)
	}
	for _, id := range slices.Sorted(maps.Keys(t.markers)) {
		m := t.markers[id]
		row(rowMarker, id, m.offset, m.millis<<markerEpochBits|int64(uint16(m.epoch)), int64(m.serial))
	}
	for _, e := range t.ended {
		row(rowEnded, 0, e.first, e.marker, 0)
	}
	for _, a := range t.aborted {
		row(rowAborted, a.ProducerID, a.First, a.Last, a.floor)
	}
	binary.LittleEndian.PutUint32(dst[start+snapshotCRCAt:], crc32.Checksum(dst[start+snapshotCheckedAt:], castagnoli))
	return dst
}

// restoreSnapshot decodes a snapshot of either version; the producers go into the empty table.
func restoreSnapshot(snapshot []byte, producers *producerTable) (t txnState, err error) {
	if len(snapshot) < snapshotHeadBytes || !bytes.HasPrefix(snapshot, []byte(txnSnapshotPrefix)) {
		return t, producers.restore(snapshot)
	}
	end := snapshotHeadBytes + int64(binary.LittleEndian.Uint32(snapshot[snapshotCheckedAt:]))*txnRowBytes
	if end > int64(len(snapshot)) || crc32.Checksum(snapshot[snapshotCheckedAt:end], castagnoli) != binary.LittleEndian.Uint32(snapshot[snapshotCRCAt:]) {
		return t, errors.New("transactions are truncated or fail their checksum")
	}
	t.open, t.markers = map[int64]openTxn{}, map[int64]marker{}
	for row := range slices.Chunk(snapshot[snapshotHeadBytes:end], txnRowBytes) {
		field := func(i int) int64 { return int64(binary.LittleEndian.Uint64(row[8*i:])) }
		switch id, offset := field(1), field(2); field(0) {
		case rowOpen:
			t.open[id] = openTxn{first: offset, epoch: int16(field(3))}
		case rowMarker:
			t.setMarker(id, marker{offset: offset, millis: max(field(3)>>markerEpochBits, 0), epoch: int16(field(3)), serial: int32(field(4))})
			t.handovers.completeFrom = max(t.handovers.completeFrom, offset+1)
		case rowEnded:
			t.ended = append(t.ended, endedTxn{first: offset, marker: field(3)})
		case rowAborted:
			t.aborted = append(t.aborted, abortedTxn{engine.AbortedTxn{ProducerID: id, First: offset, Last: field(3)}, field(4)})
		default:
			return t, errors.New("unknown kind of transaction row")
		}
	}
	if err = producers.restore(snapshot[end:]); err == nil {
		t.deriveLateStarts(producers)
	}
	return t, err
}

// ReadTransactions returns, from a snapshot that AppendSnapshot made, the first offset of each producer's open transaction,
// and the aborted transactions whose markers lie at or after the offset from. It fails with errSnapshot for anything else.
func ReadTransactions(snapshot []byte, from int64) (open map[int64]int64, aborted []engine.AbortedTxn, err error) {
	table := newProducerTable(1, func() int64 { return math.MaxInt64 })
	t, err := restoreSnapshot(snapshot, &table)
	if err != nil {
		return nil, nil, fmt.Errorf("%w: %w", errSnapshot, err)
	}
	open = make(map[int64]int64, len(t.open))
	for id, txn := range t.open { // the result is the same in any order
		open[id] = txn.first
	}
	return open, t.Aborted(nil, from, math.MaxInt64), nil
}

// describe adds transactions to the producers of a table, including those of producers that the table does not have.
func (t *txnState) describe(states []ProducerState, table *producerTable) []ProducerState {
	ids := slices.AppendSeq(slices.Collect(maps.Keys(t.open)), maps.Keys(t.markers)) // in any order: sorted below
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		_, known := table.slots[id]
		if open, isOpen := t.open[id]; !known && (isOpen || t.markers[id].millis != 0) {
			states = append(states, ProducerState{ID: id, Epoch: open.epoch, LastSequence: -1, LastTimestamp: -1, LastAppend: t.markers[id].millis})
		}
	}
	for i := range states {
		s := &states[i]
		open, isOpen := t.open[s.ID]
		last := t.markers[s.ID]
		s.InTransaction, s.TransactionStart, s.MarkerSerial = isOpen, open.first, last.serial
		if isOpen {
			s.TransactionEnd = table.endOf(s.ID)
		}
		if last.epoch > s.Epoch {
			s.Epoch, s.LastSequence = last.epoch, -1
		}
		if last.millis != 0 && !isOpen && last.offset >= table.endOf(s.ID) {
			s.LastTimestamp = last.millis
		}
	}
	return states
}

// endOf returns the offset after a producer's last batch, or 0 if the producer is unknown.
func (t *producerTable) endOf(producerID int64) int64 {
	slot, known := t.slots[producerID]
	if !known {
		return 0
	}
	e := t.table.at(slot)
	return e.batches[e.kept-1].end()
}
