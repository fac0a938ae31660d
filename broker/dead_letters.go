package broker

import (
	"context"

	"ringlog/broker/admission"
	"ringlog/broker/internal/queue"
	"ringlog/group/deadletter"
)

// LetterAuthorizer decides whether a client may write a dead letter that names a queue and a source. It must not block.
type LetterAuthorizer interface {
	CheckLetter(queue, source string) error
}

// authorizeLetters reads a validated batch again. It may wait for a decompressor.
func (p *Produce) authorizeLetters(part *ProducePart) error {
	defer admission.AwaitDecompressor(part.Records).Release()
	return deadletter.AuthorizeBatch(part.Records, p.Letters.CheckLetter)
}

// CopySourcesIndex returns the index of metadata that lists the sources of the dead letters fetched from a topic so far,
// or 0 if the topic is not guarded. Another broker must apply it before it authorizes their reader.
func (b *Broker) CopySourcesIndex(topic *Topic) uint64 {
	if !b.queues.GuardsCopies(topic) {
		return 0
	}
	return b.Image().Index
}

// finish ends a fetch that may have batches.
func (f *Fetch) finish() {
	for i := 0; i < len(f.Parts) && !f.internal && !f.guarded; i++ {
		f.guarded = len(f.Parts[i].Batches) > 0 && f.broker.queues.GuardsCopies(f.Parts[i].Topic)
	}
	if f.guarded {
		go f.finishGuarded()
		return
	}
	f.Done(f)
}

func (f *Fetch) finishGuarded() {
	ctx, cancel := context.WithTimeout(f.broker.closing, queue.CopyRecordingWait)
	defer cancel()
	for i := range f.Parts {
		if part := &f.Parts[i]; len(part.Batches) > 0 && f.broker.queues.AwaitCopySources(ctx, part.Topic, part.Partition, part.Batches) != nil {
			part.Batches, part.Bytes, part.Aborted, part.Withheld = nil, 0, nil, true
		}
	}
	f.Done(f)
}
