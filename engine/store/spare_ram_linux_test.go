package store

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"testing"
)

// The log of these tests is three times as large as the store's memory for records.
const largeLogBatches, largeLogBatchRecords = 600, 8

const noSpareRAM = "the cache is off here: this test runs on Linux without ulimit -v or strict overcommit"

func paddedValue(offset int64, version int) []byte {
	return fmt.Appendf(nil, "%06d.%d%4000s", offset, version, "")
}

func openSmallStore(t *testing.T, dir string, spareRAMBytes int64) (*Store, *Log) {
	t.Helper()
	s, err := Open(t.Context(), dir, Options{MemoryBytes: memoryBytesMin, SpareRAMBytes: spareRAMBytes, Logger: quiet.Logger})
	must(t, err)
	t.Cleanup(func() { _ = s.Close() })
	if s.spareRAM == nil && spareRAMBytes != SpareRAMOff {
		t.Skip(noSpareRAM)
	}
	l, err := s.CreateLog(t.Context(), "events")
	must(t, err)
	return s, l
}

func fillLargeLog(t *testing.T, l *Log, version int) {
	t.Helper()
	pipeline := l.Pipeline()
	_, offset := l.Offsets()
	for offset < (largeLogBatches-1)*largeLogBatchRecords {
		var values [][]byte
		for range largeLogBatchRecords {
			values = append(values, paddedValue(offset, version))
			offset++
		}
		must(t, errorOf(pipeline.Append(t.Context(), values...)))
	}
	must(t, errorOf(l.Append(context.Background(), paddedValue(offset, version)))) // waits for the earlier ones
}

// getScattered reads a record of each batch, in an order that starts no read-ahead, and returns the bytes read from disk.
func getScattered(t *testing.T, l *Log, version int) int64 {
	t.Helper()
	before := l.store.engine.Metrics().ColdDeviceBytes
	for i := range int64(largeLogBatches - 1) {
		offset := i*211%(largeLogBatches-1)*largeLogBatchRecords + i%largeLogBatchRecords
		r, err := l.Get(t.Context(), offset)
		if err != nil || !bytes.Equal(r.Value, paddedValue(offset, version)) {
			t.Fatalf("offset %d has %.8q (%v), want version %d", offset, r.Value, err, version)
		}
	}
	return l.store.engine.Metrics().ColdDeviceBytes - before
}

// warmSpareRAM repeats the reads, because the cache ignores offers while its copier is behind.
func warmSpareRAM(t *testing.T, l *Log, version int) {
	t.Helper()
	for range 100 {
		if getScattered(t, l, version) == 0 {
			return
		}
	}
	t.Fatal("repeated reads still go to the disk")
}

// cachedBatch waits for the engine to sleep, and returns a copy of the batch, or nil if it is not served inline.
func cachedBatch(l *Log, offset int64) []byte {
	for range 1_000_000 {
		if batch, memory := l.store.engine.CachedBatch(l.log, offset); memory != nil {
			defer memory.Release()
			return bytes.Clone(batch)
		}
		runtime.Gosched()
	}
	return nil
}

func memoryStart(t *testing.T, l *Log) int64 {
	t.Helper()
	status, err := l.store.engine.Status(t.Context(), l.id)
	must(t, err)
	return status.MemoryStart
}

func TestSpareRAMServesRepeatedReads(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	s, l := openSmallStore(t, t.TempDir(), 0)
	fillLargeLog(t, l, 0)
	if cached := s.spareRAM.Bytes(); cached != 0 {
		t.Errorf("appends alone have cached %d bytes", cached)
	}
	if memoryStart(t, l) == 0 {
		t.Error("the status says that the whole log is in memory")
	}
	warmSpareRAM(t, l, 0)
	if start := memoryStart(t, l); start != 0 {
		t.Errorf("the status says that memory begins at offset %d", start)
	}
	for offset := int64(0); offset < largeLogBatches/2*largeLogBatchRecords; offset += largeLogBatchRecords {
		if !bytes.Contains(cachedBatch(l, offset), paddedValue(offset, 0)) {
			t.Fatalf("offset %d is not served on the caller's thread", offset)
		}
	}

	must(t, l.Truncate(ctx, 0))
	fillLargeLog(t, l, 1)
	warmSpareRAM(t, l, 1)
	must(t, l.Reset(ctx, 0))
	fillLargeLog(t, l, 2)
	warmSpareRAM(t, l, 2)
	must(t, s.DeleteLog(ctx, "events"))
	if cached := s.spareRAM.Bytes(); cached != 0 {
		t.Errorf("%d bytes of a deleted log are cached", cached)
	}
}

func TestSpareRAMVerifiesChecksums(t *testing.T) {
	t.Parallel()
	s, l := openSmallStore(t, t.TempDir(), 0)
	for range 200 {
		must(t, appendNumbered(l, 1, 0))
	}
	fillLargeLog(t, l, 0)
	// The store stays open, because recovery would find the corruption first.
	file, err := os.OpenFile(l.path(firstSegment), os.O_RDWR, 0)
	must(t, err)
	head := make([]byte, 4096)
	must(t, errorOf(file.ReadAt(head, 0)))
	must(t, errorOf(file.WriteAt([]byte("9"), int64(bytes.Index(head, []byte("000003.0"))))))
	must(t, errors.Join(file.Sync(), file.Close()))
	for s.spareRAM.Bytes() == 0 { // the read of an intact neighbor caches the corrupt batch too
		expectNumbered(t, l, 0, 1, 0)
		runtime.Gosched()
	}
	if cachedBatch(l, 0) == nil { // so that the next read finds the engine asleep
		t.Error("an intact batch is not served on the caller's thread")
	}
	expectError(t, errorOf(l.Get(t.Context(), 3)), ErrCorrupt)
}

func TestSpareRAMOption(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for _, invalid := range []int64{-2, 1, spareRAMBytesMin - 1, memoryBytesMax + 1} {
		expectError(t, errorOf(Open(t.Context(), dir, Options{SpareRAMBytes: invalid})), ErrInvalid)
	}
	s, l := openSmallStore(t, dir, SpareRAMOff)
	fillLargeLog(t, l, 0)
	getScattered(t, l, 0)
	if getScattered(t, l, 0) == 0 || s.spareRAM != nil {
		t.Error("the cache is not off")
	}
	must(t, s.Close())

	s, l = openSmallStore(t, dir, spareRAMBytesMin)
	getScattered(t, l, 0)
	if getScattered(t, l, 0) == 0 || s.spareRAM.Bytes() > spareRAMBytesMin {
		t.Errorf("%d bytes are cached, with a limit of %d", s.spareRAM.Bytes(), spareRAMBytesMin)
	}
}
