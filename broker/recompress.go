package broker

import (
	"errors"
	"fmt"
	"slices"
	"sync"

	"ringlog/internal/base/limits"
	"ringlog/record"
)

// recompressionKeptBytes is how much memory a recompressor keeps for the next batch.
const recompressionKeptBytes = 4 << 20

// recompressedBytesMax bounds what was compressed anew and is not in the engine yet: of all requests, where one
// waits for room before its first batch, and of one request, whose other batches are then refused. A batch of a
// kilobyte may become one of max.message.bytes, and the engine takes them no faster than the disk.
const recompressedBytesMax = 128 << 20

// recompressors compress batches anew for topics whose compression.type is not producer. Each
// takes as much memory as a batch and a compressor, so there are a few, and who needs one waits
// for it: a checker, never a connection.
type recompressors struct {
	free chan *record.Rewriter
	mu   struct {
		sync.Mutex
		held int64 // bytes on the heap that the engine does not have yet
	}
	room sync.Cond // held fell
}

// awaitRoom waits until less is held than may be. REQUIRES: the caller holds nothing, tools included, that another one
// may need to get on.
func (r *recompressors) awaitRoom() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for limits.RecompressedBytes.CountIf(r.mu.held >= recompressedBytesMax) {
		r.room.Wait()
	}
}

// hold counts bytes.
func (r *recompressors) hold(bytes int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.held += bytes
}

// give takes bytes from the count.
func (r *recompressors) give(bytes int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.held -= bytes
	r.room.Broadcast()
}

func (r *recompressors) init(workers int) {
	r.free = make(chan *record.Rewriter, max(workers, validationWorkersMin))
	r.room.L = &r.mu
	for range cap(r.free) {
		r.free <- new(record.Rewriter)
	}
}

// recompresses reports whether a part's batch has to be compressed anew. It may not be
// checked yet: one that is no batch will be refused.
func recompresses(part *ProducePart) bool {
	if !part.Topic.Recompresses() {
		return false
	}
	batch, _, err := record.Next(part.Records)
	return err == nil && batch.Codec() != part.Topic.Codec()
}

// recompress replaces a batch that was checked by one with the same records, producer and sequence
// in the topic's compression. Its memory is the heap's: the frame that the batch came in may be
// gone for all it cares.
func (p *Produce) recompress(part *ProducePart) error {
	if p.recompressed == 0 {
		p.broker.recompressors.awaitRoom()
	}
	tools := <-p.broker.recompressors.free
	defer func() {
		if tools.HeldBytes() > recompressionKeptBytes {
			*tools = record.Rewriter{}
		}
		p.broker.recompressors.free <- tools
	}()
	limit := int(part.Topic.Config.MessageBytesMax)
	batch, err := tools.Rewrite(part.Records, recompressionOptions(part.Records, part.Topic), nil, min(limit, recompressedBytesMax))
	switch {
	case errors.Is(err, record.ErrRewriteTooLarge):
		return fmt.Errorf("%w: the batch for %s-%d has more than %d bytes after recompression (compression.type=%s), max.message.bytes of the topic is %d",
			ErrBatchTooLarge, part.Topic.Name, part.Partition, min(limit, recompressedBytesMax), part.Topic.Config.Compression, limit)
	case err != nil:
		return fmt.Errorf("broker: recompressing a batch for %s-%d: %w", part.Topic.Name, part.Partition, err)
	}
	if p.recompressed+int64(len(batch)) > recompressedBytesMax {
		return fmt.Errorf("%w: the batches of one request exceed %d bytes after recompression (compression.type=%s)",
			ErrBatchTooLarge, recompressedBytesMax, part.Topic.Config.Compression)
	}
	p.broker.recompressors.hold(int64(len(batch)))
	p.recompressed += int64(len(batch))
	part.Records = slices.Clone(batch)
	return nil
}

// recompressionOptions returns the header of a batch in the topic's compression.
func recompressionOptions(batch record.Batch, topic *Topic) record.BuilderOptions {
	return record.BuilderOptions{
		Codec:         topic.Codec(),
		Level:         topic.Config.CompressionLevel,
		Idempotent:    batch.ProducerID() != record.NoProducerID,
		ProducerID:    batch.ProducerID(),
		ProducerEpoch: batch.ProducerEpoch(),
		BaseSequence:  batch.BaseSequence(),
		Transactional: batch.Transactional(),
	}
}
