package record

import (
	"cmp"
	"fmt"
	"io"
	"runtime"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"

	"ringlog/internal/base/goheap"
)

// Compress appends src, compressed by codec at its usual level, to dst and
// returns the extended slice. The shapes are those that every client reads:
// snappy as one raw block, LZ4 as one frame of independent 64 KiB blocks. The
// error is ErrUnsupportedCompression for a codec that is not Known.
func Compress(dst []byte, codec Codec, src []byte) ([]byte, error) {
	return compressLevel(dst, codec, 0, src)
}

// compressLevel is Compress at a level on Kafka's scale; 0 is the codec's default.
func compressLevel(dst []byte, codec Codec, level int, src []byte) ([]byte, error) {
	switch codec {
	case CodecNone:
		return append(dst, src...), nil
	case CodecGzip:
		level = gzipLevelOf(level)
		return compressStream(dst, &gzipWriters[level], newGzipWriter, level, src)
	case CodecSnappy:
		size := s2.MaxEncodedLen(len(src))
		if size < 0 {
			return dst, fmt.Errorf("record: %d bytes are too many for one snappy block", len(src))
		}
		at := len(dst)
		dst = append(dst, make([]byte, size)...)
		return dst[:at+len(s2.EncodeSnappy(dst[at:], src))], nil
	case CodecLZ4:
		level = lz4LevelOf(level)
		return compressStream(dst, &lz4Writers[level], newLZ4Writer, level, src)
	case CodecZstd:
		return compressZstd(dst, zstdLevelOf(level), src)
	}
	return dst, fmt.Errorf("%w: %v", ErrUnsupportedCompression, codec)
}

const (
	// lz4LevelFast is Kafka's default level, which selects the fast compressor. Its other
	// levels, 1 to 17, select high compression.
	lz4LevelFast     = 9
	zstdLevelDefault = 3
)

var (
	lz4Levels = [...]lz4.CompressionLevel{lz4.Fast, lz4.Level1, lz4.Level2, lz4.Level3, lz4.Level4, lz4.Level5, lz4.Level6, lz4.Level7, lz4.Level8, lz4.Level9}

	// Compressors by level.
	gzipWriters  [gzip.BestCompression + 1]goheap.FreeList[streamWriter]
	lz4Writers   [len(lz4Levels)]goheap.FreeList[streamWriter]
	zstdEncoders [zstd.SpeedBestCompression + 1]goheap.FreeList[zstdEncoder]

	// zstdSlots bounds the encoders in use. Each has its own tables, tens of megabytes at the highest level.
	zstdSlots = [len(zstdEncoders)]chan struct{}{
		zstd.SpeedFastest:           make(chan struct{}, runtime.GOMAXPROCS(0)),
		zstd.SpeedDefault:           make(chan struct{}, runtime.GOMAXPROCS(0)),
		zstd.SpeedBetterCompression: make(chan struct{}, 2),
		zstd.SpeedBestCompression:   make(chan struct{}, 1),
	}
)

func gzipLevelOf(level int) int { return min(max(level, 0), gzip.BestCompression) }

// lz4LevelOf returns an index of lz4Levels.
func lz4LevelOf(level int) int {
	if level == lz4LevelFast {
		return 0
	}
	return min(max(level+1, 0)/2, len(lz4Levels)-1)
}

// zstdLevelOf returns an index of zstdEncoders. The library has a higher level, for which no memory is budgeted.
func zstdLevelOf(level int) zstd.EncoderLevel {
	return min(zstd.EncoderLevelFromZstd(cmp.Or(level, zstdLevelDefault)), zstd.SpeedBestCompression)
}

func newGzipWriter(level int) (*streamWriter, error) {
	w, err := gzip.NewWriterLevel(nil, cmp.Or(level, gzip.DefaultCompression))
	return &streamWriter{compressor: w}, err
}

func newLZ4Writer(level int) (*streamWriter, error) {
	w := lz4.NewWriter(nil)
	err := w.Apply(lz4.BlockSizeOption(lz4.Block64Kb), lz4.ChecksumOption(false), lz4.CompressionLevelOption(lz4Levels[level]))
	return &streamWriter{compressor: w}, err
}

// newZstdWriter returns an encoder with one worker. One with several would use them in turn, and so allocate the
// memory of all for a single caller.
func newZstdWriter(out io.Writer, level zstd.EncoderLevel) (*zstd.Encoder, error) {
	return zstd.NewWriter(out, zstd.WithLowerEncoderMem(true), zstd.WithEncoderLevel(level),
		zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(zstdWindowMax))
}

// zstdEncoder is empty until its first use.
type zstdEncoder struct{ *zstd.Encoder }

func compressZstd(dst []byte, level zstd.EncoderLevel, src []byte) (_ []byte, err error) {
	zstdSlots[level] <- struct{}{}
	defer func() { <-zstdSlots[level] }()
	e := zstdEncoders[level].Get()
	if e.Encoder == nil {
		if e.Encoder, err = newZstdWriter(nil, level); err != nil {
			return dst, fmt.Errorf("record: zstd level %v: %w", level, err)
		}
	}
	defer zstdEncoders[level].Put(e)
	return e.EncodeAll(src, dst), nil
}

// streamWriter is a compressor and what it writes to, pooled together.
type streamWriter struct {
	compressor interface {
		io.WriteCloser
		Reset(io.Writer)
	}
	out []byte
}

// Write appends what comes out of the compressor.
func (w *streamWriter) Write(p []byte) (int, error) {
	w.out = append(w.out, p...)
	return len(p), nil
}

func compressStream(dst []byte, pool *goheap.FreeList[streamWriter], create func(level int) (*streamWriter, error), level int, src []byte) ([]byte, error) {
	w := pool.Get()
	if w.compressor == nil {
		var err error
		if w, err = create(level); err != nil {
			return dst, fmt.Errorf("record: compression level %d: %w", level, err)
		}
	}
	w.out = dst
	w.compressor.Reset(w)
	_, err := w.compressor.Write(src)
	if closeErr := w.compressor.Close(); err == nil {
		err = closeErr
	}
	out := w.out
	w.out = nil
	pool.Put(w)
	if err != nil {
		return dst, fmt.Errorf("record: compressing %d bytes: %w", len(src), err)
	}
	return out, nil
}
