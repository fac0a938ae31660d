// Package queue owns share groups at the leaders of their partitions: sessions, record locks, the batch cache, dead letters
// and the protection of their sources. Package group/share has the state machine, and the group's coordinator
// stores its state.
//
// The methods of Service and Session are safe for concurrent use.
package queue

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"ringlog/broker/internal/node"
	"ringlog/broker/internal/tiering"
	"ringlog/cluster/rpc"
	"ringlog/engine"
	"ringlog/group"
	"ringlog/group/queuetag"
	"ringlog/group/share"
	"ringlog/meta"
)

// Package broker exports and documents the first two errors under the same names.
var (
	ErrShareSessionLimit = errors.New("broker: the limit group.share.max.share.sessions is reached")
	ErrShareUnconfirmed  = errors.New("broker: the coordinator of the share group has not confirmed the change")

	// errShareReload ends a share-partition that the next fetch loads again: it was idle, reset or taken over.
	errShareReload = fmt.Errorf("%w: the state of the share group has changed", node.ErrNotLeader)
)

// Host is what queues need from the broker.
type Host interface {
	// These ask this broker's group coordinators.
	LoadShare(context.Context, *group.LoadShare) (*group.ShareLoaded, error)
	StoreShare(context.Context, *group.StoreShare) (*group.ShareStored, error)
	ListShareStates(ctx context.Context, groupID string) (*group.ShareStates, error)
	ReadShareState(context.Context, *group.ReadShareState) (*group.ShareState, error)
	QueueDefaults(ctx context.Context, groupID string) (meta.QueueDefaults, error)
	ListQueues(context.Context) ([]*group.Listed, error)
	// Read fetches from either tier without waiting for new records. Append produces with acks=all.
	Read(context.Context, Read) ReadResult
	Append(ctx context.Context, topic *node.Topic, partition int32, batch []byte) error
	CreateTopic(ctx context.Context, name string, configs map[string]string) error
	// OffsetAt is Broker.ListOffset, or Broker.ListStableOffset if stable is set.
	OffsetAt(ctx context.Context, topic *node.Topic, partition, leaderEpoch int32, timestamp int64, stable bool) (int64, error)
	EpochEnd(ctx context.Context, topic *node.Topic, partition, leaderEpoch, epoch int32) (int32, int64, error)
	ConfirmLeader(ctx context.Context, topic *meta.Topic, partition int32) error
	ShareConfirmation(context.Context) context.Context
}

// Read is a fetch of one partition. An Internal one withholds no dead letters and is hidden from the lag monitor.
type Read struct {
	Topic                                *node.Topic
	Partition                            int32
	Offset                               int64
	BytesMax                             int
	ReadCommitted, SkipRemoved, Internal bool
}

// ReadResult is valid until Release. Guarded says that its batches were inspected for dead letters.
type ReadResult struct {
	Releaser
	Batches [][]byte
	Bytes   int
	Aborted []engine.AbortedTxn
	Guarded bool
	Err     error
}

// Releaser frees the memory of a read.
type Releaser interface{ Release() }

// Options has the settings of the broker that queues use; see broker.Options.
type Options struct {
	CheckCopy          func(source, target string) error
	DiskAcceptedMillis int64
	FetchBytesMax      int
}

// SharePartition names a partition that a share group reads.
type SharePartition struct {
	Topic     meta.TopicID
	Partition int32
}

// Service serves share groups on the partitions that this broker leads. It runs on the goroutines of requests, off the
// shards.
//
//	Session ──▶ sharePartition (share.Partition, batch cache) ──reads──▶ engine, tier
//	                    │ load, store                └──dead letters──▶ leader of the dead-letter topic
//	                    ▼
//	                 group.Machine on the coordinator
//
// Locks are taken in the order sharePartition.mu, then Service.mu or shareGroup.stores.
type Service struct {
	*node.Node
	// Options does not change after New, except in tests.
	Options Options
	host    Host
	tiers   *tiering.Service
	calls   peerCalls

	starts         queueStarts
	losses         lossTimes
	copyRecordings copyRecordings
	// mirroredCopyFailure is the last failure of ProtectMirroredCopies.
	mirroredCopyFailure atomic.Pointer[copyFailure]

	mu       sync.Mutex
	groups   map[string]*shareGroup
	sessions int64
	holders  share.Holder // the last one drawn
	retired  share.Counts // of ended share-partitions
	stopped  bool

	cachedBytes, indexBytes                          atomic.Int64
	deadLetters, deadLetterFailures, deadLetterLoops atomic.Int64
	stores, storeFailures, storedBytes               atomic.Int64

	LetterMemory  *semaphore.Weighted
	omittedCopies atomic.Int64
}

