package queueadmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/group/queuetag"
	"ringlog/group/redrive"
	"ringlog/group/share"
	"ringlog/meta"
)

// RedriveFetchBytes is about a page of letters without copies. It is small because a client decompresses a whole fetch at once.
const RedriveFetchBytes = 64 << 10

// Redrive runs a job. republishTo, unless empty, receives copies of the records whose source has expired.
// Only one run at a time may do that, and others can fail with ErrRepublishing meanwhile.
// The client must keep control records and consume nothing else.
func Redrive(ctx context.Context, client *kgo.Client, job *redrive.Job, republishTo string) error {
	c := &cluster{Job: job, client: client, admin: kadm.NewClient(client), republishTo: republishTo, reading: -1,
		sources: map[string]sourceTopic{}, producers: map[uint8]*kgo.Client{}}
	defer func() {
		for _, producer := range c.producers {
			producer.Close()
		}
	}()
	if republishTo == "" || !job.Execute {
		return job.Run(ctx, c)
	}
	c.lock = &republishLock{client: client}
	return c.lock.holding(ctx, job, func(ctx context.Context) error { return job.Run(ctx, c) })
}

// cluster implements redrive.Cluster.
type cluster struct {
	*redrive.Job
	client      *kgo.Client
	admin       *kadm.Client
	republishTo string
	lock        *republishLock // nil unless the run republishes
	reading     int32          // the partition that the client consumes
	next        int64          // the offset that it returns next
	sources     map[string]sourceTopic
	producers   map[uint8]*kgo.Client // by codec
}

// sourceTopic is what is left of a topic; the zero value if it is gone.
type sourceTopic struct {
	id     string
	starts map[int32]kadm.ListedOffset
	origin *queuetag.Origin // nil until Origin has asked
}

func (c *cluster) Logs(ctx context.Context) (map[int32]redrive.Range, error) {
	starts, startErr := c.admin.ListStartOffsets(ctx, c.DeadLetterTopic)
	ends, endErr := c.admin.ListEndOffsets(ctx, c.DeadLetterTopic)
	logs := map[int32]redrive.Range{}
	for partition, end := range ends[c.DeadLetterTopic] {
		logs[partition] = redrive.Range{From: starts[c.DeadLetterTopic][partition].Offset, Until: end.Offset}
	}
	return logs, cmp.Or(startErr, endErr, starts.Error(), ends.Error())
}

func (c *cluster) Read(ctx context.Context, partition int32, from int64) (letters []redrive.Letter, next int64, err error) {
	if partition == c.reading && from != c.next {
		c.client.SetOffsets(map[string]map[int32]kgo.EpochOffset{c.DeadLetterTopic: {partition: {Epoch: -1, Offset: from}}})
	} else if partition != c.reading {
		c.client.RemoveConsumePartitions(map[string][]int32{c.DeadLetterTopic: {c.reading}})
		c.client.AddConsumePartitions(map[string]map[int32]kgo.Offset{c.DeadLetterTopic: {partition: kgo.NewOffset().At(from)}})
		c.reading = partition
	}
	ctx, cancel := context.WithTimeout(ctx, c.Patience)
	defer cancel()
	fetches := c.client.PollFetches(ctx)
	for record := range fetches.RecordsAll() {
		if record.Partition == partition && record.Offset >= from {
			letters, from = append(letters, c.letter(record)), record.Offset+1
		}
	}
	c.next = from
	return letters, from, fetches.Err()
}

func (c *cluster) letter(record *kgo.Record) redrive.Letter {
	l := redrive.Letter{Offset: record.Offset, Millis: record.Timestamp.UnixMilli(), Source: share.SourceOfLetter(record.Key, record.Value, record.Headers, func(h kgo.RecordHeader) (string, []byte) { return h.Key, h.Value })}
	if c.republishTo != "" && l.Source.Copied {
		l.Copy = record
	}
	return l
}

// copyBatchBytes bounds the copies that are produced together. A larger one is produced alone.
const copyBatchBytes = 256 << 10

