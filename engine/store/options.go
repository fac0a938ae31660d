package store

import (
	"cmp"
	"fmt"
	"log/slog"
	"math"
	"runtime"
	"time"

	"ringlog/buffer"
	"ringlog/engine"
	"ringlog/engine/disk"
	"ringlog/engine/disk/backend"
	"ringlog/engine/readcache"
	"ringlog/engine/storedir"
	"ringlog/internal/base/units"
)

// Options configures a [Store]. The zero value works, and each field may change from one [Open] to the next.
type Options struct {
	// MemoryBytes bounds the buffers for appends, cached records and reads. The default is 16 MiB, the minimum 8. One append
	// may have an eighth of it, up to 64 MiB, counting 16 bytes for each record. The write-ahead log takes MemoryBytes of
	// disk space, up to 512 MiB.
	MemoryBytes int64
	// SpareRAMBytes bounds a further cache, of records that were read from disk. It grows only with such reads, and the
	// kernel takes it back under memory pressure, like page cache. The default is 256 MiB, the minimum 4, and [SpareRAMOff]
	// has none. It needs Linux, without ulimit -v or strict overcommit: elsewhere the store works without it.
	SpareRAMBytes int64
	// PortableIO uses ordinary system calls even where io_uring is available.
	PortableIO bool
	// Logger gets the engine's messages. By default, warnings and errors go to [slog.Default]. Its handler runs on a goroutine
	// of its own, so it may block or use the store. Messages are dropped, and counted, if it falls far behind or panics.
	Logger *slog.Logger
}

// SpareRAMOff in [Options.SpareRAMBytes] turns that cache off.
const SpareRAMOff = -1

const (
	spareRAMBytesDefault = 256 << 20
	spareRAMBytesMin     = 4 << 20

	memoryBytesDefault = 16 << 20
	memoryBytesMin     = 8 << 20
	memoryBytesMax     = 1 << 40
	journalBytesMax    = 512 << 20
	// appendBytesMax keeps a batch within the largest buffer of a pool.
	appendBytesMax = 64 << 20
	// freeBytesMin is left for the catalog, checkpoints and recovery.
	freeBytesMin = 8 << 20
	// filesOpenMax leaves most of the usual limit of 1,024 descriptors to the program.
	filesOpenMax = 256
	// Retention and trims free whole segments.
	segmentBytesMin, segmentBytesMax = 1 << 20, 64 << 20
	segmentsPerRetention             = 4
	retentionInterval                = 2 * time.Second
	retentionBytesMin                = 64 << 10
)

func (o Options) withDefaults() (Options, error) {
	o.MemoryBytes = cmp.Or(o.MemoryBytes, memoryBytesDefault)
	if o.MemoryBytes < memoryBytesMin || o.MemoryBytes > memoryBytesMax {
		return o, fmt.Errorf("%w: MemoryBytes is %d, and must be between 8 MiB and 1 TiB", ErrInvalid, o.MemoryBytes)
	}
	o.SpareRAMBytes = cmp.Or(o.SpareRAMBytes, spareRAMBytesDefault)
	if o.SpareRAMBytes != SpareRAMOff && (o.SpareRAMBytes < spareRAMBytesMin || o.SpareRAMBytes > memoryBytesMax) {
		return o, fmt.Errorf("%w: SpareRAMBytes is %d, and must be SpareRAMOff or between 4 MiB and 1 TiB", ErrInvalid, o.SpareRAMBytes)
	}
	return o, translate(buffer.ProbeAddressSpace(o.MemoryBytes))
}

// appendBytes is the limit for one append, and queueBytes that for all that are not yet durable.
func (o Options) appendBytes() int64 { return min(o.MemoryBytes/8, appendBytesMax) }
func (o Options) queueBytes() int64  { return o.MemoryBytes / 4 }

