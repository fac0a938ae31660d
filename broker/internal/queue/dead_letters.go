package queue

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"ringlog/broker/admission"
	"ringlog/broker/internal/node"
	"ringlog/buffer"
	"ringlog/engine"
	"ringlog/group/deadletter"
	"ringlog/group/share"
	"ringlog/meta"
	"ringlog/record"
)

const (
	// lettersMax bounds a batch of dead letters.
	lettersMax = 1000
	// LetterMemoryBytes bounds the batches that a broker builds or sends at a time. A larger one runs alone.
	LetterMemoryBytes = 64 << 20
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
			p.service.LimitedLogger.Warn("cannot write dead letters", "group", p.group.id, "dead_letter_topic", config.DeadLetterTopic, "error", err)
			pause.wait(p.ctx)
			config = p.group.config(p.defaults)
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
	s := p.service
	source, _, err := s.ledPartition(p.id, p.leaderEpoch)
	if err != nil {
		return nil, err
	}
	if source.Name == config.DeadLetterTopic {
		return nil, fmt.Errorf("broker: %s cannot take its own dead letters; change %s", source.Name, meta.ShareDeadLetterTopic.Name)
	}
	target, err := s.deadLetterTopic(p.ctx, config.DeadLetterTopic, source)
	if err != nil {
		return nil, err
	}
	options := deadletter.Options{Group: p.group.id, Topic: source.Name, TopicID: source.ID.String(), Partition: p.id.Partition,
		FromLetters: s.holdsLetters(source.Topic), Target: letterTarget(target), Copies: config.DeadLetterCopy, ReservedBytes: deadletter.BatchBytesMax}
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
func (p *sharePartition) commitLetters(letters []share.Letter, source, target *node.Topic, options deadletter.Options) (*deadletter.Writer, error) {
	s := p.service
	memory, held := s.LetterMemory, min(letterMemoryFactor*int64(options.ReservedBytes), LetterMemoryBytes)
	if err := memory.Acquire(p.ctx, held); err != nil {
		return nil, err
	}
	defer func() { memory.Release(held) }()

	denial := s.checkCopy(source.Name, target.Name)
	if options.Copies && errors.Is(denial, share.ErrReadersUnknown) { // a copy cannot be added later
		return nil, denial
	}
	options.Restricted, options.NowMillis = denial != nil, s.Now()
	w := deadletter.NewWriter(options)
	offsets := make([]int64, len(letters))
	for i, l := range letters {
		offsets[i] = l.Offset
	}
	reveals := !options.Restricted && (options.Copies || slices.ContainsFunc(letters, func(l share.Letter) bool { return l.Reason != "" }))
	walk := sourceWalk{offsets: offsets, copies: reveals, visit: func(r *deadletter.Record) bool { return w.Add(letters[w.Written+w.Loops], r) }}
	err := walk.run(p.ctx, s, source, p.id.Partition)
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
			if err := s.protectCopies(p.ctx, source.Name, target); err != nil {
				return nil, err
			}
		}
		request := lettersRequest{target.ID, p.id.Partition % int32(len(target.Partitions)), batch, s.Image().Index}
		if _, err = s.calls.letters.Call(p.ctx, target.Partitions[request.Partition].Leader, request); err != nil {
			return nil, fmt.Errorf("append to %s-%d: %w", target.Name, request.Partition, err)
		}
		p.group.shares.deadLetters.Add(int64(w.Written))
		p.reportOmissions(&options, w.Omitted, denial)
	}
	if w.Loops > 0 {
		p.group.shares.deadLetterLoops.Add(int64(w.Loops))
		s.LimitedLogger.Error("dead-letter loop: records are not written to a topic that they came from",
			"group", p.group.id, "topic", source.Name, "dead_letter_topic", target.Name, "records", w.Loops)
	}
	return w, nil
}

func letterTarget(t *node.Topic) deadletter.Target {
	return deadletter.Target{Name: t.Name, BytesMax: int(t.Config.MessageBytesMax), DecompressedMax: int(t.Config.DecompressedRecordMax),
		FixedCodec: t.Recompresses(), Codec: t.Codec(), Level: t.Config.CompressionLevel}
}

