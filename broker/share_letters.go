package broker

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"ringlog/broker/internal/node"
	"ringlog/buffer"
	"ringlog/internal/base/share"
	"ringlog/internal/cluster/rpc"
	"ringlog/internal/deadletter"
	"ringlog/meta"
)

const (
	// lettersMax bounds a batch of dead letters.
	lettersMax = 1000
	// letterMemoryBytes bounds the batches that a broker builds or sends at a time. A larger one runs alone.
	letterMemoryBytes = 64 << 20
	// letterMemoryFactor covers the growth of a batch's buffer and its encoding for a peer.
	letterMemoryFactor = 4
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
	target, err := b.deadLetterTopic(p.ctx, config.DeadLetterTopic, source)
	if err != nil {
		return nil, err
	}
	options := deadletter.Options{Group: p.group.id, Topic: source.Name, TopicID: source.ID.String(), Partition: p.id.Partition,
		FromLetters: b.holdsLetters(source.Topic), Target: letterTarget(target), Copies: config.DeadLetterCopy, ReservedBytes: deadletter.BatchBytesMax}
	for {
		w, err := p.commitLetters(letters, source, target, options)
		switch {
		case exceedsEngineLimit(err) && options.Target.BytesMax > deadletter.BatchBytesMax:
			options.Target.BytesMax = deadletter.BatchBytesMax
		case err != nil:
			return nil, err
		case w.Written+w.Loops == 0 && w.NeededBytes > 0:
			options.ReservedBytes = w.NeededBytes
		default:
			return letters[:w.Written+w.Loops], nil
		}
	}
}

// exceedsEngineLimit reports whether a leader can never store a batch that its topic allows. A peer's error is only text.
func exceedsEngineLimit(err error) bool {
	return err != nil && strings.Contains(err.Error(), buffer.ErrTooLarge.Error())
}

// commitLetters builds a batch within the broker's budget and appends it to target.
func (p *sharePartition) commitLetters(letters []share.Letter, source, target *Topic, options deadletter.Options) (*deadletter.Writer, error) {
	b := p.broker
	memory, held := b.shares.letterMemory, min(letterMemoryFactor*int64(options.ReservedBytes), letterMemoryBytes)
	if err := memory.Acquire(p.ctx, held); err != nil {
		return nil, err
	}
	defer func() { memory.Release(held) }()

	denial := b.checkCopy(source.Name, target.Name)
	if options.Copies && errors.Is(denial, share.ErrReadersUnknown) { // a copy cannot be added later
		return nil, denial
	}
	options.Restricted, options.NowMillis = denial != nil, b.Now()
	w := deadletter.NewWriter(options)
	offsets := make([]int64, len(letters))
	for i, l := range letters {
		offsets[i] = l.Offset
	}
	reveals := !options.Restricted && (options.Copies || slices.ContainsFunc(letters, func(l share.Letter) bool { return l.Reason != "" }))
	walk := sourceWalk{offsets: offsets, copies: reveals, visit: func(r *deadletter.Record) bool { return w.Add(letters[w.Written+w.Loops], r) }}
	err := walk.run(p.ctx, b, source, p.id.Partition)
	if w.Written+w.Loops == 0 {
		return w, err
	}
	if w.Written > 0 {
		batch, err := w.Build()
		if err != nil {
			return nil, err
		}
		unused := max(held-letterMemoryFactor*int64(len(batch)), 0) // a stuck topic must not hold up other queues
		memory.Release(unused)
		held -= unused
		if reveals {
			if err := b.protectCopies(p.ctx, source.Name, target); err != nil {
				return nil, err
			}
		}
		request := lettersRequest{target.ID, p.id.Partition % int32(len(target.Partitions)), batch, b.Image().Index}
		if _, err = b.calls.letters.Call(p.ctx, target.Partitions[request.Partition].Leader, request); err != nil {
			return nil, fmt.Errorf("append to %s-%d: %w", target.Name, request.Partition, err)
		}
		p.group.shares.deadLetters.Add(int64(w.Written))
		p.reportOmissions(&options, w.Omitted, denial)
	}
	if w.Loops > 0 {
		p.group.shares.deadLetterLoops.Add(int64(w.Loops))
		b.limitedLogger.Error("dead-letter loop: records are not written to a topic that they came from",
			"group", p.group.id, "topic", source.Name, "dead_letter_topic", target.Name, "records", w.Loops)
	}
	return w, nil
}

func letterTarget(t *Topic) deadletter.Target {
	return deadletter.Target{Name: t.Name, BytesMax: int(t.Config.MessageBytesMax), DecompressedMax: int(t.Config.DecompressedRecordMax),
		FixedCodec: t.local().Recompresses(), Codec: t.local().Codec(), Level: t.Config.CompressionLevel}
}

func (b *Broker) deadLetterTopic(ctx context.Context, name string, source *Topic) (*Topic, error) {
	if err := b.Defaults().CheckDeadLetterTopic(b.Image(), name); err != nil {
		return nil, err
	}
	if _, exists := b.Image().Topic(name); !exists && strings.EqualFold(node.ConfigText(b.Defaults(), "errors.deadletterqueue.auto.create.topics.enable"), "true") {
		spec := TopicSpec{Name: name, Partitions: -1, ReplicationFactor: -1, Configs: map[string]string{"errors.deadletterqueue.group.enable": "true"}}
		if limit := source.Config.MessageBytesMax; limit > b.Defaults().Topic(new(meta.Topic)).MessageBytesMax {
			spec.Configs["max.message.bytes"] = strconv.Itoa(int(limit))
		}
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

type lettersRequest struct {
	Topic      [16]byte
	Partition  int32
	Batch      []byte
	ImageIndex uint64
}

// serveLetters appends a batch with acks=all. The sender has applied the topic's size limits, as deadletter.Target says.
func (b *Broker) serveLetters(ctx context.Context, r lettersRequest) (done struct{}, err error) {
	if err := b.node.AwaitIndex(ctx, r.ImageIndex); err != nil {
		return done, err
	}
	topic, _, err := b.ledPartition(SharePartition{r.Topic, r.Partition}, LeaderEpochAny)
	if err != nil {
		return done, err
	}
	unlimited := *topic
	unlimited.Config.MessageBytesMax, unlimited.Config.DecompressedRecordMax = math.MaxInt32, 0
	result, p := make(chan error, 1), b.NewProduce()
	p.Acks, p.Timeout, p.Done = AcksAll, rpc.ShareLetters.Timeout, func(p *Produce) { result <- p.Parts[0].Err }
	*p.Add() = ProducePart{Topic: &unlimited, Partition: r.Partition, Records: r.Batch}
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
			p, err := b.node.CoordinatorPartition(meta.OffsetsTopic, g.Group)
			if err != nil || p.Leader != b.options.NodeID || g.Configs[meta.ShareDeadLetterTopic.Name] == "" {
				continue
			}
			if stored, err := b.shareStates(b.closing, g.Group); err == nil {
				b.describeStates(b.closing, g.Group, slices.DeleteFunc(stored.States, hasNoLetters))
			}
		}
	}
}
