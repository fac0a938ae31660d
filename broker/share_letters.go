package broker

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"strconv"
	"strings"
	"time"

	"ringlog/internal/base/share"
	"ringlog/internal/cluster/rpc"
	"ringlog/meta"
	"ringlog/record"
)

const (
	// lettersMax and lettersBytesMax bound a batch of dead letters. A single letter may be larger.
	lettersMax      = 1000
	lettersBytesMax = 512 << 10
	// letterPathBytesMax bounds share.HeaderPath.
	letterPathBytesMax = 4096
)

// writeLetters writes dead letters until none is pending. It never gives up on one: the records stay unfinished, and
// hold back new deliveries once they fill share.partition.max.record.locks.
func (p *sharePartition) writeLetters() {
	s := p.group.shares
	var pause retryPause
	var written []share.Letter
	var err error
	for {
		var letters []share.Letter
		if p.lock() {
			p.state.Archived(written)
			p.wake()
			letters = p.state.Letters(lettersMax)
		}
		config := p.config
		p.writingLetters, p.lettersErr = len(letters) > 0, err
		if p.unlock(); len(letters) == 0 {
			return
		}
		if err != nil {
			s.deadLetterFailures.Add(1)
			p.broker.limitedLogger.Warn("cannot write dead letters", "group", p.group.id, "dead_letter_topic", config.DeadLetterTopic, "error", err)
			pause.wait(p.ctx)
			config = p.group.config.Load()
		}
		if written, err = nil, nil; config.DeadLetterTopic != "" && p.ctx.Err() == nil {
			if written, err = p.sendLetters(letters, config); err == nil {
				pause = 0
			}
		}
	}
}

// sendLetters commits one batch and returns the letters that are settled by it.
func (p *sharePartition) sendLetters(letters []share.Letter, config *meta.ShareGroupConfig) ([]share.Letter, error) {
	b := p.broker
	source, _, err := b.ledPartition(p.id, p.leaderEpoch)
	if err != nil {
		return nil, err
	}
	if source.Name == config.DeadLetterTopic {
		return nil, fmt.Errorf("broker: %s cannot take its own dead letters; change %s", source.Name, meta.ShareDeadLetterTopic.Name)
	}
	target, err := b.deadLetterTopic(p.ctx, config.DeadLetterTopic)
	if err != nil {
		return nil, err
	}
	w := letterWriter{partition: p, source: source, target: target, copies: config.DeadLetterCopy, letters: letters}
	w.builder.Reset(record.BuilderOptions{})
	offsets := make([]int64, len(letters))
	for i, l := range letters {
		offsets[i] = l.Offset
	}
	if err := p.visitSources(source, offsets, w.add); w.done == 0 {
		return nil, err
	}
	if count := w.builder.Count(); count > 0 {
		batch, err := w.builder.Build()
		if err != nil {
			return nil, err
		}
		request := lettersRequest{target.ID, p.id.Partition % int32(len(target.Partitions)), batch, b.Image().Index}
		if _, err = b.calls.letters.Call(p.ctx, target.Partitions[request.Partition].Leader, request); err != nil {
			return nil, fmt.Errorf("append to %s-%d: %w", target.Name, request.Partition, err)
		}
		p.group.shares.deadLetters.Add(int64(count))
	}
	if loops := w.done - w.builder.Count(); loops > 0 {
		p.group.shares.deadLetterLoops.Add(int64(loops))
		b.limitedLogger.Error("dead-letter loop: records are not written to a topic that they came from",
			"group", p.group.id, "topic", source.Name, "dead_letter_topic", target.Name, "records", loops)
	}
	return letters[:w.done], nil
}

