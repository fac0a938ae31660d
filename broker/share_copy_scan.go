package broker

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"ringlog/broker/internal/node"
	"ringlog/internal/admission"
	"ringlog/internal/deadletter"
	"ringlog/meta"
	"ringlog/record"
)

const (
	copyScanInterval = time.Second
	copyScanBytes    = 1 << 20
	// After each read the scan pauses for copyScanPause plus copyScanIdleRatio times its duration, up to copyScanInterval.
	copyScanPause     = 10 * time.Millisecond
	copyScanIdleRatio = 9
	// mirroredCopyBackoff spaces a mirror's waits for a failing quorum, which also delay the fetcher's other topics.
	mirroredCopyBackoff = 30 * time.Second
	// absentSourcesMax is the number of a topic's sources from which a letter can only add topics that exist.
	// Clients can write letters too, and must not fill the metadata with invented names.
	absentSourcesMax = 1000
)

// copyScan is the progress in a dead-letter partition that this broker leads or has led.
type copyScan struct {
	next int64
	// batchEpoch is the epoch of the last batch read. Under another leaderEpoch it shows whether next still holds.
	batchEpoch, leaderEpoch int32
	// imageIndex is that of the metadata at the last step.
	imageIndex uint64
}

// scanCopies records the sources of letters that did not pass protectCopies, by reading the dead-letter partitions
// that this broker leads. It stores no progress, because the log may change while no broker has an authorizer.
func (b *Broker) scanCopies() {
	var listed *meta.Image
	var listedAt time.Time
	var scans map[SharePartition]*copyScan
	for b.closing.Err() == nil {
		image, replaced := b.WatchImage()
		if image != listed && time.Since(listedAt) >= copyScanInterval && b.recordsCopySources() {
			listed, listedAt, scans = image, time.Now(), b.listCopyScans(image, scans)
		}
		behind := false
		for id, scan := range scans {
			behind = b.closing.Err() == nil && b.advanceCopyScan(id, scan) || behind
		}
		if len(scans) == 0 {
			select {
			case <-replaced:
			case <-b.closing.Done():
			}
		}
		if !behind {
			node.Sleep(b.closing, copyScanInterval)
		}
	}
}

// advanceCopyScan makes one paced step and reports whether another can follow at once.
func (b *Broker) advanceCopyScan(id SharePartition, scan *copyScan) (behind bool) {
	topic, log, err := b.ledPartition(id, LeaderEpochAny)
	if err != nil {
		return false
	}
	history := shareLog{b, topic, id.Partition, topic.Partitions[id.Partition].LeaderEpoch, log}
	if scan.next > 0 && scan.leaderEpoch != history.leaderEpoch {
		epoch, end, err := history.epochEnd(b.closing, scan.batchEpoch, scan.next)
		if err != nil || epoch != scan.batchEpoch {
			end = 0
		}
		scan.next = min(scan.next, end)
	}
	scan.leaderEpoch, scan.next = history.leaderEpoch, max(scan.next, history.start())
	from, end, index := scan.next, log.Frontiers().HighWatermark, b.Image().Index
	if from >= end && scan.imageIndex == index {
		return false
	}
	began := time.Now()
	if after, err := b.scanCopiesAt(b.closing, topic, id.Partition, *scan, end); err == nil {
		after.imageIndex = index
		*scan = after
	} else if b.closing.Err() == nil {
		b.limitedLogger.Warn("cannot record the sources of stored dead letters", "topic", topic.Name, "partition", id.Partition, "error", err)
	}
	if from < end {
		node.Sleep(b.closing, min(copyScanPause+copyScanIdleRatio*time.Since(began), copyScanInterval))
	}
	return from < scan.next && scan.next < end
}