// Republish implements redrive.Republisher.
func (c *cluster) Republish(ctx context.Context, letters []redrive.Letter) (int, error) {
	if ctx.Err() != nil {
		return 0, ctx.Err()
	}
	codec := letters[0].Copy.(*kgo.Record).Attrs.CompressionType()
	var copies []*kgo.Record
	var bytes int
	for _, l := range letters {
		letter := l.Copy.(*kgo.Record)
		headers := slices.DeleteFunc(slices.Clone(letter.Headers), func(h kgo.RecordHeader) bool { return share.IsLetterHeader(h.Key) })
		bytes += len(letter.Key) + len(letter.Value)
		for _, h := range headers {
			bytes += len(h.Key) + len(h.Value)
		}
		if len(copies) > 0 && (bytes > copyBatchBytes || letter.Attrs.CompressionType() != codec) {
			break
		}
		copies = append(copies, &kgo.Record{Topic: c.republishTo, Key: letter.Key, Value: letter.Value, Headers: headers})
	}
	produced, err := c.produce(context.WithoutCancel(ctx), codec, copies) // an interrupt must not hide a copy
	if err != nil {
		err = fmt.Errorf("republishing to %q: %w", c.republishTo, err)
	}
	return produced, err
}

// copyBytesMax is above the size of any letter, which leaves the limit to the broker.
const copyBytesMax = 256 << 20

var codecs = map[uint8]kgo.CompressionCodec{1: kgo.GzipCompression(), 2: kgo.SnappyCompression(), 3: kgo.Lz4Compression(), 4: kgo.ZstdCompression()}

// produce sends copies in the codec of their letters, since they may be too large in another. It returns how many
// precede the first that has failed.
func (c *cluster) produce(ctx context.Context, codec uint8, copies []*kgo.Record) (int, error) {
	if c.producers[codec] == nil {
		producer, err := kgo.NewClient(append(slices.Clone(c.client.Opts()), kgo.ProducerBatchCompression(cmp.Or(codecs[codec], kgo.SnappyCompression())),
			kgo.ProducerBatchMaxBytes(copyBytesMax), kgo.BrokerMaxWriteBytes(2*copyBytesMax))...)
		if err != nil {
			return 0, err
		}
		c.producers[codec] = producer
	}
	attempt, cancel := context.WithTimeout(ctx, c.Patience)
	defer cancel()
	failures := map[*kgo.Record]error{}
	for _, result := range c.producers[codec].ProduceSync(attempt, copies...) {
		failures[result.Record] = result.Err
	}
	for i, record := range copies {
		err := failures[record]
		if len(copies) > 1 && errors.Is(err, kerr.MessageTooLarge) { // the topic may take it in a batch of its own
			alone := &kgo.Record{Topic: record.Topic, Key: record.Key, Value: record.Value, Headers: record.Headers}
			_, err = c.produce(ctx, codec, []*kgo.Record{alone})
		}
		if err != nil {
			return i, err
		}
	}
	return len(copies), nil
}

func (c *cluster) Positions(ctx context.Context) (map[int32]redrive.Position, error) {
	ctx, cancel := context.WithTimeout(ctx, c.Patience)
	defer cancel()
	request := kmsg.NewOffsetFetchRequest()
	request.Group = redrive.PositionGroup(c.Group)
	response, err := request.RequestWith(ctx, c.client)
	if err == nil && len(response.Groups) != 1 {
		err = errors.New("the response does not describe it")
	}
	if err != nil {
		return nil, fmt.Errorf("group %q: %w", request.Group, err)
	}
	positions, err := map[int32]redrive.Position{}, kerr.ErrorForCode(response.Groups[0].ErrorCode)
	for _, topic := range response.Groups[0].Topics {
		for _, p := range topic.Partitions {
			if err = cmp.Or(err, kerr.ErrorForCode(p.ErrorCode)); topic.Topic == c.DeadLetterTopic {
				commit, _ := queuetag.Get[queuetag.Commit](&p.UnknownTags)
				positions[p.Partition] = redrive.Position{Next: p.Offset, Last: *cmp.Or(p.Metadata, new("")), CommitMillis: commit.Millis}
			}
		}
	}
	if err != nil {
		return nil, fmt.Errorf("group %q: %w", request.Group, err)
	}
	return positions, nil
}

