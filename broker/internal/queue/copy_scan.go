package queue

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"ringlog/broker/admission"
	"ringlog/broker/internal/node"
	"ringlog/engine"
	"ringlog/group/deadletter"
	"ringlog/group/share"
	"ringlog/internal/base/pacing"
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

// CopyScan is the progress in a dead-letter partition that this broker leads or has led.
type CopyScan struct {
	Next int64
	// batchEpoch is the epoch of the last batch read. Under another leaderEpoch it shows whether Next still holds.
	batchEpoch, leaderEpoch int32
	// imageIndex is that of the metadata at the last step.
	imageIndex uint64
}

// ScanCopies records the sources of letters that did not pass protectCopies, by reading the dead-letter partitions
// that this broker leads. It stores no progress, because the log may change while no broker has an authorizer.
func (s *Service) ScanCopies() {
	var listed *meta.Image
	var listedAt time.Time
	var scans map[SharePartition]*CopyScan
	for s.Closing.Err() == nil {
		image, replaced := s.WatchImage()
		if image != listed && time.Since(listedAt) >= copyScanInterval && s.recordsCopySources() {
			listed, listedAt, scans = image, time.Now(), s.listCopyScans(image, scans)
		}
		behind := false
		for id, scan := range scans {
			behind = s.Closing.Err() == nil && s.AdvanceCopyScan(id, scan) || behind
		}
		if len(scans) == 0 {
			node.Receive(s.Closing, replaced)
		}
		if !behind {
			pacing.Sleep(s.Closing, copyScanInterval)
		}
	}
}

// AdvanceCopyScan makes one paced step and reports whether another can follow at once.
func (s *Service) AdvanceCopyScan(id SharePartition, scan *CopyScan) (behind bool) {
	topic, log, err := s.ledPartition(id, node.LeaderEpochAny)
	if err != nil {
		return false
	}
	history := shareLog{s, topic, id.Partition, topic.Partitions[id.Partition].LeaderEpoch, log}
	if scan.Next > 0 && scan.leaderEpoch != history.leaderEpoch {
		epoch, end, err := history.epochEnd(s.Closing, scan.batchEpoch, scan.Next)
		if err != nil || epoch != scan.batchEpoch {
			end = 0
		}
		scan.Next = min(scan.Next, end)
	}
	scan.leaderEpoch, scan.Next = history.leaderEpoch, max(scan.Next, history.start())
	from, end, index := scan.Next, log.Frontiers().HighWatermark, s.Image().Index
	if from >= end && scan.imageIndex == index {
		return false
	}
	began := time.Now()
	if after, err := s.scanCopiesAt(s.Closing, topic, id.Partition, *scan, end); err == nil {
		after.imageIndex = index
		*scan = after
	} else if s.Closing.Err() == nil {
		s.LimitedLogger.Warn("cannot record the sources of stored dead letters", "topic", topic.Name, "partition", id.Partition, "error", err)
	}
	if from < end {
		pacing.Sleep(s.Closing, min(copyScanPause+copyScanIdleRatio*time.Since(began), copyScanInterval))
	}
	return from < scan.Next && scan.Next < end
}

func (s *Service) listCopyScans(image *meta.Image, before map[SharePartition]*CopyScan) map[SharePartition]*CopyScan {
	scans := map[SharePartition]*CopyScan{}
	for topic := range image.Topics() {
		if !topic.TakesDeadLetters() {
			continue
		}
		for i := range topic.Partitions {
			p, id := &topic.Partitions[i], SharePartition{topic.ID, int32(i)}
			if scan := before[id]; scan != nil {
				scans[id] = scan
			} else if p.Leader == s.NodeID {
				scans[id] = &CopyScan{}
			}
		}
	}
	return scans
}

// scanCopiesAt handles one read and returns the progress after it. It always passes the known sources on too: in a
// chain of dead-letter topics, their own sources may have been found since.
func (s *Service) scanCopiesAt(ctx context.Context, topic *node.Topic, partition int32, scan CopyScan, end int64) (_ CopyScan, err error) {
	found := s.knownSources(topic.Topic)
	if from := scan.Next; from < end {
		f := s.fetchNow(ctx, topic, partition, from, copyScanBytes)
		if err = f.Err; err == nil {
			scan.Next, _, err = node.VisitAll(f.Batches, from, func(batch record.Batch) (bool, error) {
				found.add(batch)
				scan.batchEpoch = batch.LeaderEpoch()
				return true, nil
			})
		}
		f.Release()
	}
	if errors.Is(err, engine.ErrCorrupt) || errors.Is(err, record.ErrCorrupt) { // no client can read it either
		scan.Next, err = scan.Next+1, nil // a longer step could pass a readable letter
	}
	return scan, errors.Join(err, s.proposeCopySources(ctx, topic.Topic, found.missing()))
}