// openSpareRAM returns nil if the cache is off or the system does not support it.
func (o Options) openSpareRAM() *readcache.Cache {
	if o.SpareRAMBytes == SpareRAMOff {
		return nil
	}
	began := time.Now()
	cache, err := readcache.New(readcache.Options{Bytes: o.SpareRAMBytes, Cores: runtime.GOMAXPROCS(0), Now: func() time.Duration { return time.Since(began) }})
	if err != nil {
		o.Logger.Info("spare RAM will not cache records", "reason", err)
	}
	return cache
}

// engineOptions allocates the engine's pools and cache. Their pages take memory only once they are used.
func (o Options) engineOptions(root string) engine.Options {
	mode := backend.Auto
	if o.PortableIO {
		mode = backend.Portable
	}
	return engine.Options{
		OpenDisk:            func() (disk.Disk, error) { return backend.Open(root, mode, backend.Options{}) },
		Directory:           root,
		SyncEachFile:        true, // syncfs would wait for the program's other files, and report their errors
		Tail:                buffer.NewPool("store tail", o.MemoryBytes/2),
		Cold:                buffer.NewPool("store reads", o.MemoryBytes/4),
		Cache:               o.openSpareRAM(),
		CacheOnlyReads:      true,
		IndexBytes:          o.MemoryBytes / 16,
		JournalBytes:        min(o.MemoryBytes, journalBytesMax) &^ (disk.BlockBytes - 1),
		FilesOpenMax:        filesOpenMax,
		FilesOpenLimit:      filesOpenMax,
		FreeBytesMin:        freeBytesMin,
		RetentionInterval:   retentionInterval,
		FileCheckInterval:   engine.DefaultFileCheckInterval,
		InlineCalls:         true,
		AmortizeCheckpoints: true,
		CleanOff:            true,
		KeepTail:            func(tail engine.TornTail) error { return keepTail(root, tail, o.Logger) },
		Logger:              o.Logger,
	}
}

// checkRetention rejects the limits that a forgotten unit produces. Thirty days in milliseconds are 2.592 seconds.
func checkRetention(maxAge time.Duration, maxBytes int64) error {
	switch {
	case maxAge < 0 || maxBytes < 0:
		return fmt.Errorf("a retention of %v and %d bytes is negative", maxAge, maxBytes)
	case maxBytes > 0 && maxBytes < retentionBytesMin:
		return fmt.Errorf("maxBytes is %d bytes, and the minimum is 64 KiB", maxBytes)
	case maxAge > time.Second && maxAge < time.Minute && maxAge%time.Second != 0:
		return fmt.Errorf("maxAge is %v, and below a minute it must be whole seconds; a time.Duration needs a unit, such as time.Hour", maxAge)
	}
	return units.CheckUnit("maxAge", maxAge, time.Second)
}

// logConfig makes segments a fraction of the retention, so that a log exceeds it by little.
func logConfig(entry storedir.Entry) engine.LogConfig {
	config := engine.LogConfig{SegmentBytes: segmentBytesMax, RetentionMillis: -1, RetentionBytes: -1, Delete: true, FileDeleteMillis: 1, FreeTrimmed: true}
	if entry.RetentionBytes > 0 {
		config.RetentionBytes = entry.RetentionBytes
		config.SegmentBytes = min(max(entry.RetentionBytes/segmentsPerRetention, segmentBytesMin), segmentBytesMax)
	}
	if entry.RetentionMillis > 0 {
		config.RetentionMillis = entry.RetentionMillis
		config.SegmentMillis = max(entry.RetentionMillis/segmentsPerRetention, time.Second.Milliseconds())
	}
	return config
}

// configWithoutRolls keeps the active segment, whatever its age and size.
func configWithoutRolls() engine.LogConfig {
	config := logConfig(storedir.Entry{})
	config.SegmentBytes, config.SegmentMillis = segmentBytesMax+appendBytesMax, math.MaxInt64/2
	config.FreeTrimmed = false
	return config
}
