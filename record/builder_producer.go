package record

// SetProducer makes the batch idempotent. Unlike BuilderOptions it may be used after Append, and again
// before another Build, because a producer assigns sequence numbers only when it sends.
func (b *Builder) SetProducer(id int64, epoch int16, baseSequence int32) {
	o := &b.options
	o.Idempotent, o.ProducerID, o.ProducerEpoch, o.BaseSequence = true, id, epoch, baseSequence
}
