// Package queueadmin describes work queues (share groups) and re-drives their dead letters through the Kafka protocol.
//
// This package is implementation, and can change in any release.
package queueadmin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/group/queuetag"
	"ringlog/meta"
)

// GroupType is the type of a share group in ListGroups.
const GroupType = "share"

// Backlog is what a queue holds. Unknown figures are nil; Counts needs a Ringlog broker.
type Backlog struct {
	// Lag is the number of unfinished records.
	Lag *int64 `json:"lag"`
	*queuetag.Counts
	// OldestSeconds is the age of the oldest unfinished record, by its timestamp.
	OldestSeconds *float64 `json:"oldest_seconds"`
}

// Queue is a share group. Its Backlog sums the partitions that are known.
type Queue struct {
	Group string `json:"group"`
	State string `json:"state"`
	queuetag.Queue
	Backlog
	Workers    []Worker    `json:"workers"`
	Partitions []Partition `json:"partitions"`
	// Settings is set by ReadSettings.
	Settings Settings `json:"settings,omitempty"`
}

// Worker is a member of a share group.
type Worker struct {
	Member     string   `json:"member"`
	Client     string   `json:"client"`
	Host       string   `json:"host"`
	Topics     []string `json:"topics"`
	Partitions int      `json:"partitions"`
}

// Partition is a queue's state in one partition.
type Partition struct {
	Topic     string       `json:"topic"`
	TopicID   meta.TopicID `json:"-"`
	Partition int32        `json:"partition"`
	// Start is the oldest unfinished offset; nil before the first fetch.
	Start *int64 `json:"start"`
	// Finished counts the finished offsets after Start.
	Finished int64 `json:"-"`
	Backlog
	DeadLetterError string `json:"dead_letter_error,omitempty"`
	Error           string `json:"error,omitempty"`
	// DeadLetterWarning says why dead letters of the topic get no copy.
	DeadLetterWarning string `json:"dead_letter_warning,omitempty"`
}

// Describe returns a queue's workers and partitions.
func Describe(ctx context.Context, client *kgo.Client, group string) (*Queue, error) {
	described, err := kadm.NewClient(client).DescribeShareGroups(ctx, group)
	if err = cmp.Or(err, described[group].Err); err != nil {
		return nil, err
	}
	q, err := DescribeBacklog(ctx, client, group)
	if err != nil {
		return nil, err
	}
	q.State = described[group].GroupState
	for _, m := range described[group].Members {
		w := Worker{Member: m.MemberID, Client: m.ClientID, Host: m.ClientHost, Topics: m.SubscribedTopicNames}
		m.Assignment.Each(func(string, int32) { w.Partitions++ })
		q.Workers = append(q.Workers, w)
	}
	return q, nil
}

// DescribeBacklog is Describe without State and Workers.
func DescribeBacklog(ctx context.Context, client *kgo.Client, group string) (*Queue, error) {
	request := kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: group}}}
	response, err := request.RequestWith(ctx, client)
	if err != nil {
		return nil, err
	}
	q := &Queue{Group: group, Workers: []Worker{}, Partitions: []Partition{}}
	for _, g := range response.Groups {
		if err := brokerError(g.ErrorCode, g.ErrorMessage); err != nil {
			return nil, err
		}
		q.Queue, _ = queuetag.Get[queuetag.Queue](&g.UnknownTags)
		for _, t := range g.Topics {
			for i := range t.Partitions {
				p := partitionOf(t.Topic, &t.Partitions[i])
				p.TopicID = t.TopicID
				q.add(p.Backlog)
				q.Partitions = append(q.Partitions, p)
			}
		}
	}
	slices.SortFunc(q.Partitions, func(a, b Partition) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return q, nil
}

func partitionOf(topic string, from *kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition) Partition {
	p := Partition{Topic: topic, Partition: from.Partition}
	if err := brokerError(from.ErrorCode, from.ErrorMessage); err != nil {
		p.Error = err.Error()
		return p
	}
	if from.StartOffset >= 0 {
		p.Start = &from.StartOffset
	}
	detail, detailed := queuetag.Get[queuetag.Partition](&from.UnknownTags)
	p.Finished, p.DeadLetterError, p.Error = detail.Finished, detail.DeadLetterError, detail.Error
	p.DeadLetterWarning = detail.DeadLetterWarning
	if from.Lag < 0 {
		return p
	}
	if p.Lag = &from.Lag; detailed {
		p.Counts = &detail.Counts
	}
	if detailed && detail.OldestMillis >= 0 {
		p.OldestSeconds = new(max(time.Since(time.UnixMilli(detail.OldestMillis)), 0).Seconds())
	}
	return p
}

func (b *Backlog) add(part Backlog) {
	if part.Lag != nil {
		b.Lag = cmp.Or(b.Lag, new(int64))
		*b.Lag += *part.Lag
	}
	if part.Counts != nil {
		b.Counts = cmp.Or(b.Counts, new(queuetag.Counts))
		b.Counts.Add(*part.Counts)
	}
	if part.OldestSeconds != nil && (b.OldestSeconds == nil || *part.OldestSeconds > *b.OldestSeconds) {
		b.OldestSeconds = part.OldestSeconds
	}
}

// Drained reports whether the queue is known to have no unfinished record in a topic with that many partitions.
func (q *Queue) Drained(topic string, partitions int) bool {
	for _, p := range q.Partitions {
		if p.Topic != topic {
			continue
		}
		if p.Lag == nil || *p.Lag != 0 { // the topic may have grown
			return false
		}
		partitions--
	}
	return partitions <= 0
}

func brokerError(code int16, message *string) error {
	err := kerr.ErrorForCode(code)
	if err != nil && message != nil && *message != "" {
		return fmt.Errorf("%s: %w", *message, err)
	}
	return err
}
