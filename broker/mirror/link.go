package mirror

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/broker"
	"ringlog/group/txn"
	"ringlog/internal/base/pacing"
	"ringlog/meta"
)

// link is one broker's work for one mirror.
type link struct {
	*Service
	name    string
	cancel  context.CancelFunc
	reroute chan struct{} // asks for the source's metadata
	workers sync.WaitGroup

	dialing sync.Mutex // guards source and file
	source  *source
	file    clientFile

	mu         sync.Mutex
	mirror     *meta.Mirror
	partitions map[partitionKey]*partition
	fetching   map[int32]bool // source brokers that have a fetcher
	freeAt     time.Time      // when the throttle allows the next fetch
	polled     polled
}

// partitionKey identifies one leadership of a local partition.
type partitionKey struct {
	topic     meta.TopicID
	id, epoch int32
}

// partition is a partition that this broker leads and copies.
type partition struct {
	partitionKey
	name     partitionName
	sourceID meta.TopicID

	// Guarded by link.mu.
	halted      bool  // paused or faulted
	leader      int32 // at the source, or meta.NoLeader
	sourceEpoch int32
	currentID   meta.TopicID // sourceID, or the id that a source has given a topic that had none
	claimed     bool         // by a fetcher
	verified    bool         // the source's leader continues this log
	comparing   bool         // the last record is still to be compared
	auditing    bool         // an audit has the partition, as if it had claimed it
	auditErr    error        // of the last audit
	salvageErr  error        // why the source's deletions are not followed
	uncommitted int          // bytes
	servedAt    time.Time
	throttledAt time.Time // by a quota of the source
	retryAt     time.Time
	err         error
	progress    progress
	tail        tail // only a fetcher that has claimed the partition writes it

	salvageAt time.Time // when followStarts, which owns it, may try again

	// Owned by the fetcher that has claimed the partition.
	log            *broker.MirrorLog
	next, position int64       // the end of what was submitted, and the offset to fetch
	last           fingerprint // of the record before next, until it has been compared
	rejected       int64       // an offset that was out of range for the leader of rejectedEpoch, or -1
	rejectedEpoch  int32
	interrupted    []txn.Producer // the transactions that are open at next, if position lies above it
	verdict        verdict        // of the last audit since the partition was verified
	waitingSince   time.Time      // when verification began to wait for the log to be committed, or zero
}

func (s *Service) startLink(ctx context.Context, m *meta.Mirror) *link {
	l := &link{Service: s, name: m.Name, mirror: m, reroute: make(chan struct{}, 1), fetching: map[int32]bool{}}
	ctx, l.cancel = context.WithCancel(ctx)
	s.running.Go(func() {
		l.workers.Go(func() { l.every(ctx, l.followStarts) })
		l.workers.Go(func() { l.every(ctx, l.poll) })
		for ctx.Err() == nil {
			l.route(ctx)
			pacing.Sleep(ctx, retryPause/2)
			select {
			case <-l.reroute:
			case <-time.After(l.interval()):
			case <-ctx.Done():
			}
		}
		l.workers.Wait()
		if l.source != nil {
			l.source.Close()
		}
	})
	return l
}

func (l *link) every(ctx context.Context, work func(context.Context)) {
	for ; ctx.Err() == nil; pacing.Sleep(ctx, l.interval()) {
		work(ctx)
	}
}

func (l *link) current() *meta.Mirror {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mirror
}

func (l *link) interval() time.Duration {
	return time.Duration(l.current().IntervalMillis) * time.Millisecond
}

// serves reports whether the link's connections suit the mirror.
func (l *link) serves(m *meta.Mirror) bool {
	old := l.current()
	return old.ID == m.ID && old.Secured == m.Secured && slices.Equal(old.Source, m.Source)
}

// connect returns the client. With reload it first replaces one whose client file has changed.
func (l *link) connect(reload bool) (*source, error) {
	l.dialing.Lock()
	defer l.dialing.Unlock()
	if l.source != nil && !reload {
		return l.source, nil
	}
	m := l.current()
	file, err := fileOf(l.options.Files, m)
	if err != nil || l.source != nil && file.path == l.file.path && file.modified.Equal(l.file.modified) {
		return l.source, err
	}
	fresh, err := dial(m, file)
	if err != nil {
		return nil, err
	}
	if l.source != nil {
		l.source.Close()
	}
	l.source, l.file = fresh, file
	return fresh, nil
}

