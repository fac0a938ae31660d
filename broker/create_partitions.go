package broker

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"

	"ringlog/meta"
)

// PartitionsSpec asks for more partitions of a topic.
type PartitionsSpec struct {
	Name string
	// Count is how many partitions the topic is to have.
	Count int32
	// Replicas names the replicas of each new partition; nil leaves that to the cluster.
	Replicas [][]int32
	// Admit is like TopicSpec.Admit, with the number of partitions that are added.
	Admit func(partitions int) error
}

// CreatePartitions adds partitions to topics, each succeeding or failing for itself, and
// returns when their logs are ready to be written; a topic is named once. A partition
// whose log cannot be made is there, and its topic answered with ErrLogOffline. Answers come in the order of
// specs. The error is that of the request as a whole.
func (b *Broker) CreatePartitions(ctx context.Context, specs []PartitionsSpec, validateOnly bool) ([]error, error) {
	ctx, cancel := b.node.WithClosing(ctx)
	defer cancel()
	if !validateOnly {
		// One at a time: two that come together would each find the room for the offsets of groups that the other takes.
		select {
		case b.groups.growing <- struct{}{}:
			defer func() { <-b.groups.growing }()
		case <-ctx.Done():
			return nil, fmt.Errorf("%w: other partitions are being added: %w", ErrControlPlane, context.Cause(ctx))
		}
	}
	answers := make([]error, len(specs))
	image := b.Image()
	err := meta.CheckPartitionTotal(partitionsAdded(image, specs))
	if err == nil {
		err = b.groups.checkRoom(ctx, image, specs)
	}
	if err != nil {
		for i := range answers {
			answers[i] = err
		}
		return answers, nil
	}
	var asked meta.CreatePartitions
	var at []int // of each topic in asked, its place in answers
	for i := range specs {
		more, err := morePartitions(image, &specs[i])
		if err != nil {
			answers[i] = err
			continue
		}
		asked.Topics, at = append(asked.Topics, more), append(at, i)
	}
	_, refused := image.CheckMorePartitions(asked)
	var command meta.CreatePartitions
	var accepted []int // of each topic in command, its place in answers
	for n, i := range at {
		if answers[i] = refused[n]; answers[i] == nil && !validateOnly {
			answers[i] = admitted(specs[i].Admit, len(asked.Topics[n].LogIDs))
		}
		if answers[i] == nil {
			command.Topics, accepted = append(command.Topics, asked.Topics[n]), append(accepted, i)
		}
	}
	if len(command.Topics) == 0 || validateOnly {
		return answers, nil
	}
	result, err := b.options.Controller.Propose(ctx, command)
	if err != nil {
		return nil, fmt.Errorf("%w: create partitions: %w", ErrControlPlane, err)
	}
	created := result.(meta.CreatePartitionsResult)
	topics := make([]*meta.Topic, len(created.Topics))
	for n := range created.Topics {
		topics[n] = created.Topics[n].Topic
	}
	for n, err := range b.awaitUsable(ctx, created.Index, topics) {
		answers[accepted[n]] = cmp.Or(created.Topics[n].Err, err)
	}
	return answers, nil
}

// partitionsAdded is how many partitions specs add to topics that are there.
func partitionsAdded(image *meta.Image, specs []PartitionsSpec) (total int) {
	for i := range specs {
		if topic, ok := image.Topic(specs[i].Name); ok {
			total += max(int(specs[i].Count)-len(topic.Partitions), 0)
		}
	}
	return total
}

// morePartitions resolves a spec and draws ids. Faults of the numbers are left to
// meta.CheckMorePartitions.
func morePartitions(image *meta.Image, spec *PartitionsSpec) (meta.MorePartitions, error) {
	topic, ok := image.Topic(spec.Name)
	if !ok {
		return meta.MorePartitions{}, fmt.Errorf("%w: %s", ErrUnknownTopic, spec.Name)
	}
	if topic.Internal { // which group belongs to which partition must not change
		return meta.MorePartitions{}, fmt.Errorf("%w: %s", ErrInternalTopic, spec.Name)
	}
	more := meta.MorePartitions{Topic: topic.ID, Count: spec.Count, Replicas: spec.Replicas}
	return more, more.Draw(rand.Reader, len(topic.Partitions))
}
