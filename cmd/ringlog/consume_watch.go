package main

// Neither client reliably reports that a topic was deleted: both wait for it to return, as an application wants. consume
// therefore checks the metadata of its topics in the background, and fails if one that it still reads is gone. A topic
// that was created again under the same name counts as gone, because the offsets of the run do not apply to it.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/client"
	"ringlog/internal/base/pacing"
	"ringlog/meta"
)

const (
	// topicCheckInterval is the time between two checks of a topic's metadata.
	topicCheckInterval = 2 * time.Second
	// deletionChecks is how many checks in a row must miss a topic. One broker's metadata may be out of date.
	deletionChecks = 3
)

// topicState is the zero value for a topic that does not exist.
type topicState struct {
	id         meta.TopicID
	partitions int
}

// topicHistory decides from successive checks whether a topic was deleted.
type topicHistory struct {
	id     meta.TopicID // the first that was seen
	misses int
}

// observe reports whether a check found the topic with which the run began.
func (h *topicHistory) observe(now topicState) (found bool) {
	h.id = cmp.Or(h.id, now.id)
	if now.partitions == 0 || now.id != h.id {
		h.misses++
		return false
	}
	h.misses = 0
	return true
}

func (h *topicHistory) deleted() bool { return h.misses >= deletionChecks }

// topicDescriber returns the current state of a topic.
type topicDescriber func(ctx context.Context, topic string) (topicState, error)

func describeOverKafka(cluster *kgo.Client) topicDescriber {
	return func(ctx context.Context, topic string) (topicState, error) {
		topics, err := kadm.NewClient(cluster).ListTopicsWithInternal(ctx, topic)
		detail := topics[topic]
		if err = cmp.Or(err, detail.Err); isMissing(err) {
			return topicState{}, nil
		}
		return topicState{meta.TopicID(detail.ID), len(detail.Partitions)}, err
	}
}

func describeNatively(cluster *client.Client) topicDescriber {
	return func(ctx context.Context, topic string) (topicState, error) {
		info, err := cluster.DescribeTopic(ctx, topic)
		if errors.Is(err, client.ErrUnknownTopic) {
			return topicState{}, nil
		}
		return topicState{info.ID, info.Partitions}, err
	}
}

// awaitDeletion returns true once a topic is deleted, and false when ctx ends. It calls found, unless that is nil, with the
// result of each check that finds the topic.
func awaitDeletion(ctx context.Context, describe topicDescriber, topic string, found func(topicState)) bool {
	var history topicHistory
	for {
		state, err := describe(ctx, topic) // the poll reports an outage
		if err == nil && history.observe(state) && found != nil {
			found(state)
		}
		if history.deleted() {
			return true
		}
		if pacing.Sleep(ctx, topicCheckInterval) != nil {
			return false
		}
	}
}

// watchTopics feeds checkDeleted until stop is called. onFound has optional callbacks for awaitDeletion, by topic.
func (c *consumeRun) watchTopics(ctx context.Context, describe topicDescriber, topics []string, onFound map[string]func(topicState)) (stop func()) {
	ctx, stop = context.WithCancel(ctx)
	c.deleted = make(chan string, len(topics))
	for _, topic := range topics {
		go func() {
			if awaitDeletion(ctx, describe, topic, onFound[topic]) {
				c.deleted <- topic
			}
		}()
	}
	return stop
}

// checkDeleted fails if a topic was deleted before the run had finished with it.
func (c *consumeRun) checkDeleted() error {
	for len(c.deleted) > 0 {
		topic := <-c.deleted
		for at := range c.spans {
			if at.topic == topic {
				return deletedFailure(topic)
			}
		}
	}
	return nil
}

func deletedFailure(topic string) error {
	return &failure{exitNotFound, fmt.Errorf("topic %q was deleted while it was being read", topic),
		"if it was created again, run the command again to read the new topic"}
}

// partitionAdder returns a callback that makes a client read the partitions that a topic gains, from their first record.
func partitionAdder(reader *kgo.Client, topic string, known int) func(topicState) {
	return func(now topicState) {
		for ; known < now.partitions; known++ {
			reader.AddConsumePartitions(map[string]map[int32]kgo.Offset{topic: {int32(known): kgo.NewOffset().AtStart()}})
		}
	}
}

// reportDeletions calls report each time that the topic of a queue is deleted, until ctx ends. A worker waits for its return.
func reportDeletions(ctx context.Context, describe topicDescriber, topic string, report func()) {
	for existed := false; awaitDeletion(ctx, describe, topic, func(topicState) { existed = true }); existed = false {
		if existed {
			report()
		}
	}
}
