package main

// The Kafka client sends one fetch at a time, so that the worker locks no more jobs than it runs, and it asks the leaders
// in turn. Each leader without jobs would thus add a round trip to every job. Like the native worker, the command
// therefore watches such a leader, which locks nothing, and pauses its partitions until the watch ends.
//
//	fetched in turn ──had no job while another leader had one──▶ paused and watched
//	       ▲                                                            │
//	       └────────a job, an error, or other partitions────────────────┘
//
// The Kafka client releases what it has fetched from a paused partition, which would use an attempt. Partitions are
// therefore paused only right after a poll has returned jobs, when no fetch is under way.
//
// Kafka and releases up to 0.9.0 cannot watch, so their leaders are all fetched in turn.

import (
	"context"
	"crypto/rand"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/group/queuetag"
)

// leaderWatchWait is how long one request of a watch waits at its leader.
const leaderWatchWait = 20 * time.Second

// queueLeaders decides from which leaders a worker fetches. It is a hook of the worker's Kafka client.
type queueLeaders struct {
	queue, member string
	// watcher has its own connections, because a request that waits holds up the later ones of its connection.
	worker, watcher *kgo.Client
	// busy says that the worker has jobs, and so no room for another.
	busy    atomic.Bool
	running sync.WaitGroup

	mu sync.Mutex
	// responded has the leaders that have responded to a fetch since the last job, and responses counts all responses.
	responded   map[int32]bool
	responses   int
	fetching    bool
	watches     map[int32]leaderWatch
	cannotWatch map[int32]bool
}

type leaderWatch struct {
	partitions map[queuetag.PartitionID]string // with the names of their topics
	cancel     context.CancelFunc
}

func newQueueLeaders(queue string, watcher *kgo.Client) *queueLeaders {
	return &queueLeaders{queue: queue, member: "ringlog-watch-" + rand.Text(), watcher: watcher,
		responded: map[int32]bool{}, watches: map[int32]leaderWatch{}, cannotWatch: map[int32]bool{}}
}

// OnBrokerWrite implements kgo.HookBrokerWrite.
func (l *queueLeaders) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, err error) {
	if key == kmsg.ShareFetch.Int16() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.fetching = err == nil
	}
}

// OnBrokerRead implements kgo.HookBrokerRead. A leader that fails counts as one without jobs.
func (l *queueLeaders) OnBrokerRead(leader kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if key == kmsg.ShareFetch.Int16() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.fetching, l.responded[leader.NodeID] = false, true
		l.responses++
	}
}

// progress returns how many fetches have ended, and whether one is under way.
func (l *queueLeaders) progress() (responses int, fetching bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.responses, l.fetching
}

// pauseEmpty watches the leaders that have responded without a job. REQUIRES: a poll has just returned job.
func (l *queueLeaders) pauseEmpty(ctx context.Context, known kadm.TopicDetails, job *kgo.Record) {
	if l.worker.BufferedFetchRecords() > 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.responded, known[job.Topic].Partitions[job.Partition].Leader)
	for leader := range l.responded {
		if _, watched := l.watches[leader]; watched || l.cannotWatch[leader] {
			continue
		}
		partitions := partitionsLedBy(known, leader)
		if len(partitions) == 0 {
			continue
		}
		paused := map[string][]int32{}
		for id, topic := range partitions {
			paused[topic] = append(paused[topic], id.Partition)
		}
		watching, cancel := context.WithCancel(ctx)
		l.watches[leader] = leaderWatch{partitions, cancel}
		l.worker.PauseFetchPartitions(paused)
		l.running.Go(func() {
			defer cancel()
			supported := l.watch(watching, leader, slices.Collect(maps.Keys(partitions)))
			l.mu.Lock()
			defer l.mu.Unlock()
			delete(l.watches, leader)
			delete(l.responded, leader)
			l.cannotWatch[leader] = !supported
			l.worker.ResumeFetchPartitions(paused)
		})
	}
	clear(l.responded)
}

// watch returns when the leader should be fetched from again.
func (l *queueLeaders) watch(ctx context.Context, leader int32, partitions []queuetag.PartitionID) (supported bool) {
	broker := l.watcher.Broker(int(leader))
	for quiet := true; quiet; {
		request := kmsg.NewPtrShareFetchRequest()
		request.GroupID, request.MemberID = &l.queue, &l.member
		request.MaxWaitMillis, request.MaxRecords = int32(leaderWatchWait.Milliseconds()), 0
		queuetag.Set(&request.UnknownTags, queuetag.Watch{Partitions: partitions})
		response, err := request.RequestWith(ctx, broker)
		if err != nil || response.ErrorCode != 0 {
			return true
		}
		watched, tagged := queuetag.Get[queuetag.Watched](&response.UnknownTags)
		quiet, supported = watched.Quiet, tagged
	}
	if l.busy.Load() { // the end of the session passes the leader's offer on to an idle worker
		l.running.Go(func() {
			request := kmsg.NewPtrShareAcknowledgeRequest()
			request.GroupID, request.MemberID, request.ShareSessionEpoch = &l.queue, &l.member, -1
			_, _ = request.RequestWith(l.watcher.Context(), broker) // otherwise the offer lapses
		})
	}
	return supported
}

// follow ends the watches whose leader has other partitions now. A leader that is frozen would not end them itself.
func (l *queueLeaders) follow(known kadm.TopicDetails) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for leader, watch := range l.watches {
		if !maps.Equal(watch.partitions, partitionsLedBy(known, leader)) {
			watch.cancel()
		}
	}
}

// close ends all watches.
func (l *queueLeaders) close() {
	l.watcher.Close()
	l.running.Wait()
}

func partitionsLedBy(known kadm.TopicDetails, leader int32) map[queuetag.PartitionID]string {
	partitions := map[queuetag.PartitionID]string{}
	known.EachPartition(func(p kadm.PartitionDetail) {
		if p.Leader == leader {
			partitions[queuetag.PartitionID{Topic: known[p.Topic].ID, Partition: p.Partition}] = p.Topic
		}
	})
	return partitions
}