type peerCalls struct {
	shareLoad   rpc.Stub[shareLoadRequest, shareLoadResponse]
	shareStore  rpc.Stub[shareStoreRequest, *group.ShareStored]
	shareStates rpc.Stub[[]byte, shareStatesResponse]
	shareEpochs rpc.Stub[shareEpochsRequest, []int32]
	shareExport rpc.Stub[[]group.ShareState, []queuetag.Progress]
	shareStatus rpc.Stub[shareStoreRequest, []statusResponse]
	redrive     rpc.Stub[redriveRequest, redriveResponse]
	letters     rpc.Stub[lettersRequest, struct{}]
	trace       rpc.Stub[traceRequest, traceResponse]

	shareDefaults rpc.Stub[[]byte, meta.QueueDefaults]
	shareState    rpc.Stub[shareStateRequest, *group.ShareState]
	deadJobs      rpc.Stub[deadJobsRequest, deadJobsResponse]
}

// New registers the peer calls of queues.
func New(n *node.Node, host Host, tiers *tiering.Service, o Options) *Service {
	s := &Service{Node: n, Options: o, host: host, tiers: tiers, groups: map[string]*shareGroup{}, LetterMemory: semaphore.NewWeighted(LetterMemoryBytes)}
	s.starts.service = s
	s.calls.shareLoad = rpc.Handle(&n.Peers, rpc.ShareLoad, s.serveShareLoad)
	s.calls.shareStore = rpc.Handle(&n.Peers, rpc.ShareStore, s.serveShareStore)
	s.calls.shareStates = rpc.Handle(&n.Peers, rpc.ShareStates, s.serveShareStates)
	s.calls.shareEpochs = rpc.Handle(&n.Peers, rpc.ShareEpochs, s.serveShareEpochs)
	s.calls.shareExport = rpc.Handle(&n.Peers, rpc.MirrorExport, s.serveShareExport)
	s.calls.shareStatus = rpc.Handle(&n.Peers, rpc.ShareStatus, s.serveShareStatus)
	s.calls.redrive = rpc.Handle(&n.Peers, rpc.ShareRedrive, s.serveRedrive)
	s.calls.letters = rpc.Handle(&n.Peers, rpc.ShareLetters, s.serveLetters)
	s.calls.trace = rpc.Handle(&n.Peers, rpc.ShareTrace, s.serveTrace)
	s.calls.shareDefaults = rpc.Handle(&n.Peers, rpc.ShareDefaults, s.serveShareDefaults)
	s.calls.shareState = rpc.Handle(&n.Peers, rpc.ShareState, s.serveShareState)
	s.calls.deadJobs = rpc.Handle(&n.Peers, rpc.ShareDeadJobs, s.serveDeadJobs)
	return s
}

// Start starts the goroutines, which end when the broker closes.
func (s *Service) Start() {
	s.Background.Go(s.starts.run)
	s.Background.Go(s.resumeLetters)
	if s.Options.CheckCopy != nil {
		s.Background.Go(s.ScanCopies)
	}
}

// Sessions counts the open sessions.
func (s *Service) Sessions() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.sessions
}

// shareGroup is a share group that has sessions or share-partitions on this broker.
type shareGroup struct {
	shares  *Service
	id      string
	configs atomic.Pointer[groupConfigs]

	// sessions and partitions are guarded by shares.mu.
	sessions   int
	partitions map[SharePartition]*sharePartition

	stores storeQueue
}

// groupLocked returns a group and makes it if necessary. REQUIRES: mu is held.
func (s *Service) groupLocked(id string) *shareGroup {
	g := s.groups[id]
	if g == nil {
		g = &shareGroup{shares: s, id: id, partitions: map[SharePartition]*sharePartition{}}
		g.stores.hurry = make(chan struct{}, 1)
		g.configure()
		s.groups[id] = g
	}
	return g
}

// maybeRemove forgets a group that is not in use. REQUIRES: shares.mu is held.
func (g *shareGroup) maybeRemove() {
	if g.sessions == 0 && len(g.partitions) == 0 {
		delete(g.shares.groups, g.id)
	}
}

