package record

// Field names a part of a record.
type Field uint8

// The fields, in stored order. The last two repeat for each header.
const (
	FieldKey Field = iota
	FieldValue
	FieldHeaderKey
	FieldHeaderValue
)

// FieldPiece is the next 32 KiB of a field, or its rest. An empty or null field has one piece.
type FieldPiece struct {
	Field Field
	// Length is that of the whole field, or -1 for null. At is where Bytes begin in it.
	Length, At int
	// Bytes are valid until the next piece.
	Bytes []byte
}

// FieldReader walks a batch in constant memory, whatever the size of its records. The zero value is ready for Reset.
type FieldReader struct {
	// Offset and Timestamp are those of the current record.
	Offset, Timestamp int64

	batch   Batch
	stream  stream
	passage passage
	begun   int // records
}

// Reset starts on a batch, as Reader.Reset does.
func (r *FieldReader) Reset(batch Batch) {
	r.Close()
	if r.batch = batch; batch.RecordCount() > 0 {
		r.passage.err = r.stream.open(batch, DecompressedBytesLimit)
	}
}

// Next moves to the next record. It returns false after the last one and on an error.
func (r *FieldReader) Next() bool {
	p := &r.passage
	if r.batch == nil || r.begun >= int(r.batch.RecordCount()) {
		return false
	}
	if p.pieces(p.left, nil); p.err != nil {
		return false
	}
	r.begun++
	if _, p.err = r.stream.nextLength(); p.err != nil {
		return false
	}
	*p = r.stream.enter()
	p.byte() // attributes
	r.Timestamp = r.batch.recordTimestamp(p.varlong())
	r.Offset = r.batch.BaseOffset() + int64(p.varint())
	return p.err == nil
}

// Visit shows the current record to visit and returns Err. It may be called once for each record.
func (r *FieldReader) Visit(visit func(FieldPiece)) error {
	p := &r.passage
	r.visitField(FieldKey, visit)
	r.visitField(FieldValue, visit)
	count := p.varint()
	if count < 0 {
		p.fail(errRecordHeaderCount)
	}
	for ; count > 0 && p.err == nil; count-- {
		r.visitField(FieldHeaderKey, visit)
		r.visitField(FieldHeaderValue, visit)
	}
	if p.left != 0 {
		p.fail(errRecordTrailing)
	}
	return r.Err()
}

func (r *FieldReader) visitField(field Field, visit func(FieldPiece)) {
	p := &r.passage
	length, notNull := p.fieldLength()
	if !notNull && field == FieldHeaderKey {
		p.fail(errRecordHeaderKey)
	}
	piece := FieldPiece{Field: field, Length: max(length, -1)}
	if p.err == nil && length <= 0 {
		visit(piece)
	}
	p.pieces(length, func(bytes []byte) error {
		piece.At, piece.Bytes = piece.At+len(piece.Bytes), bytes
		visit(piece)
		return nil
	})
}

// Err is like Reader.Err.
func (r *FieldReader) Err() error {
	if r.passage.err == nil {
		return nil
	}
	return recordFailure(max(r.begun-1, 0), r.passage.err)
}

// Close releases the decompressor.
func (r *FieldReader) Close() {
	r.stream.close()
	*r = FieldReader{}
}

// EncodedBytes returns what the piece adds to a record.
func (p FieldPiece) EncodedBytes() int {
	if p.At > 0 {
		return len(p.Bytes)
	}
	return varintBytes(int64(p.Length)) + len(p.Bytes)
}

// FieldWriter builds a batch from pieces and, like a Rewriter, compresses as it goes. The zero value is ready for Reset.
type FieldWriter struct {
	rewriter Rewriter
	headers  int32 // of the current record
	err      error
}

// Reset starts a batch of up to bytesMax bytes without a producer.
func (w *FieldWriter) Reset(codec Codec, level, bytesMax int) {
	w.rewriter.builder.Reset(BuilderOptions{Codec: codec, Level: level})
	w.rewriter.bytesMax, w.rewriter.compressor, w.err = bytesMax, nil, nil
}

// Begin starts a record. REQUIRES: all its pieces follow in order, and their EncodedBytes add up to fieldBytes.
func (w *FieldWriter) Begin(timestampMillis int64, headers, fieldBytes int) {
	b := &w.rewriter.builder
	b.lastDelta++
	if w.headers = int32(headers); w.err == nil {
		w.err = w.rewriter.begin(timestampMillis, b.lastDelta, varintBytes(int64(headers))+fieldBytes)
	}
}

// Add writes the next piece.
func (w *FieldWriter) Add(p FieldPiece) {
	b := &w.rewriter.builder
	if w.err != nil {
		return
	}
	if p.At == 0 {
		b.plain = appendVarint(b.plain, int32(p.Length))
	}
	if w.err = w.rewriter.write(p.Bytes); p.Field == FieldValue && p.At+len(p.Bytes) >= p.Length {
		b.plain = appendVarint(b.plain, w.headers)
	}
}

// Build returns the batch, which is valid until Reset, or an error as Rewriter.Rewrite does. REQUIRES: it has a record.
func (w *FieldWriter) Build() (Batch, error) {
	if w.err != nil {
		return nil, w.err
	}
	return w.rewriter.finishWithin()
}
