package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"ringlog/broker/internal/node"
	"ringlog/internal/base/share"
	"ringlog/internal/deadletter"
	"ringlog/meta"
)

// Without share.HeaderOrigin, the letter of a dead letter names only dead-letter topics. The source of its copy is then
// in the first letter of the chain. If that letter cannot be found, the source is recorded as untraced.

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
	Offsets    []int64  // ascending
	Checksums  []uint32 // one for each offset; 0 matches any record
	ImageIndex uint64
}

type traceResponse struct {
	// Read is the number of offsets that the response covers.
	Read    int
	Sources []string
	Earlier []earlierLetter
}

// earlierLetter is a source record that may be a dead letter itself.
type earlierLetter struct {
	sharePosition
	Checksum uint32
}

// namesAllSources reports whether the headers of a letter with content make a trace unnecessary.
func (s *sourceSet) namesAllSources(r *deadletter.Record) bool {
	source, revealed := r.Revealed()
	if !r.Chained() {
		return !s.broker.mayHoldLetters(source.Topic)
	}
	names := slices.Collect(revealed) // the source, the path and the origin
	path, origin := names[1:len(names)-1], names[len(names)-1]
	if origin != "" {
		return !s.broker.mayHoldLetters(origin)
	}
	// A broker that writes checksums omits the origin of a second letter only if the first reveals nothing.
	// Without that header, the checksum is 0 or derived from the letter itself.
	return len(path) == 1 && source.Checksum != 0 && r.Checksum(source.Checksum) != source.Checksum
}

// addEarlier finds the topic by name, because mirrors and adoption keep the offsets under another id.
func (s *sourceSet) addEarlier(source share.Source) {
	topic, exists := s.broker.Image().Topic(source.Topic)
	if !exists || int(source.Partition) >= len(topic.Partitions) {
		s.addUntraced()
		return
	}
	if source.Checksum == 0 { // the offset may have been used again
		s.addUntraced()
	}
	s.earlier = append(s.earlier, earlierLetter{sharePosition{topic.ID, source.Partition, source.Offset}, source.Checksum})
}

// trace adds the sources of the earlier letters, back to the start of their chains.
func (s *sourceSet) trace(ctx context.Context) error {
	for depth := 0; len(s.earlier) > 0 && depth < traceDepthMax; depth++ {
		byPartition := map[SharePartition][]earlierLetter{}
		for _, at := range s.earlier {
			id := SharePartition{at.Topic, at.Partition}
			byPartition[id] = append(byPartition[id], at)
		}
		s.earlier = nil
		for id, letters := range byPartition {
			slices.SortFunc(letters, func(a, b earlierLetter) int { return cmp.Compare(a.Offset, b.Offset) })
			if err := s.traceIn(ctx, id, slices.Compact(letters)); err != nil {
				return err
			}
		}
	}
	if len(s.earlier) > 0 {
		s.addUntraced()
	}
	return nil
}

func (s *sourceSet) traceIn(ctx context.Context, id SharePartition, letters []earlierLetter) error {
	for len(letters) > 0 {
		image := s.broker.Image()
		topic, exists := image.TopicByID(id.Topic)
		if !exists || int(id.Partition) >= len(topic.Partitions) {
			return ErrUnknownPartition // the metadata has changed, or is behind that of a peer
		}
		request := traceRequest{Topic: id.Topic, Partition: id.Partition, ImageIndex: image.Index}
		for _, l := range letters[:min(len(letters), traceOffsetsMax)] {
			request.Offsets, request.Checksums = append(request.Offsets, l.Offset), append(request.Checksums, l.Checksum)
		}
		response, err := s.broker.calls.trace.Call(ctx, topic.Partitions[id.Partition].Leader, request)
		if err != nil {
			return fmt.Errorf("read earlier letters in %s-%d: %w", topic.Name, id.Partition, err)
		}
		for _, name := range response.Sources {
			if strings.HasPrefix(name, meta.UntracedSourcePrefix) {
				s.names[name] = true
			} else {
				s.addName(name)
			}
		}
		s.earlier, letters = append(s.earlier, response.Earlier...), letters[response.Read:]
	}
	return nil
}

// serveTrace returns what letters name. It covers at least one offset, or fails.
func (b *Broker) serveTrace(ctx context.Context, r traceRequest) (response traceResponse, err error) {
	if len(r.Checksums) != len(r.Offsets) {
		return response, errors.New("broker: a trace needs one checksum for each offset")
	}
	if err := b.node.AwaitIndex(ctx, r.ImageIndex); err != nil {
		return response, err
	}
	topic, log, err := b.ledPartition(SharePartition{r.Topic, r.Partition}, LeaderEpochAny)
	if err != nil {
		return response, err
	}
	stored, _ := slices.BinarySearch(r.Offsets, log.Frontiers().Next)
	if stored == 0 { // the topic was created again, or the log has lost its end
		return traceResponse{Read: len(r.Offsets), Sources: []string{meta.UntracedSourcePrefix + topic.Name}}, b.confirmLeader(ctx, topic.Topic, r.Partition)
	}
	found := b.knownSources(topic.Topic)
	found.traces = true
	ctx, cancel := context.WithTimeout(ctx, traceReadTime)
	defer cancel()
	walk := sourceWalk{offsets: r.Offsets[:stored], visit: func(letter *deadletter.Record) bool {
		if wanted := r.Checksums[response.Read]; letter != nil && (wanted == 0 || letter.Checksum(wanted) == wanted) {
			found.addLetter(letter)
		} else {
			found.addUntraced()
		}
		response.Read++
		return ctx.Err() == nil
	}}
	for err = walk.run(ctx, b, topic, r.Partition); errors.Is(err, errNotReadYet) && ctx.Err() == nil; { // a download
		node.Sleep(ctx, node.EmptyAnswerPause)
		err = walk.run(ctx, b, topic, r.Partition)
	}
	if response.Read == 0 {
		return response, err
	}
	response.Sources, response.Earlier = slices.Collect(maps.Keys(found.names)), found.earlier
	return response, nil
}