// ProtectMirroredCopies records the sources of the letters that a mirror is about to append.
func (s *Service) ProtectMirroredCopies(id meta.TopicID, batches []record.Batch) error {
	if !s.recordsCopySources() {
		return nil
	}
	topic, ok := s.Image().TopicByID(id)
	if !ok || !topic.TakesDeadLetters() {
		return nil
	}
	found := s.knownSources(topic)
	for _, batch := range batches {
		found.add(batch)
	}
	missing := found.missing()
	if last := s.mirroredCopyFailure.Load(); len(missing) > 0 && last != nil && time.Since(last.at) < mirroredCopyBackoff {
		return last.err
	}
	err := s.proposeCopySources(s.Closing, topic, missing)
	if err != nil {
		s.mirroredCopyFailure.Store(&copyFailure{time.Now(), err})
	}
	return err
}

type copyFailure struct {
	at  time.Time
	err error
}

// sourceSet collects the sources of a dead-letter topic.
type sourceSet struct {
	service *Service
	topic   *meta.Topic
	names   map[string]bool
	// With traces, earlier collects the source records that may be dead letters themselves.
	traces  bool
	earlier []earlierLetter
}

func (s *Service) knownSources(topic *meta.Topic) *sourceSet {
	found := &sourceSet{service: s, topic: topic, names: map[string]bool{}}
	for _, name := range s.Image().RecordedCopySources(topic.Name) {
		found.names[name] = true
	}
	return found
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
	if _, exists := s.service.Image().Topic(name); exists || len(s.names) < absentSourcesMax {
		s.names[name] = true
	} else {
		s.addUntraced()
		s.service.LimitedLogger.Warn("dead letters name too many unknown topics; reading them does not require Read on this one", "topic", s.topic.Name, "source", name)
	}
}

func (s *sourceSet) missing() []string {
	return s.service.missingCopySources(s.topic, slices.Collect(maps.Keys(s.names)))
}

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
		return !s.service.mayHoldLetters(source.Topic)
	}
	names := slices.Collect(revealed) // the source, the path and the origin
	path, origin := names[1:len(names)-1], names[len(names)-1]
	if origin != "" {
		return !s.service.mayHoldLetters(origin)
	}
	// A broker that writes checksums omits the origin of a second letter only if the first reveals nothing.
	// Without that header, the checksum is 0 or derived from the letter itself.
	return len(path) == 1 && source.Checksum != 0 && r.Checksum(source.Checksum) != source.Checksum
}

// addEarlier finds the topic by name, because mirrors and adoption keep the offsets under another id.
func (s *sourceSet) addEarlier(source share.Source) {
	topic, exists := s.service.Image().Topic(source.Topic)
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
		image := s.service.Image()
		topic, exists := image.TopicByID(id.Topic)
		if !exists || int(id.Partition) >= len(topic.Partitions) {
			return node.ErrUnknownPartition // the metadata has changed, or is behind that of a peer
		}
		request := traceRequest{Topic: id.Topic, Partition: id.Partition, ImageIndex: image.Index}
		for _, l := range letters[:min(len(letters), traceOffsetsMax)] {
			request.Offsets, request.Checksums = append(request.Offsets, l.Offset), append(request.Checksums, l.Checksum)
		}
		response, err := s.service.calls.trace.Call(ctx, topic.Partitions[id.Partition].Leader, request)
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
func (s *Service) serveTrace(ctx context.Context, r traceRequest) (response traceResponse, err error) {
	if len(r.Checksums) != len(r.Offsets) {
		return response, errors.New("broker: a trace needs one checksum for each offset")
	}
	if err := s.AwaitIndex(ctx, r.ImageIndex); err != nil {
		return response, err
	}
	topic, log, err := s.ledPartition(SharePartition{r.Topic, r.Partition}, node.LeaderEpochAny)
	if err != nil {
		return response, err
	}
	stored, _ := slices.BinarySearch(r.Offsets, log.Frontiers().Next)
	if stored == 0 { // the topic was created again, or the log has lost its end
		return traceResponse{Read: len(r.Offsets), Sources: []string{meta.UntracedSourcePrefix + topic.Name}}, s.host.ConfirmLeader(ctx, topic.Topic, r.Partition)
	}
	found := s.knownSources(topic.Topic)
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
	for err = walk.run(ctx, s, topic, r.Partition); errors.Is(err, errNotReadYet) && ctx.Err() == nil; { // a download
		pacing.Sleep(ctx, node.EmptyAnswerPause)
		err = walk.run(ctx, s, topic, r.Partition)
	}
	if response.Read == 0 {
		return response, err
	}
	response.Sources, response.Earlier = slices.Collect(maps.Keys(found.names)), found.earlier
	return response, nil
}