func (s *Service) deadLetterTopic(ctx context.Context, name string, source *node.Topic) (*node.Topic, error) {
	if err := s.Defaults().CheckDeadLetterTopic(s.Image(), name); err != nil {
		return nil, err
	}
	if _, exists := s.Image().Topic(name); !exists && strings.EqualFold(node.ConfigText(s.Defaults(), "errors.deadletterqueue.auto.create.topics.enable"), "true") {
		configs := map[string]string{"errors.deadletterqueue.group.enable": "true"}
		if limit := source.Config.MessageBytesMax; limit > s.Defaults().Topic(new(meta.Topic)).MessageBytesMax {
			configs["max.message.bytes"] = strconv.Itoa(int(limit))
		}
		if err := s.host.CreateTopic(ctx, name, configs); err != nil {
			return nil, err
		}
	}
	topic, err := s.Topic([]byte(name))
	if errors.Is(err, node.ErrUnknownTopic) {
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
func (s *Service) serveLetters(ctx context.Context, r lettersRequest) (done struct{}, err error) {
	if err := s.AwaitIndex(ctx, r.ImageIndex); err != nil {
		return done, err
	}
	topic, _, err := s.ledPartition(SharePartition{r.Topic, r.Partition}, node.LeaderEpochAny)
	if err != nil {
		return done, err
	}
	unlimited := *topic
	unlimited.Config.MessageBytesMax, unlimited.Config.DecompressedRecordMax = math.MaxInt32, 0
	return done, s.host.Append(ctx, &unlimited, r.Partition, r.Batch)
}

// resumeLetters has the leaders load those share-partitions of the groups coordinated here that have dead letters
// pending. After a failover no worker may come to do so.
func (s *Service) resumeLetters() {
	for ticks := time.Tick(shareCheckInterval); node.Receive(s.Closing, ticks); {
		for _, g := range s.Image().GroupsWithConfigs() {
			p, err := s.CoordinatorPartition(meta.OffsetsTopic, g.Group)
			if err != nil || p.Leader != s.NodeID || g.Configs[meta.ShareDeadLetterTopic.Name] == "" {
				continue
			}
			if stored, err := s.ShareStates(s.Closing, g.Group); err == nil {
				s.describeStates(s.Closing, g.Group, slices.DeleteFunc(stored.States, hasNoLetters))
			}
		}
	}
}

// omissionCauses are shown to clients, so they name no principal and no topic.
var omissionCauses = map[deadletter.Omission]string{
	deadletter.OmittedAccess:     "a reader of the dead-letter topic may not read the source topic; allow both or neither",
	deadletter.OmittedSize:       "the record is too large for the dead-letter topic; give it the source's max.message.bytes, max.decompressed.message.bytes and compression.type, and its brokers enough memory",
	deadletter.OmittedUnreadable: "the record was removed or is corrupt",
}

// reportOmissions counts and logs the incomplete letters of a committed batch. denial is the result of checkCopy.
func (p *sharePartition) reportOmissions(o *deadletter.Options, omitted map[deadletter.Omission]int, denial error) {
	for omission, count := range omitted {
		if o.Copies {
			p.group.shares.omittedCopies.Add(int64(count))
		}
		cause := omissionCauses[omission]
		if denial != nil {
			cause += ": " + denial.Error()
		}
		p.service.LimitedLogger.Warn("dead letters were written without their content",
			"group", o.Group, "topic", o.Topic, "dead_letter_topic", o.Target.Name, "records", count, "reason", cause)
	}
}

// withCopyWarnings sets DeadLetterWarning in sorted partitions.
func (s *Service) withCopyWarnings(groupID string, partitions []PartitionStatus) []PartitionStatus {
	config := s.Defaults().ShareGroup(s.Image().GroupConfigs(groupID))
	if !config.DeadLetterCopy || config.DeadLetterTopic == "" {
		return partitions
	}
	target, _ := s.Topic([]byte(config.DeadLetterTopic))
	for i, p := range partitions {
		switch source, err := s.TopicByID(p.TopicID); {
		case err != nil, i > 0 && partitions[i-1].TopicID == p.TopicID:
		case s.checkCopy(p.Topic, config.DeadLetterTopic) != nil:
			partitions[i].DeadLetterWarning = "dead letters get no copy: " + omissionCauses[deadletter.OmittedAccess]
		case target != nil && target.Config.MessageBytesMax < source.Config.MessageBytesMax:
			partitions[i].DeadLetterWarning = "dead letters of large records get no copy: raise max.message.bytes of the dead-letter topic to that of the source topic"
		}
	}
	return partitions
}

var errNotReadYet = errors.New("cannot be read yet")

// sourceWalk has the offsets that run has yet to visit.
type sourceWalk struct {
	offsets []int64
	visit   func(*deadletter.Record) bool
	// copies says that content is passed on, so the sources of dead letters must be recorded first.
	copies bool
	// unreadable says that a record was not found because of an error.
	unreadable bool
}

// through visits the offsets up to last.
func (w *sourceWalk) through(last int64, r *deadletter.Record) {
	for len(w.offsets) > 0 && w.offsets[0] <= last {
		if w.offsets = w.offsets[1:]; !w.visit(r) {
			w.offsets = nil
		}
	}
}

// run calls visit for each of the ascending offsets until it returns false. The record is nil if it was
// removed or is unreadable. visit must not wait.
func (w *sourceWalk) run(ctx context.Context, s *Service, topic *node.Topic, partition int32) error {
	for len(w.offsets) > 0 {
		offset, before := w.offsets[0], len(w.offsets)
		f := s.host.Read(ctx, Read{Topic: topic, Partition: partition, Offset: offset, BytesMax: shareSmallReadBytes, SkipRemoved: true, Internal: !w.copies})
		err := f.Err
		if err == nil {
			_, _, err = node.VisitAll(f.Batches, offset, w.scan)
		}
		f.Release()
		switch {
		case errors.Is(err, engine.ErrOffsetOutOfRange), errors.Is(err, engine.ErrCorrupt), errors.Is(err, record.ErrCorrupt):
			w.unreadable = true
			w.through(offset, nil)
		case err != nil:
			return err
		case len(w.offsets) == before:
			return fmt.Errorf("broker: offset %d of %s-%d %w", offset, topic.Name, partition, errNotReadYet)
		}
	}
	return nil
}

func (w *sourceWalk) scan(batch record.Batch) (more bool, err error) {
	if w.offsets[0] > batch.LastOffset() {
		return true, nil
	}
	defer admission.AwaitDecompressor(batch).Release()
	scanner := deadletter.Scan(batch)
	defer scanner.Close()
	for len(w.offsets) > 0 && w.offsets[0] <= batch.LastOffset() {
		if r, err := scanner.Next(w.offsets[0]); r != nil {
			w.through(r.Offset-1, nil)
			w.through(r.Offset, r)
		} else { // compacted or corrupt
			w.unreadable = w.unreadable || err != nil
			w.through(batch.LastOffset(), nil)
		}
	}
	return len(w.offsets) > 0, nil
}