// SavePosition commits as the holder of the lock, if the run has that.
func (c *cluster) SavePosition(ctx context.Context, partition int32, p redrive.Position) error {
	ctx, cancel := context.WithTimeout(ctx, c.Patience)
	defer cancel()
	topics, err := c.admin.ListTopics(ctx, c.DeadLetterTopic)
	if err = cmp.Or(err, topics.Error()); err != nil {
		return err
	}
	request := kmsg.NewOffsetCommitRequest()
	request.Group = redrive.PositionGroup(c.Group)
	request.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: c.DeadLetterTopic, TopicID: topics[c.DeadLetterTopic].ID,
		Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: partition, Offset: p.Next, LeaderEpoch: -1, Metadata: &p.Last}}}}
	fenced := ErrRepublishing
	if c.lock != nil {
		request.Generation, request.MemberID, request.InstanceID = c.lock.generation, c.lock.member, &c.lock.instance
		fenced = errLockLost
	}
	response, err := request.RequestWith(ctx, c.client)
	if err != nil {
		return err
	}
	for _, topic := range response.Topics {
		for _, committed := range topic.Partitions {
			err = cmp.Or(err, kerr.ErrorForCode(committed.ErrorCode))
		}
	}
	if isFenced(err) {
		return fenced
	}
	return err
}

func (c *cluster) Source(ctx context.Context, name string, partition int32) (id string, start int64, err error) {
	topic, known := c.sources[name]
	if !known {
		details, err := c.admin.ListTopics(ctx, name)
		if err = cmp.Or(err, details[name].Err); err == nil {
			var starts kadm.ListedOffsets
			starts, err = c.admin.ListStartOffsets(ctx, name)
			topic, err = sourceTopic{meta.TopicID(details[name].ID).String(), starts[name], nil}, cmp.Or(err, starts.Error())
		} else if errors.Is(err, kerr.UnknownTopicOrPartition) {
			err = nil
		}
		if err != nil {
			return "", 0, err
		}
		c.sources[name] = topic
	}
	if listed, exists := topic.starts[partition]; exists {
		id, start = topic.id, listed.Offset
	}
	return id, start, nil
}

func (c *cluster) Revive(ctx context.Context, topic string, partition int32, r share.Redrive) (_ share.Redriven, retry bool, _ error) {
	result, retry, err := c.send(ctx, topic,
		queuetag.Redrive{Partition: partition, Offsets: r.Offsets, Check: r.Check, Once: r.Once, Kept: r.Kept, Pin: r.Pin, Checksums: r.Checksums, Run: r.Run, Step: r.Step,
			EarlierTopic: r.EarlierTopic})
	return share.Redriven{Handled: result.Handled, Revived: result.Revived, Expired: result.Expired, Checked: result.Checked, Skipped: result.Skipped}, retry, err
}

func (c *cluster) send(ctx context.Context, topic string, r queuetag.Redrive) (none queuetag.Redriven, retry bool, _ error) {
	carrier := []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{Partition: queuetag.RedrivePartition}}
	queuetag.Set(&carrier[0].UnknownTags, r)
	request := kmsg.AlterShareGroupOffsetsRequest{GroupID: c.Group, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{Topic: topic, Partitions: carrier}}}
	response, err := request.RequestWith(ctx, c.client)
	if err != nil {
		return none, kerr.IsRetriable(err), err
	}
	err = brokerError(response.ErrorCode, response.ErrorMessage)
	for _, t := range response.Topics {
		for _, p := range t.Partitions {
			if result, ok := queuetag.Get[queuetag.Redriven](&p.UnknownTags); ok && uint(result.Handled) <= uint(len(r.Offsets)+len(r.Check)) {
				return result, false, nil
			}
			err = cmp.Or(err, brokerError(p.ErrorCode, p.ErrorMessage))
		}
	}
	if errors.Is(err, kerr.GroupAuthorizationFailed) || errors.Is(err, kerr.TopicAuthorizationFailed) || errors.Is(err, kerr.GroupIDNotFound) {
		err = fmt.Errorf("%w: %w", redrive.ErrRejected, err)
	}
	return none, kerr.IsRetriable(err), cmp.Or(err, errors.New("the broker does not support re-drive"))
}
