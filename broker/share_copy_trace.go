package broker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"ringlog/internal/deadletter"
)

// Without share.HeaderOrigin, the letter of a dead letter names only dead-letter topics. The source of its copy is then
// in the first letter of the chain.

const (
	// traceDepthMax ends a cycle of letters that clients wrote.
	traceDepthMax = 64
	// traceOffsetsMax bounds the letters that one call reads.
	traceOffsetsMax = 1000
	// traceReadTime leaves time for the response within the timeout of the call.
	traceReadTime = 5 * time.Second
)

type traceRequest struct {
	Topic      [16]byte
	Partition  int32
	Offsets    []int64 // ascending
	ImageIndex uint64
}

type traceResponse struct {
	// Read is the number of offsets that the response covers.
	Read    int
	Sources []string
	Earlier []sharePosition
}

// trace adds the sources of the earlier letters, back to the start of their chains.
func (s *sourceSet) trace(ctx context.Context) error {
	for depth := 0; len(s.earlier) > 0 && depth < traceDepthMax; depth++ {
		byPartition := map[SharePartition][]int64{}
		for _, at := range s.earlier {
			id := SharePartition{at.Topic, at.Partition}
			byPartition[id] = append(byPartition[id], at.Offset)
		}
		s.earlier = nil
		for id, offsets := range byPartition {
			slices.Sort(offsets)
			if err := s.traceIn(ctx, id, slices.Compact(offsets)); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *sourceSet) traceIn(ctx context.Context, id SharePartition, offsets []int64) error {
	for len(offsets) > 0 {
		image := s.broker.Image()
		topic, exists := image.TopicByID(id.Topic)
		if !exists || int(id.Partition) >= len(topic.Partitions) {
			return ErrUnknownPartition // the metadata has changed, or is behind that of a peer
		}
		request := traceRequest{id.Topic, id.Partition, offsets[:min(len(offsets), traceOffsetsMax)], image.Index}
		response, err := s.broker.calls.trace.Call(ctx, topic.Partitions[id.Partition].Leader, request)
		if err != nil {
			return fmt.Errorf("read earlier letters in %s-%d: %w", topic.Name, id.Partition, err)
		}
		for _, name := range response.Sources {
			s.addName(name)
		}
		s.earlier, offsets = append(s.earlier, response.Earlier...), offsets[response.Read:]
	}
	return nil
}

// serveTrace returns what letters name. It covers at least one offset, or fails.
func (b *Broker) serveTrace(ctx context.Context, r traceRequest) (response traceResponse, err error) {
	if err := b.awaitIndex(ctx, r.ImageIndex); err != nil {
		return response, err
	}
	topic, log, err := b.ledPartition(SharePartition{r.Topic, r.Partition}, LeaderEpochAny)
	if err != nil {
		return response, err
	}
	stored, _ := slices.BinarySearch(r.Offsets, log.Frontiers().Next)
	if stored == 0 { // the topic was created again, or the log has lost its end
		return traceResponse{Read: len(r.Offsets)}, b.confirmLeader(ctx, topic.Topic, r.Partition)
	}
	found := b.knownSources(topic.Topic)
	found.traces = true
	ctx, cancel := context.WithTimeout(ctx, traceReadTime)
	defer cancel()
	walk := sourceWalk{offsets: r.Offsets[:stored], visit: func(letter *deadletter.Record) bool {
		if response.Read++; letter != nil {
			found.addLetter(letter)
		}
		return ctx.Err() == nil
	}}
	for err = walk.run(ctx, b, topic, r.Partition); errors.Is(err, errNotReadYet) && ctx.Err() == nil; { // a download
		sleep(ctx, emptyAnswerPause)
		err = walk.run(ctx, b, topic, r.Partition)
	}
	if response.Read == 0 {
		return response, err
	}
	response.Sources, response.Earlier = slices.Collect(maps.Keys(found.names)), found.earlier
	return response, nil
}