func (b *Broker) deadLetterTopic(ctx context.Context, name string) (*Topic, error) {
	if err := b.Defaults().CheckDeadLetterTopic(b.Image(), name); err != nil {
		return nil, err
	}
	if _, exists := b.Image().Topic(name); !exists && strings.EqualFold(configText(b.Defaults(), "errors.deadletterqueue.auto.create.topics.enable"), "true") {
		spec := TopicSpec{Name: name, Partitions: -1, ReplicationFactor: -1, Configs: map[string]string{"errors.deadletterqueue.group.enable": "true"}}
		created, err := b.CreateTopics(ctx, []TopicSpec{spec}, false)
		if err == nil {
			err = created[0].Err
		}
		if err != nil {
			return nil, err
		}
	}
	topic, err := b.Topic([]byte(name))
	if errors.Is(err, ErrUnknownTopic) {
		err = fmt.Errorf("%w: create %s with errors.deadletterqueue.group.enable=true", err, name)
	}
	return topic, err
}

// letterWriter builds one batch of dead letters.
type letterWriter struct {
	partition      *sharePartition
	source, target *Topic
	copies         bool
	letters        []share.Letter
	// done is how many letters are in the batch or need none.
	done    int
	builder record.Builder
}

// visitSources calls visit for each of the ascending offsets until it returns false. The record is nil if it was
// removed or is unreadable.
func (p *sharePartition) visitSources(topic *Topic, offsets []int64, visit func(*record.Record) bool) error {
	through := func(offset int64, r *record.Record) {
		for len(offsets) > 0 && offsets[0] <= offset {
			if offsets = offsets[1:]; !visit(r) {
				offsets = nil
			}
		}
	}
	var reader record.Reader
	defer reader.Close()
	visitBatch := func(batch record.Batch) (more bool, err error) {
		if offsets[0] > batch.LastOffset() {
			return true, nil
		}
		for reader.Reset(batch); len(offsets) > 0 && reader.Next(); {
			r := reader.Record()
			through(r.Offset-1, nil)
			through(r.Offset, r)
		}
		through(batch.LastOffset(), nil)
		return len(offsets) > 0, nil
	}
	for len(offsets) > 0 {
		offset, before := offsets[0], len(offsets)
		f := p.broker.fetchNow(p.ctx, topic, p.id.Partition, offset, shareSmallReadBytes, false)
		err := f.Parts[0].Err
		if err == nil {
			_, _, err = visitAll(f.Parts[0].Batches, offset, visitBatch)
		}
		f.Release()
		switch {
		case errors.Is(err, ErrOffsetOutOfRange), errors.Is(err, ErrCorruptLog), errors.Is(err, record.ErrCorrupt):
			through(offset, nil)
		case err != nil:
			return err
		case len(offsets) == before:
			return fmt.Errorf("broker: offset %d of %s-%d cannot be read yet", offset, topic.Name, p.id.Partition)
		}
	}
	return nil
}

// sourceChecksum computes share.Source.Checksum, which is 0 only for nil. Letters store it, so it must not change.
func sourceChecksum(r *record.Record) uint32 {
	if r == nil {
		return 0
	}
	sum := crc32.NewIEEE()
	sum.Write(binary.BigEndian.AppendUint64(nil, uint64(r.Timestamp)))
	sum.Write(r.Key)
	sum.Write(r.Value)
	headers := r.Headers()
	for h, ok := headers.Next(); ok; h, ok = headers.Next() {
		sum.Write(h.Key)
		sum.Write(h.Value)
	}
	return max(sum.Sum32(), 1)
}

var letterHeaders = []string{share.HeaderTopic, share.HeaderPartition, share.HeaderOffset, share.HeaderGroup, share.HeaderCount,
	share.HeaderMessage, share.HeaderCause, share.HeaderTopicID, share.HeaderPath, share.HeaderChecksum, share.HeaderCopied}