// partition returns a share-partition that this broker leads, and starts to load it if necessary.
func (s *Service) partition(groupID string, id SharePartition) (*sharePartition, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	topic, _, err := s.ledPartition(id, node.LeaderEpochAny) // under mu, so that apply sees what this image leads
	if err != nil {
		return nil, err
	}
	if s.stopped {
		return nil, node.ErrClosed
	}
	g := s.groupLocked(groupID)
	if g.partitions[id] == nil {
		g.partitions[id] = startSharePartition(g, id, topic.Partitions[id.Partition].LeaderEpoch)
	}
	return g.partitions[id], nil
}

// find returns a share-partition that is in memory, or nil.
func (s *Service) find(groupID string, id SharePartition) *sharePartition {
	s.mu.Lock()
	defer s.mu.Unlock()
	if g := s.groups[groupID]; g != nil {
		return g.partitions[id]
	}
	return nil
}

func (s *Service) allLocked() (all []*sharePartition) {
	for _, g := range s.groups {
		all = slices.AppendSeq(all, maps.Values(g.partitions))
	}
	return all
}

// Apply passes on changes of leadership and settings that requests see by now.
func (s *Service) Apply(delta *meta.Delta) {
	settings := len(delta.GroupConfigsChanged) > 0
	if !settings && len(delta.TopicsChanged)+len(delta.TopicsDeleted) == 0 {
		return
	}
	s.mu.Lock()
	for _, id := range delta.GroupConfigsChanged {
		if g := s.groups[id]; g != nil {
			g.configure()
		}
	}
	all := s.allLocked()
	s.mu.Unlock()
	for _, p := range all {
		if _, _, err := s.ledPartition(p.id, p.leaderEpoch); errors.Is(err, node.ErrFencedLeaderEpoch) {
			p.end(errShareReload)
		} else if err != nil {
			p.end(err)
		} else if settings {
			p.poke()
		}
	}
}

// Stop ends all share-partitions and the requests that wait for them.
func (s *Service) Stop() {
	s.mu.Lock()
	s.stopped = true
	all := s.allLocked()
	s.mu.Unlock()
	for _, p := range all {
		p.end(node.ErrClosed)
	}
}

// Metrics describes the share-partitions that a broker leads.
type Metrics struct {
	Sessions, Partitions int64
	// DeadPending is how many records wait for their dead letters.
	DeadPending int64
	// These count records.
	Acquired, Accepted, Released, Postponed, Rejected, Renewed, Expired, Exhausted, Lost, Redriven int64
	// DeadLetterFailures counts attempts, and DeadLetterLoops the letters left out because they would have closed a cycle.
	DeadLetters, DeadLetterFailures, DeadLetterLoops int64
	// Stores counts requests to coordinators.
	Stores, StoreFailures, StoredBytes int64
	// OmittedCopies counts the dead letters that lack the copy that their group asks for.
	OmittedCopies int64
}

// Metrics returns the current figures.
func (s *Service) Metrics() Metrics {
	s.mu.Lock()
	all, counts, sessions := s.allLocked(), s.retired, s.sessions
	s.mu.Unlock()
	var pending int64
	for _, p := range all {
		if p.mu.Lock(); p.state != nil {
			counts.Add(p.state.Counts)
			pending += p.state.Status(0, 0).DeadPending
		}
		p.mu.Unlock()
	}
	return Metrics{
		Sessions: sessions, Partitions: int64(len(all)), DeadPending: pending,
		Acquired: counts.Acquired, Accepted: counts.Accepted, Released: counts.Released, Rejected: counts.Rejected, Renewed: counts.Renewed,
		Postponed: counts.Postponed, Expired: counts.Expired, Exhausted: counts.Exhausted, Lost: counts.Lost, Redriven: counts.Redriven,
		DeadLetters: s.deadLetters.Load(), DeadLetterFailures: s.deadLetterFailures.Load(), DeadLetterLoops: s.deadLetterLoops.Load(),
		Stores: s.stores.Load(), StoreFailures: s.storeFailures.Load(), StoredBytes: s.storedBytes.Load(),
		OmittedCopies: s.omittedCopies.Load(),
	}
}

// retryPause waits between attempts, twice as long each time.
type retryPause time.Duration

// wait returns false if ctx has ended.
func (p *retryPause) wait(ctx context.Context) bool {
	*p = retryPause(min(max(2*time.Duration(*p), 10*time.Millisecond), time.Second))
	return node.Receive(ctx, time.After(time.Duration(*p)))
}
