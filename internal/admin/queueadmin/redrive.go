package queueadmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/internal/base/queuetag"
	"ringlog/internal/base/share"
	"ringlog/meta"
)

const (
	// pageLetters is how many letters are read, and at most re-driven, at a time.
	pageLetters = 2000
	// rememberedMax bounds the sources that are remembered to recognize duplicate letters.
	rememberedMax = 1 << 18
	retryPause    = 100 * time.Millisecond
)

// Errors that stop a re-drive. Its position is saved, so it can be repeated.
var (
	ErrExpired   = errors.New("the source record is no longer in the log")
	ErrQueueFull = errors.New("the queue has too many unfinished records to take more")
)

// PositionGroup names the consumer group whose offsets mark the letters of a queue that were re-driven.
// Brokers cannot tell a dead record from an accepted one, so a letter must not be re-driven twice.
func PositionGroup(queue string) string { return queue + ".redrive" }

// Range is the offsets from From up to, but excluding, Until.
type Range struct{ From, Until int64 }

// Redrive makes the source records of dead letters available to their queue again.
type Redrive struct {
	Group           string `json:"group"`
	DeadLetterTopic string `json:"dead_letter_topic"`
	// Execute is false for a dry run.
	Execute bool `json:"executed"`
	// Ranges are the letters to read, by partition.
	Ranges map[int32]Range `json:"-"`
	// RepublishTo receives copies of records whose source has expired. SkipExpired passes over those that remain.
	RepublishTo string `json:"-"`
	SkipExpired bool   `json:"-"`
	// Patience is how long Run waits without progress.
	Patience time.Duration `json:"-"`
	Tally
}

// Tally counts what happened, or would happen, to the records of a dead-letter topic.
type Tally struct {
	Redriven    int64 `json:"redriven"`
	Republished int64 `json:"republished"`
	// Expired have neither a source nor a republished copy.
	Expired int64 `json:"expired"`
	// Duplicates stand for a record that is in the queue already.
	Duplicates int64 `json:"duplicates"`
	// Foreign are not dead letters of this queue.
	Foreign int64 `json:"foreign"`
}

// letter is a dead letter of the queue.
type letter struct {
	*kgo.Record
	source share.Source
}

// redriveRun is the state of Run.
type redriveRun struct {
	*Redrive
	client   *kgo.Client
	admin    *kadm.Client
	sources  map[string]sourceTopic
	seen     map[share.Source]bool
	position map[int32]int64 // of the next letter, where it has moved
}

// sourceTopic is what is left of a topic; the zero value if it is gone.
type sourceTopic struct {
	id     string
	starts map[int32]kadm.ListedOffset
}

// Run fills in the tally. The client must keep control records and consume nothing else.
func (r *Redrive) Run(ctx context.Context, client *kgo.Client) error {
	run := &redriveRun{r, client, kadm.NewClient(client), map[string]sourceTopic{}, map[share.Source]bool{}, map[int32]int64{}}
	left := maps.Clone(r.Ranges)
	maps.DeleteFunc(left, func(_ int32, span Range) bool { return span.From >= span.Until })
	var starts kadm.Offsets
	for partition, span := range left {
		starts.AddOffset(r.DeadLetterTopic, partition, span.From, -1)
		run.position[partition] = span.From
	}
	if err := run.savePosition(ctx); err != nil { // before any change, in case that is not allowed
		return err
	}
	client.AddConsumePartitions(starts.KOffsets())
	for len(left) > 0 {
		records, err := run.read(ctx, left)
		if err == nil {
			err = run.handle(ctx, records)
		}
		if err = errors.Join(err, run.savePosition(ctx)); err != nil {
			return err
		}
	}
	return nil
}