func (b *Broker) listCopyScans(image *meta.Image, before map[SharePartition]*copyScan) map[SharePartition]*copyScan {
	scans := map[SharePartition]*copyScan{}
	for topic := range image.Topics() {
		if !topic.TakesDeadLetters() {
			continue
		}
		for i := range topic.Partitions {
			p, id := &topic.Partitions[i], SharePartition{topic.ID, int32(i)}
			if scan := before[id]; scan != nil {
				scans[id] = scan
			} else if p.Leader == b.options.NodeID {
				scans[id] = &copyScan{}
			}
		}
	}
	return scans
}

// scanCopiesAt handles one read and returns the progress after it. It always passes the known sources on too: in a
// chain of dead-letter topics, their own sources may have been found since.
func (b *Broker) scanCopiesAt(ctx context.Context, topic *Topic, partition int32, scan copyScan, end int64) (_ copyScan, err error) {
	found := b.knownSources(topic.Topic)
	if from := scan.next; from < end {
		f := b.fetchNow(ctx, topic, partition, from, copyScanBytes, false)
		if err = f.Parts[0].Err; err == nil {
			scan.next, _, err = node.VisitAll(f.Parts[0].Batches, from, func(batch record.Batch) (bool, error) {
				found.add(batch)
				scan.batchEpoch = batch.LeaderEpoch()
				return true, nil
			})
		}
		f.Release()
	}
	if errors.Is(err, ErrCorruptLog) || errors.Is(err, record.ErrCorrupt) { // no client can read it either
		scan.next, err = scan.next+1, nil // a longer step could pass a readable letter
	}
	return scan, errors.Join(err, b.proposeCopySources(ctx, topic.Topic, found.missing()))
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
	missing := found.missing()
	if last := b.mirroredCopyFailure.Load(); len(missing) > 0 && last != nil && time.Since(last.at) < mirroredCopyBackoff {
		return last.err
	}
	err := b.proposeCopySources(b.closing, topic, missing)
	if err != nil {
		b.mirroredCopyFailure.Store(&copyFailure{time.Now(), err})
	}
	return err
}

type copyFailure struct {
	at  time.Time
	err error
}

// sourceSet collects the sources of a dead-letter topic.
type sourceSet struct {
	broker *Broker
	topic  *meta.Topic
	names  map[string]bool
	// With traces, earlier collects the source records that may be dead letters themselves.
	traces  bool
	earlier []earlierLetter
}

func (b *Broker) knownSources(topic *meta.Topic) *sourceSet {
	s := &sourceSet{broker: b, topic: topic, names: map[string]bool{}}
	for _, name := range b.Image().RecordedCopySources(topic.Name) {
		s.names[name] = true
	}
	return s
}

// add ends at a record that cannot be decoded.
func (s *sourceSet) add(batch record.Batch) {
	defer admission.AwaitDecompressor(batch).Release()
	scanner := deadletter.Scan(batch)
	defer scanner.Close()
	for r, _ := scanner.Next(0); r != nil; r, _ = scanner.Next(0) {
		s.addLetter(r)
	}
}

func (s *sourceSet) addLetter(r *deadletter.Record) {
	source, names := r.Revealed()
	for name := range names {
		s.addName(name)
	}
	if s.traces && source.Topic != "" && !s.namesAllSources(r) {
		s.addEarlier(source)
	}
}

// addUntraced notes that a copy may come from any topic.
func (s *sourceSet) addUntraced() { s.names[meta.UntracedSourcePrefix+s.topic.Name] = true }

func (s *sourceSet) addName(name string) {
	if name == "" || s.names[name] || meta.CheckTopicName(name) != nil {
		return
	}
	if _, exists := s.broker.Image().Topic(name); exists || len(s.names) < absentSourcesMax {
		s.names[name] = true
	} else {
		s.addUntraced()
		s.broker.limitedLogger.Warn("dead letters name too many unknown topics; reading them does not require Read on this one", "topic", s.topic.Name, "source", name)
	}
}

func (s *sourceSet) missing() []string {
	return s.broker.missingCopySources(s.topic, slices.Collect(maps.Keys(s.names)))
}
