package broker

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"ringlog/internal/admission"
	"ringlog/internal/deadletter"
	"ringlog/meta"
	"ringlog/record"
)

const (
	copyScanInterval = time.Second
	copyScanBytes    = 1 << 20
	// absentSourcesMax is the number of a topic's sources from which a letter can only add topics that exist.
	// Clients can write letters too, and must not fill the metadata with invented names.
	absentSourcesMax = 1000
)

// copyScan is the progress in a dead-letter partition during one leader epoch.
type copyScan struct {
	leaderEpoch int32
	next        int64
}

// scanCopies records the sources of letters that did not pass protectCopies, by reading the dead-letter partitions
// that this broker leads. It stores no progress, because the log may change while no broker has an authorizer.
func (b *Broker) scanCopies() {
	var listed *meta.Image
	var scans map[SharePartition]*copyScan
	for b.closing.Err() == nil {
		if image := b.Image(); image != listed && b.recordsCopySources() {
			listed, scans = image, b.listCopyScans(image, scans)
		}
		behind := false
		for id, scan := range scans {
			topic, log, err := b.ledPartition(id, scan.leaderEpoch)
			if err != nil {
				continue
			}
			f := log.Frontiers()
			from := max(scan.next, b.possibleLogStart(topic, id.Partition, f.Start))
			if next, err := b.scanCopiesAt(b.closing, topic, id.Partition, from, f.HighWatermark); err == nil {
				scan.next, behind = next, behind || from < next && next < f.HighWatermark
			} else if b.closing.Err() == nil {
				b.limitedLogger.Warn("cannot record the sources of stored dead letters", "topic", topic.Name, "partition", id.Partition, "error", err)
			}
		}
		if !behind {
			sleep(b.closing, copyScanInterval)
		}
	}
}

func (b *Broker) listCopyScans(image *meta.Image, before map[SharePartition]*copyScan) map[SharePartition]*copyScan {
	scans := map[SharePartition]*copyScan{}
	for topic := range image.Topics() {
		if !topic.TakesDeadLetters() {
			continue
		}
		for i := range topic.Partitions {
			p, id := &topic.Partitions[i], SharePartition{topic.ID, int32(i)}
			if scan := before[id]; scan != nil && scan.leaderEpoch == p.LeaderEpoch {
				scans[id] = scan
			} else if p.Leader == b.options.NodeID {
				scans[id] = &copyScan{leaderEpoch: p.LeaderEpoch}
			}
		}
	}
	return scans
}

// scanCopiesAt handles one read and returns the offset after it. It always passes the known sources on too: in a
// chain of dead-letter topics, their own sources may have been found since.
func (b *Broker) scanCopiesAt(ctx context.Context, topic *Topic, partition int32, from, end int64) (next int64, err error) {
	found := b.knownSources(topic.Topic)
	if next = from; from < end {
		f := b.fetchNow(ctx, topic, partition, from, copyScanBytes, false)
		if err = f.Parts[0].Err; err == nil {
			next, _, err = visitAll(f.Parts[0].Batches, from, func(batch record.Batch) (bool, error) {
				found.add(batch)
				return true, nil
			})
		}
		f.Release()
	}
	if errors.Is(err, ErrCorruptLog) || errors.Is(err, record.ErrCorrupt) { // no client can read it either
		next, err = next+1, nil
	}
	return next, errors.Join(err, found.record(ctx))
}

// protectMirroredCopies records the sources of the letters that a mirror is about to append.
func (b *Broker) protectMirroredCopies(id meta.TopicID, batches []record.Batch) error {
	if !b.recordsCopySources() {
		return nil
	}
	topic, ok := b.Image().TopicByID(id)
	if !ok || !topic.TakesDeadLetters() {
		return nil
	}
	found := b.knownSources(topic)
	for _, batch := range batches {
		found.add(batch)
	}
	return found.record(b.closing)
}

// sourceSet collects the sources of a dead-letter topic.
type sourceSet struct {
	broker *Broker
	topic  *meta.Topic
	names  map[string]bool
}

func (b *Broker) knownSources(topic *meta.Topic) sourceSet {
	s := sourceSet{b, topic, map[string]bool{}}
	for _, name := range b.Image().CopySources(topic.Name) {
		s.names[name] = true
	}
	return s
}

func (s sourceSet) add(batch record.Batch) {
	defer admission.AwaitDecompressor(batch).Release()
	for name := range deadletter.Revealed(batch) {
		if s.names[name] || meta.CheckTopicName(name) != nil {
			continue
		}
		if _, exists := s.broker.Image().Topic(name); exists || len(s.names) < absentSourcesMax {
			s.names[name] = true
		} else {
			s.broker.limitedLogger.Warn("dead letters name too many unknown topics; reading them does not require Read on this one", "topic", s.topic.Name, "source", name)
		}
	}
}

func (s sourceSet) record(ctx context.Context) error {
	return s.broker.recordCopySources(ctx, s.topic, slices.Collect(maps.Keys(s.names))...)
}