// read returns the next records within the ranges, and removes the ranges that end.
func (r *redriveRun) read(ctx context.Context, left map[int32]Range) (records []*kgo.Record, err error) {
	ctx, cancel := context.WithTimeout(ctx, r.Patience)
	defer cancel()
	fetches := r.client.PollRecords(ctx, pageLetters)
	if err := fetches.Err(); err != nil {
		return nil, fmt.Errorf("reading %s: %w", r.DeadLetterTopic, err)
	}
	for record := range fetches.RecordsAll() {
		span, wanted := left[record.Partition]
		if wanted && record.Offset < span.Until {
			records = append(records, record)
		}
		if wanted && record.Offset+1 >= span.Until {
			delete(left, record.Partition)
			r.client.PauseFetchPartitions(map[string][]int32{record.Topic: {record.Partition}})
		}
	}
	return records, nil
}

// handle works strictly in the order of the letters, so that one offset per partition records its progress.
func (r *redriveRun) handle(ctx context.Context, records []*kgo.Record) error {
	var batch []letter // of one source partition, ascending
	flush := func() error {
		defer func() { batch = batch[:0] }()
		return r.revive(ctx, batch)
	}
	for _, record := range records {
		l, ours := r.parse(record)
		expired, err := r.hasExpired(ctx, l, ours)
		fresh := ours && !r.seen[l.source]
		if err == nil && len(batch) > 0 && (!fresh || expired || !l.follows(batch[len(batch)-1])) {
			err = flush()
		}
		switch {
		case err != nil:
			return err
		case !ours:
			r.Foreign++
		case !fresh:
			r.Duplicates++
		case expired:
			if err := r.republish(ctx, l); err != nil {
				return err
			}
		default:
			batch = append(batch, l)
		}
		if r.remember(l.source); len(batch) == 0 {
			r.pass(record)
		}
	}
	return flush()
}

func (r *redriveRun) parse(record *kgo.Record) (l letter, ours bool) {
	source, ok := share.SourceOf(func(name string) (value string) {
		for _, h := range record.Headers {
			if h.Key == name {
				value = string(h.Value)
			}
		}
		return value
	})
	return letter{record, source}, ok && source.Group == r.Group
}

func (l letter) follows(before letter) bool {
	return l.source.Topic == before.source.Topic && l.source.Partition == before.source.Partition && l.source.Offset > before.source.Offset
}

func (r *redriveRun) remember(source share.Source) {
	if len(r.seen) == rememberedMax {
		clear(r.seen)
	}
	r.seen[source] = true
}

func (r *redriveRun) pass(record *kgo.Record) { r.position[record.Partition] = record.Offset + 1 }

// hasExpired also recognizes a topic that was deleted and created again, whose offsets mean other records.
func (r *redriveRun) hasExpired(ctx context.Context, l letter, ours bool) (bool, error) {
	if !ours {
		return false, nil
	}
	name := l.source.Topic
	topic, known := r.sources[name]
	if !known {
		details, err := r.admin.ListTopics(ctx, name)
		if err = cmp.Or(err, details[name].Err); err == nil {
			var starts kadm.ListedOffsets
			starts, err = r.admin.ListStartOffsets(ctx, name)
			topic, err = sourceTopic{meta.TopicID(details[name].ID).String(), starts[name]}, cmp.Or(err, starts.Error())
		} else if errors.Is(err, kerr.UnknownTopicOrPartition) {
			err = nil
		}
		if err != nil {
			return false, fmt.Errorf("source topic %q: %w", name, err)
		}
		r.sources[name] = topic
	}
	start, exists := topic.starts[l.source.Partition]
	return !exists || l.source.Offset < start.Offset || l.source.TopicID != "" && l.source.TopicID != topic.id, nil
}

