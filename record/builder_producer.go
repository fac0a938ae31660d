package record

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