// assign takes the partitions that this broker leads in image.
func (l *link) assign(image *meta.Image, m *meta.Mirror) {
	l.mu.Lock()
	defer l.mu.Unlock()
	old := l.partitions
	if m.BytesPerSecond != l.mirror.BytesPerSecond {
		l.freeAt = time.Time{}
	}
	l.mirror, l.partitions = m, make(map[partitionKey]*partition, len(old))
	for topic := range image.MirrorTopics(m.Name) {
		for i := 0; copying(topic) && i < len(topic.Partitions); i++ {
			if topic.Partitions[i].Leader != l.broker.NodeID() {
				continue
			}
			key := partitionKey{topic.ID, int32(i), topic.Partitions[i].LeaderEpoch}
			p := old[key]
			if p == nil {
				p = &partition{partitionKey: key, name: partitionName{topic.Name, key.id}, sourceID: topic.Mirror.SourceID, halted: true, rejected: -1}
			}
			if halted := m.Paused || topic.Mirror.Paused || topic.Mirror.Partition(key.id).Fault != meta.NoMirrorFault; halted != p.halted {
				p.halted, p.leader, p.verified, p.err = halted, meta.NoLeader, false, nil
				l.wantRoute()
			}
			l.partitions[key] = p
		}
	}
}

func (l *link) wantRoute() {
	select {
	case l.reroute <- struct{}{}:
	default:
	}
}

// runningPartitions returns the partitions that are not halted.
func (l *link) runningPartitions() []*partition {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.DeleteFunc(slices.Collect(maps.Values(l.partitions)), func(p *partition) bool { return p.halted })
}

func topicNames(partitions []*partition) []string {
	names := make([]string, len(partitions))
	for i, p := range partitions {
		names[i] = p.name.topic
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// route finds the source's leader of each partition, and starts the fetchers that are missing.
func (l *link) route(ctx context.Context) {
	partitions := l.runningPartitions()
	if len(partitions) == 0 {
		return
	}
	var c catalog
	src, failure := l.connect(true)
	if failure == nil {
		c, failure = src.describe(ctx, topicNames(partitions))
	}
	leaders := map[partitionName]*kmsg.MetadataResponseTopicPartition{}
	for name, topic := range c.topics {
		for i := range topic.Partitions {
			leaders[partitionName{name, topic.Partitions[i].Partition}] = &topic.Partitions[i]
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, p := range partitions {
		if stateOf(failure) == StateUnreachable && p.leader != meta.NoLeader {
			continue // its leader may still respond
		}
		err, at := failure, leaders[p.name]
		if err == nil {
			_, err = c.find(p.name.topic, p.sourceID)
		}
		if err == nil && (at == nil || at.Leader < 0) {
			err = kerr.LeaderNotAvailable
		}
		if err != nil {
			p.leader = meta.NoLeader
			l.failLocked(ctx, p, err)
			continue
		}
		if id := c.topics[p.name.topic].TopicID; at.Leader != p.leader || at.LeaderEpoch != p.sourceEpoch || id != p.currentID {
			p.leader, p.sourceEpoch, p.currentID, p.verified, p.retryAt = at.Leader, at.LeaderEpoch, id, false, time.Time{}
		}
		if node := p.leader; !l.fetching[node] && !p.halted {
			l.fetching[node] = true
			l.workers.Go(func() { l.fetchFrom(ctx, node) })
		}
	}
}

// fail makes a partition verify its source again after a pause.
func (l *link) fail(ctx context.Context, p *partition, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.failLocked(ctx, p, err)
}

func (l *link) failLocked(ctx context.Context, p *partition, err error) {
	state, pause := stateOf(err), retryPause
	if state != StateRetrying && ctx.Err() == nil {
		l.limitedLogger.Warn("cannot copy a mirrored partition; retrying", "mirror", l.name, "topic", p.name.topic, "partition", p.id, "state", state, "error", err)
	}
	if state == StateRetrying || state == StateUnreachable {
		l.wantRoute()
	} else {
		pause = time.Duration(l.mirror.IntervalMillis) * time.Millisecond
	}
	p.err, p.verified, p.retryAt = err, false, time.Now().Add(pause)
}

// state returns a partition's topic and stored state, unless its leadership or its copy has ended or is paused.
func (l *link) state(p *partition) (*broker.Topic, meta.MirrorPartition, bool) {
	topic, err := l.broker.TopicByID(p.topic)
	m, exists := l.broker.Image().Mirror(l.name)
	if err != nil || !exists || m.Paused || !copying(topic.Topic) || topic.Mirror.Paused || topic.Partitions[p.id].LeaderEpoch != p.epoch {
		return nil, meta.MirrorPartition{}, false
	}
	state := topic.Mirror.Partition(p.id)
	return topic, state, state.Fault == meta.NoMirrorFault
}

// fetchOffset steps back to the last mirrored record while that is to be compared.
func (p *partition) fetchOffset() int64 {
	if p.last != (fingerprint{}) {
		return p.next - 1
	}
	return p.position
}

// moment is one reading of the clocks.
type moment struct {
	at     time.Time
	millis int64 // the broker's time
	agreed bool  // by the cluster
}

// stamp returns the broker's time at an earlier moment, in Unix milliseconds, or 0 for the zero time.
func (m moment) stamp(at time.Time) int64 {
	if at.IsZero() {
		return 0
	}
	return m.millis - m.at.Sub(at).Milliseconds()
}