// add adds the next letter, unless the batch is full. r is its record, or nil.
func (w *letterWriter) add(r *record.Record) (added bool) {
	original, path := w.inspect(r)
	if slices.Contains(path, w.target.Name) {
		w.done++ // the target has had this record
		return true
	}
	l, p := w.letters[w.done], w.partition
	var headers []record.Header
	for i, value := range []string{w.source.Name, strconv.Itoa(int(p.id.Partition)), strconv.FormatInt(l.Offset, 10), p.group.id,
		strconv.Itoa(int(l.Count)), l.Message(), l.Cause.String(), w.source.ID.String(), strings.Join(path, ","),
		strconv.FormatUint(uint64(sourceChecksum(r)), 16)} {
		if value != "" {
			headers = append(headers, record.Header{Key: []byte(letterHeaders[i]), Value: []byte(value)})
		}
	}
	var key, value []byte
	limit := int(w.target.Config.MessageBytesMax)
	if w.copies && r != nil {
		all := slices.Concat(original, headers, []record.Header{{Key: []byte(share.HeaderCopied), Value: []byte("true")}})
		if record.HeaderBytes+letterBytes(r.Key, r.Value, all) <= limit {
			key, value, headers = r.Key, r.Value, all
		}
	}
	if w.builder.Count() > 0 && w.builder.PlainBytes()+letterBytes(key, value, headers) > min(limit, lettersBytesMax) {
		return false
	}
	w.builder.Append(p.broker.Now(), key, value, headers...)
	w.done++
	return true
}

// inspect returns the headers of r that a copy keeps, and the dead-letter topics that r has been in.
func (w *letterWriter) inspect(r *record.Record) (original []record.Header, path []string) {
	if r != nil {
		headers := r.Headers()
		for h, ok := headers.Next(); ok; h, ok = headers.Next() {
			if !slices.Contains(letterHeaders, string(h.Key)) {
				original = append(original, h)
			} else if string(h.Key) == share.HeaderPath && len(h.Value) < letterPathBytesMax {
				path = strings.Split(string(h.Value), ",")
			}
		}
	}
	if !w.source.TakesDeadLetters() {
		return original, nil
	}
	return original, append(path, w.source.Name)
}

// letterBytes is an upper bound of a record's encoded size.
func letterBytes(key, value []byte, headers []record.Header) int {
	bytes := 40 + len(key) + len(value)
	for _, h := range headers {
		bytes += 10 + len(h.Key) + len(h.Value)
	}
	return bytes
}

type lettersRequest struct {
	Topic      [16]byte
	Partition  int32
	Batch      []byte
	ImageIndex uint64
}

// serveLetters appends a batch with acks=all.
func (b *Broker) serveLetters(ctx context.Context, r lettersRequest) (done struct{}, err error) {
	if err := b.awaitIndex(ctx, r.ImageIndex); err != nil {
		return done, err
	}
	topic, _, err := b.ledPartition(SharePartition{r.Topic, r.Partition}, LeaderEpochAny)
	if err != nil {
		return done, err
	}
	result, p := make(chan error, 1), b.NewProduce()
	p.Acks, p.Timeout, p.Done = AcksAll, rpc.ShareLetters.Timeout, func(p *Produce) { result <- p.Parts[0].Err }
	*p.Add() = ProducePart{Topic: topic, Partition: r.Partition, Records: r.Batch}
	p.Start()
	select {
	case err = <-result:
		p.Release()
		return done, err
	case <-ctx.Done():
		return done, context.Cause(ctx)
	}
}

// resumeLetters has the leaders load those share-partitions of the groups coordinated here that have dead letters
// pending. After a failover no worker may come to do so.
func (b *Broker) resumeLetters() {
	ticker := time.NewTicker(shareCheckInterval)
	defer ticker.Stop()
	for {
		select {
		case <-b.closing.Done():
			return
		case <-ticker.C:
		}
		for _, g := range b.Image().GroupsWithConfigs() {
			p, err := b.coordinatorPartition(meta.OffsetsTopic, g.Group)
			if err != nil || p.Leader != b.options.NodeID || g.Configs[meta.ShareDeadLetterTopic.Name] == "" {
				continue
			}
			if stored, err := b.shareStates(b.closing, g.Group); err == nil {
				b.describeStates(b.closing, g.Group, slices.DeleteFunc(stored.States, hasNoLetters))
			}
		}
	}
}
