package record

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/klauspost/compress/s2"
)

// rewritePlainBytesMax is how many bytes of records a Rewriter collects before it compresses them as a stream.
const rewritePlainBytesMax = 4 << 20

// ErrRewriteTooLarge is returned when a rewritten batch would exceed its limit.
var ErrRewriteTooLarge = errors.New("record: the rewritten batch is too large")

// Rewriter copies records into a new batch, with another header or codec. It never holds more than a few megabytes of
// them uncompressed. The zero value is ready; it belongs to one goroutine.
type Rewriter struct {
	builder  Builder
	source   stream
	bytesMax int
	// compressor writes to builder.compressed. It is nil while all records fit into builder.plain.
	compressor io.WriteCloser
}

// Rewrite returns a batch with the offsets of batch and the records whose index is true in keep; nil keeps all. The
// result is valid until the next call. REQUIRES: the records of batch are valid.
//
// The error is ErrRewriteTooLarge above bytesMax, or one of Reader.Err or Builder.Build.
func (w *Rewriter) Rewrite(batch Batch, options BuilderOptions, keep []bool, bytesMax int) (Batch, error) {
	w.builder.Reset(options)
	w.bytesMax, w.compressor = bytesMax, nil
	if err := w.source.open(batch, DecompressedBytesLimit); err != nil {
		return nil, err
	}
	defer w.source.close()
	for i := range int(batch.RecordCount()) {
		if err := w.copyRecord(batch, keep == nil || keep[i]); errors.Is(err, ErrRewriteTooLarge) {
			return nil, err
		} else if err != nil {
			return nil, recordFailure(i, err)
		}
	}
	w.builder.lastDelta = batch.LastOffsetDelta()
	return w.finishWithin()
}

func (w *Rewriter) finishWithin() (Batch, error) {
	built, err := w.finish()
	if err == nil && len(built) > w.bytesMax {
		return nil, w.tooLarge()
	}
	return built, err
}

// HeldBytes returns the memory that the Rewriter keeps for its next call.
func (w *Rewriter) HeldBytes() int { return cap(w.builder.plain) + cap(w.builder.compressed) }

// copyRecord copies or skips the next record. Only its timestamp delta and length change.
func (w *Rewriter) copyRecord(batch Batch, keep bool) error {
	if _, err := w.source.nextLength(); err != nil {
		return err
	}
	p := w.source.enter()
	if !keep {
		p.pieces(p.left, nil)
		return p.err
	}
	p.byte() // attributes
	timestamp := batch.recordTimestamp(p.varlong())
	offsetDelta := p.varint()
	if p.err != nil {
		return p.err
	}
	if err := w.begin(timestamp, offsetDelta, p.left); err != nil {
		return err
	}
	p.pieces(p.left, w.write)
	return p.err
}

// begin writes a record up to its key, from where it has restBytes.
func (w *Rewriter) begin(timestamp int64, offsetDelta int32, restBytes int) error {
	b := &w.builder
	if b.count == 0 && b.options.DeleteHorizonMillis == 0 {
		b.baseTimestamp = timestamp
	}
	b.count, b.maxTimestamp = b.count+1, max(b.maxTimestamp, timestamp)
	timestampDelta := timestamp - b.baseTimestamp
	length := 1 + varintBytes(timestampDelta) + varintBytes(int64(offsetDelta)) + restBytes
	if length > DecompressedBytesLimit {
		return w.tooLarge()
	}
	b.plain = append(appendVarint(b.plain, int32(length)), 0)
	b.plain = appendVarint(appendVarlong(b.plain, timestampDelta), offsetDelta)
	return nil
}

// write adds bytes of a record.
func (w *Rewriter) write(piece []byte) error {
	b := &w.builder
	b.plain = append(b.plain, piece...)
	switch uncompressed := b.options.Codec == CodecNone; {
	case uncompressed && len(b.plain) > w.bytesMax:
		return w.tooLarge()
	case uncompressed || len(b.plain) < rewritePlainBytesMax:
		return nil
	}
	return w.compress()
}

// compress moves the collected records into the compressor.
func (w *Rewriter) compress() (err error) {
	b := &w.builder
	if w.compressor == nil {
		b.compressed = append(b.compressed[:0], b.plain[:HeaderBytes]...)
		if w.compressor, err = newCompressor(appender{&b.compressed}, b.options.Codec, b.options.Level); err != nil {
			return err
		}
	}
	_, err = w.compressor.Write(b.plain[HeaderBytes:])
	b.plain = b.plain[:HeaderBytes]
	if err == nil && len(b.compressed) > w.bytesMax {
		return w.tooLarge()
	}
	return err
}

func (w *Rewriter) finish() (Batch, error) {
	if w.compressor == nil {
		return w.builder.Build()
	}
	err := errors.Join(w.compress(), w.compressor.Close())
	if w.compressor = nil; err != nil {
		return nil, err
	}
	w.builder.writeHeader(w.builder.compressed, w.builder.options.Codec)
	return w.builder.compressed, nil
}

func (w *Rewriter) tooLarge() error {
	return fmt.Errorf("%w: more than %d bytes", ErrRewriteTooLarge, w.bytesMax)
}

// newCompressor returns a stream in a shape that every client reads. level is on Kafka's scale.
func newCompressor(out appender, codec Codec, level int) (io.WriteCloser, error) {
	create := newGzipWriter
	switch codec {
	case CodecGzip:
		level = gzipLevelOf(level)
	case CodecLZ4:
		create, level = newLZ4Writer, lz4LevelOf(level)
	case CodecSnappy:
		*out.dst = append(append(*out.dst, xerialMagic...), 0, 0, 0, 1, 0, 0, 0, 1)
		return xerialWriter(out), nil
	case CodecZstd:
		return newZstdWriter(out, zstdLevelOf(level))
	default:
		return nil, fmt.Errorf("%w: %v", ErrUnsupportedCompression, codec)
	}
	w, err := create(level)
	if err != nil {
		return nil, err
	}
	w.compressor.Reset(out)
	return w.compressor, nil
}

// appender appends what is written to a slice.
type appender struct{ dst *[]byte }

// Write implements io.Writer.
func (a appender) Write(p []byte) (int, error) {
	*a.dst = append(*a.dst, p...)
	return len(p), nil
}

// xerialWriter appends each write as one block in the framing of snappy-java.
type xerialWriter appender

// Write implements io.Writer.
func (x xerialWriter) Write(p []byte) (int, error) {
	if len(p) > 0 {
		block := s2.EncodeSnappy(nil, p)
		*x.dst = append(binary.BigEndian.AppendUint32(*x.dst, uint32(len(block))), block...)
	}
	return len(p), nil
}

// Close implements io.Closer.
func (xerialWriter) Close() error { return nil }