// revive re-drives a batch. While the queue is at its lock limit, it waits for the workers.
func (r *redriveRun) revive(ctx context.Context, batch []letter) error {
	if !r.Execute {
		r.Redriven += int64(len(batch))
		return nil
	}
	for progressed := time.Now(); len(batch) > 0; {
		result, err := r.request(ctx, batch)
		if result.Handled == 0 {
			if err != nil && !kerr.IsRetriable(err) || time.Since(progressed) > r.Patience {
				return fmt.Errorf("re-driving %s-%d: %w", batch[0].source.Topic, batch[0].source.Partition, cmp.Or(err, ErrQueueFull))
			}
			time.Sleep(retryPause)
			continue
		}
		r.Redriven += int64(result.Revived)
		r.Duplicates += int64(result.Handled - result.Revived - len(result.Expired))
		for _, l := range batch[:result.Handled] {
			if slices.Contains(result.Expired, l.source.Offset) { // since hasExpired looked
				if err := r.republish(ctx, l); err != nil {
					return err
				}
			}
			r.pass(l.Record)
		}
		batch, progressed = batch[result.Handled:], time.Now()
	}
	return nil
}

func (r *redriveRun) request(ctx context.Context, batch []letter) (none queuetag.Redriven, _ error) {
	if ctx.Err() != nil {
		return none, ctx.Err()
	}
	ctx = context.WithoutCancel(ctx) // an interrupt must not hide what was re-driven; the client's timeouts apply
	redrive := queuetag.Redrive{Partition: batch[0].source.Partition}
	for _, l := range batch {
		redrive.Offsets = append(redrive.Offsets, l.source.Offset)
	}
	carrier := []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{Partition: queuetag.RedrivePartition}}
	queuetag.Set(&carrier[0].UnknownTags, redrive)
	request := kmsg.AlterShareGroupOffsetsRequest{GroupID: r.Group, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{Topic: batch[0].source.Topic, Partitions: carrier}}}
	response, err := request.RequestWith(ctx, r.client)
	if err != nil {
		return none, err
	}
	err = brokerError(response.ErrorCode, response.ErrorMessage)
	for _, t := range response.Topics {
		for _, p := range t.Partitions {
			if result, ok := queuetag.Get[queuetag.Redriven](&p.UnknownTags); ok && uint(result.Handled) <= uint(len(batch)) {
				return result, nil
			}
			err = cmp.Or(err, brokerError(p.ErrorCode, p.ErrorMessage))
		}
	}
	return none, cmp.Or(err, errors.New("the broker does not support re-drive"))
}

// republish deals with a letter whose source has expired.
func (r *redriveRun) republish(ctx context.Context, l letter) error {
	switch copies := r.RepublishTo != "" && l.source.Copied; {
	case !copies && r.Execute && !r.SkipExpired:
		return fmt.Errorf("dead letter %d of %s-%d: %w", l.Offset, l.Topic, l.Partition, ErrExpired)
	case !copies:
		r.Expired++
		return nil
	case r.Execute:
		headers := slices.DeleteFunc(slices.Clone(l.Headers), func(h kgo.RecordHeader) bool {
			return strings.HasPrefix(h.Key, "__dlq.errors.") || strings.HasPrefix(h.Key, "ringlog.dlq.")
		})
		ctx, cancel := context.WithTimeout(ctx, r.Patience)
		defer cancel()
		if err := r.client.ProduceSync(ctx, &kgo.Record{Topic: r.RepublishTo, Key: l.Key, Value: l.Value, Headers: headers}).FirstErr(); err != nil {
			return fmt.Errorf("republishing to %q: %w", r.RepublishTo, err)
		}
	}
	r.Republished++
	return nil
}

// savePosition also runs after an interrupt, or the next run would deliver accepted records again.
func (r *redriveRun) savePosition(ctx context.Context) error {
	if !r.Execute || len(r.position) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), r.Patience)
	defer cancel()
	var offsets kadm.Offsets
	for partition, next := range r.position {
		offsets.AddOffset(r.DeadLetterTopic, partition, next, -1)
	}
	if err := r.admin.CommitAllOffsets(ctx, PositionGroup(r.Group), offsets); err != nil {
		return fmt.Errorf("saving the position in group %q: %w", PositionGroup(r.Group), err)
	}
	clear(r.position)
	return nil
}
