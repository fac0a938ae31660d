package client

// Splitting a batch that is too large, usually because max.message.bytes was lowered after it was filled. The halves
// take its place in the queue, and are split again if they have to be. They keep the sequence numbers of their records,
// so the batches after them stay valid, also in a transaction.

import (
	"math"
	"slices"

	"ringlog/record"
)

// splitOldest halves the first batch of the queue. REQUIRES: it has several records, and none of them is in the log.
func (p *partition) splitOldest() error {
	producer, whole := p.producer, p.queue[0]
	middle := whole.builder.Count() / 2
	first, err := whole.slice(0, middle)
	if err != nil {
		return err
	}
	second, err := whole.slice(middle, whole.builder.Count())
	if err != nil {
		return err
	}
	first.bytes = whole.bytes / 2
	second.bytes = whole.bytes - first.bytes
	for _, w := range whole.waiters {
		if w.index < middle {
			first.waiters = append(first.waiters, w)
		} else {
			w.index -= middle
			second.waiters = append(second.waiters, w)
		}
	}
	first.classifyRecipients()
	second.classifyRecipients()
	p.queue = slices.Replace(p.queue, 0, 1, first, second)

	producer.created++
	for _, f := range producer.flushes {
		if whole.serial <= f.serial {
			f.remaining++
		}
	}
	return nil
}

// slice returns a batch with the records and callbacks at the indexes from to until-1.
func (b *batch) slice(from, until int) (*batch, error) {
	part := b.partition.producer.emptyBatch(b.batchState)
	part.callbacks = append(part.callbacks, b.callbacks[min(from, len(b.callbacks)):min(until, len(b.callbacks))]...)
	for _, index := range b.hookOnly {
		if from <= index && index < until {
			part.hookOnly = append(part.hookOnly, index-from)
		}
	}
	source := b.builder.BuildUncompressed()
	var reader record.Reader
	reader.Reset(source)
	defer reader.Close()
	for index := 0; index < until && reader.Next(); index++ {
		if index < from {
			continue
		}
		r := reader.Record()
		var headers []Header
		for rest := r.Headers(); len(headers) < int(r.HeaderCount); {
			header, _ := rest.Next()
			headers = append(headers, header)
		}
		part.builder.Append(r.Timestamp, r.Key, r.Value, headers...)
	}
	if err := reader.Err(); err != nil || !b.sequenced {
		return part, err
	}
	part.builder.SetProducer(source.ProducerID(), source.ProducerEpoch(), (source.BaseSequence()+int32(from))&math.MaxInt32)
	return part, part.build()
}

// classifyRecipients derives unwatched from the callbacks and waiters.
func (b *batch) classifyRecipients() {
	callbacks := 0
	for _, callback := range b.callbacks {
		if callback != nil {
			callbacks++
		}
	}
	b.unwatched = callbacks-len(b.hookOnly)+len(b.waiters) < b.builder.Count()
}
