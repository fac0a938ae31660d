package record

import "slices"

// SetProducer makes the batch idempotent. Unlike BuilderOptions it may be used after Append, and again
// before another Build, because a producer assigns sequence numbers only when it sends.
func (b *Builder) SetProducer(id int64, epoch int16, baseSequence int32) {
	o := &b.options
	o.Idempotent, o.ProducerID, o.ProducerEpoch, o.BaseSequence = true, id, epoch, baseSequence
}

// BuildUncompressed is Build without the codec, for records that it would only make larger.
func (b *Builder) BuildUncompressed() Batch {
	b.writeHeader(b.plain, CodecNone)
	return b.plain
}

// Detach moves the builder to new memory, so that the batches that it has built stay valid for good.
func (b *Builder) Detach() {
	b.plain, b.compressed = slices.Clone(b.plain), nil
}
