// Package raftlog keeps the log of github.com/hashicorp/raft in package store. Copy this file into your program.
//
// An entry is the record whose offset is its index. Raft also needs a StableStore for its term and vote.
package raftlog

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"ringlog/engine/store"
)

// LogStore is a raft.LogStore. One entry must fit into an append: see store.Options.MemoryBytes.
type LogStore struct {
	Log *store.Log
	// Snapshots is the one that Raft uses.
	Snapshots raft.SnapshotStore
}

var (
	_ raft.LogStore          = LogStore{}
	_ raft.MonotonicLogStore = LogStore{}
)

// IsMonotonic tells Raft that the log cannot have gaps, so Raft empties it after installing a snapshot.
func (LogStore) IsMonotonic() bool { return true }

// FirstIndex returns the index of the first entry, or 0 if there is none.
func (s LogStore) FirstIndex() (uint64, error) {
	if start, end := s.Log.Offsets(); start < end {
		return uint64(start), nil
	}
	return 0, nil
}

// LastIndex returns the index of the last entry, or 0 if there is none.
func (s LogStore) LastIndex() (uint64, error) {
	if start, end := s.Log.Offsets(); start < end {
		return uint64(end - 1), nil
	}
	return 0, nil
}

// GetLog reads an entry, or returns raft.ErrLogNotFound.
func (s LogStore) GetLog(index uint64, entry *raft.Log) error {
	record, err := s.Log.Get(context.Background(), int64(index))
	if errors.Is(err, store.ErrOutOfRange) {
		return raft.ErrLogNotFound // Raft compares it with ==
	} else if err != nil {
		return err
	}
	return decode(index, record.Value, entry)
}

// StoreLog appends an entry durably.
func (s LogStore) StoreLog(entry *raft.Log) error { return s.StoreLogs([]*raft.Log{entry}) }

// StoreLogs appends consecutive entries durably. After a crash, the log may have only the first ones, which Raft allows.
func (s LogStore) StoreLogs(entries []*raft.Log) error {
	if len(entries) == 0 {
		return nil
	}
	ctx, first := context.Background(), int64(entries[0].Index)
	records := make([][]byte, len(entries))
	for i, entry := range entries {
		if int64(entry.Index) != first+int64(i) {
			return fmt.Errorf("raftlog: entry %d follows entry %d", entry.Index, entries[i-1].Index)
		}
		records[i] = encode(entry)
	}
	// Raft empties the log after installing a snapshot, unless a crash comes between the two.
	start, end := s.Log.Offsets()
	if start == end && first != end || first > end && s.hasSnapshot(first-1) {
		if err := s.Log.Reset(ctx, first); err != nil {
			return err
		}
	}
	err := s.appendAt(ctx, first, records)
	if err != nil && !errors.Is(err, store.ErrConflict) { // Raft assumes that a failed call has stored nothing
		return errors.Join(err, s.Log.Truncate(ctx, first))
	}
	return err
}

func (s LogStore) hasSnapshot(index int64) bool {
	newestFirst, err := s.Snapshots.List()
	return err == nil && len(newestFirst) > 0 && int64(newestFirst[0].Index) >= index
}

// appendAt halves a batch until its parts fit into an append.
func (s LogStore) appendAt(ctx context.Context, offset int64, records [][]byte) error {
	err := s.Log.AppendAt(ctx, offset, records...)
	if !errors.Is(err, store.ErrTooLarge) || len(records) == 1 {
		return err
	}
	half := len(records) / 2
	if err := s.appendAt(ctx, offset, records[:half]); err != nil {
		return err
	}
	return s.appendAt(ctx, offset+int64(half), records[half:])
}

// DeleteRange removes the entries from first to last, which must include the log's first or last entry.
func (s LogStore) DeleteRange(first, last uint64) error {
	start, end := s.Log.Offsets()
	from, to := max(first, uint64(start)), min(last, uint64(end)-1)+1
	switch {
	case start == end || from >= to:
		return nil
	case from == uint64(start):
		return s.Log.TrimFront(context.Background(), int64(to))
	case to == uint64(end):
		return s.Log.Truncate(context.Background(), int64(from))
	default:
		return fmt.Errorf("raftlog: deleting entries %d to %d would leave a gap", first, last)
	}
}

// A record has the term, the type, the time in Unix nanoseconds (0 for none), the size of the extensions, the extensions
// and the data.
const headerBytes = 8 + 1 + 8 + 4

func encode(entry *raft.Log) []byte {
	var nanos int64
	if !entry.AppendedAt.IsZero() {
		nanos = entry.AppendedAt.UnixNano()
	}
	b := make([]byte, 0, headerBytes+len(entry.Extensions)+len(entry.Data))
	b = binary.BigEndian.AppendUint64(b, entry.Term)
	b = append(b, byte(entry.Type))
	b = binary.BigEndian.AppendUint64(b, uint64(nanos))
	b = binary.BigEndian.AppendUint32(b, uint32(len(entry.Extensions)))
	return append(append(b, entry.Extensions...), entry.Data...)
}

func decode(index uint64, b []byte, entry *raft.Log) error {
	if len(b) < headerBytes || int(binary.BigEndian.Uint32(b[17:])) > len(b)-headerBytes {
		return fmt.Errorf("raftlog: record %d is not a Raft entry", index)
	}
	data := headerBytes + int(binary.BigEndian.Uint32(b[17:]))
	*entry = raft.Log{Index: index, Term: binary.BigEndian.Uint64(b), Type: raft.LogType(b[8])}
	// Absent fields stay nil, as in Raft's own stores: go-raftchunking takes any other Extensions for a chunk.
	if data > headerBytes {
		entry.Extensions = b[headerBytes:data:data]
	}
	if data < len(b) {
		entry.Data = b[data:]
	}
	if nanos := int64(binary.BigEndian.Uint64(b[9:])); nanos != 0 {
		entry.AppendedAt = time.Unix(0, nanos)
	}
	return nil
}
