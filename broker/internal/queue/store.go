package queue

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/broker/internal/node"
	"ringlog/cluster/rpc"
	"ringlog/group"
	"ringlog/group/coord"
	"ringlog/group/share"
	"ringlog/meta"
)

// shareStoreBytesMax is the size at which a store request is complete.
const shareStoreBytesMax = 256 << 10

// relaxedStoreDelay is how long a store waits for further changes while no request waits for it.
const relaxedStoreDelay = 5 * time.Millisecond

// Timestamps with a meaning in Host.OffsetAt.
const timestampLatest, timestampEarliest = -1, -2

// callCoordinator calls the coordinator of a group.
func callCoordinator[Q, R any](ctx context.Context, s *Service, groupID string, method rpc.Stub[Q, R], request Q) (response R, err error) {
	p, err := s.CoordinatorPartition(meta.OffsetsTopic, groupID)
	if err == nil {
		response, err = method.Call(ctx, p.Leader, request)
	}
	if err != nil {
		err = fmt.Errorf("%w: %v", coord.ErrUnavailable, err)
	}
	return response, err
}

// Requests between brokers carry group ids as bytes, because JSON would alter invalid UTF-8.
type shareLoadRequest struct {
	Group, Topic           []byte
	Partition, LeaderEpoch int32
	ImageIndex             uint64
}

type shareLoadResponse struct {
	Token    uint64
	Snapshot []byte
	Marks    []byte              `json:",omitempty"`
	Dead     []share.DeadPage    `json:",omitempty"`
	Waiting  []share.WaitingPage `json:",omitempty"`
	Defaults meta.QueueDefaults  `json:",omitempty"`
	Written  *share.Written      `json:"-"`
	Added    bool
	// MaybeLost says that the group may have had a position. Added is then set too.
	MaybeLost bool `json:",omitempty"`
	// NoGroup and Deposed are the final refusals.
	NoGroup, Deposed bool
}

// serveShareLoad draws the token here: a delayed copy of the request must not restore the token of an earlier load.
func (s *Service) serveShareLoad(ctx context.Context, r shareLoadRequest) (shareLoadResponse, error) {
	if err := s.AwaitIndex(ctx, r.ImageIndex); err != nil {
		return shareLoadResponse{}, err
	}
	var random [8]byte
	rand.Read(random[:])
	request := &group.LoadShare{GroupID: string(r.Group), Partition: r.Partition, LeaderEpoch: r.LeaderEpoch, Token: binary.BigEndian.Uint64(random[:]) | 1}
	copy(request.Topic[:], r.Topic)
	loaded, err := s.host.LoadShare(ctx, request)
	switch {
	case err != nil:
		return shareLoadResponse{}, err
	case errors.Is(loaded.Err, group.ErrGroupNotFound):
		return shareLoadResponse{NoGroup: true}, nil
	case errors.Is(loaded.Err, group.ErrShareOwner):
		return shareLoadResponse{Deposed: true}, nil
	case loaded.Err == nil && len(loaded.Snapshot) == 0 && !loaded.Added && s.starts.mayBeLost(request.GroupID, request.Topic, r.Partition):
		return shareLoadResponse{Token: request.Token, Defaults: loaded.Defaults, Added: true, MaybeLost: true}, nil
	}
	return shareLoadResponse{Token: request.Token, Snapshot: loaded.Snapshot, Marks: loaded.Marks, Dead: loaded.Dead, Waiting: loaded.Waiting,
		Defaults: loaded.Defaults, Written: loaded.Written, Added: loaded.Added}, loaded.Err
}

var errShareDeposed = fmt.Errorf("%w: a later leader has loaded the state of the share group", node.ErrNotLeader)

// load takes over the stored state. After a minute of failures it leaves further attempts to the next fetch.
func (p *sharePartition) load() {
	var pause retryPause
	for began := time.Now(); time.Since(began) < shareIdleChecks*shareCheckInterval; {
		state, loaded, err := p.restore()
		if err == nil {
			p.mu.Lock()
			p.state, p.token, p.defaults = state, loaded.Token, loaded.Defaults
			p.mu.Unlock()
			if p.lock() {
				p.advanced()
			}
			p.unlock()
			return
		}
		unreadable := errors.Is(err, share.ErrSnapshot)
		if unreadable || time.Since(began) > rpc.ShareLoad.Timeout && p.ctx.Err() == nil {
			p.service.LimitedLogger.Warn("cannot load the state of a share group", "group", p.group.id, "topic_id", p.id.Topic, "partition", p.id.Partition, "error", err)
		}
		if unreadable || errors.Is(err, group.ErrGroupNotFound) || errors.Is(err, errShareDeposed) {
			p.end(err)
		}
		if !pause.wait(p.ctx) {
			return
		}
	}
	p.end(errShareReload)
}

func (p *sharePartition) restore() (state *share.Partition, loaded shareLoadResponse, err error) {
	s, groupID := p.service, p.group.id
	topic, log, err := s.ledPartition(p.id, p.leaderEpoch)
	if err == nil {
		err = s.host.ConfirmLeader(p.ctx, topic.Topic, p.id.Partition)
	}
	if err != nil {
		return nil, loaded, err
	}
	loaded = shareLoadResponse{NoGroup: true}
	if _, exists := s.Image().Topic(meta.OffsetsTopic); exists {
		request := shareLoadRequest{[]byte(groupID), p.id.Topic[:], p.id.Partition, p.leaderEpoch, s.Image().Index}
		loaded, err = callCoordinator(p.ctx, s, groupID, s.calls.shareLoad, request)
	}
	history := shareLog{s, topic, p.id.Partition, p.leaderEpoch, log}
	switch {
	case err != nil:
		return nil, loaded, err
	case loaded.NoGroup:
		return nil, loaded, fmt.Errorf("%w: %q is not a share group that is subscribed to %s", group.ErrGroupNotFound, groupID, topic.Name)
	case loaded.Deposed:
		return nil, loaded, errShareDeposed
	case len(loaded.Snapshot) == 0:
		state, err = p.initialState(history, loaded)
		return state, loaded, err
	}
	if state, err = restoreState(group.ShareState{Snapshot: loaded.Snapshot, Marks: loaded.Marks, Dead: loaded.Dead, Waiting: loaded.Waiting}); err != nil {
		return nil, loaded, fmt.Errorf("%w; upgrade this broker, or reset the offsets of group %q", err, groupID)
	}
	if state.WaitingRepaired() {
		s.Logger.Warn("a share group has lost some of its waiting jobs, so every job in their range of offsets runs again", "group", groupID,
			"topic", topic.Name, "partition", p.id.Partition)
	}
	state.Unused = unusedOffsets(topic, p.id.Partition)
	return state, loaded, history.rejoin(p.ctx, state, loaded.Written) // a restore, an unclean election or a relaxed topic may have lost records
}

func restoreState(stored group.ShareState) (*share.Partition, error) {
	state, err := share.Restore(stored.Snapshot)
	if err != nil {
		return nil, err
	}
	state.RestoreMarks(stored.Marks)
	err = state.RestoreDead(stored.Dead)
	state.RestoreWaiting(stored.Waiting)
	return state, err
}

// initialState applies share.auto.offset.reset. The result is stored before the first delivery.
func (p *sharePartition) initialState(log shareLog, loaded shareLoadResponse) (*share.Partition, error) {
	s, topic, config := p.service, log.topic, p.group.config(loaded.Defaults)
	list := func(timestamp int64) (int64, error) {
		return s.host.OffsetAt(p.ctx, topic, p.id.Partition, p.leaderEpoch, timestamp, config.ReadCommitted)
	}
	found, err := list(timestampLatest)
	earlier := int64(-1)
	switch {
	case err != nil:
	case loaded.Added && !loaded.MaybeLost:
		earlier = 0
	case config.Earliest || loaded.MaybeLost:
		if !config.Earliest {
			s.Logger.Warn("a share group starts at the log start because its position may have been lost", "group", p.group.id, "topic", topic.Name,
				"partition", p.id.Partition, "remedy", "to start elsewhere, stop its workers and run ringlog queue reset; "+
					"once all earlier queues are back, set ringlog.queue.losses.checked.at.ms to the current time")
		}
		earlier, err = list(timestampEarliest)
	case config.ResetMillis >= 0:
		nowMillis, agreed := s.Clock()
		if !agreed { // a clock that is ahead would skip records for good
			nowMillis = 0
		}
		earlier, err = list(max(nowMillis-config.ResetMillis, 0))
	}
	if err != nil {
		return nil, err
	}
	if earlier >= 0 {
		found = earlier
	}
	epoch, err := log.epochBefore(p.ctx, found) // that of the latest offset may have no committed record
	state := share.New(found, epoch)
	state.Unused = unusedOffsets(topic, p.id.Partition)
	state.Touch()
	return state, err
}

// storeQueue has a group's share-partitions with changes to store. One request is in flight at a time, and the changes
// that arrive meanwhile share the next one.
type storeQueue struct {
	sync.Mutex
	dirty   []*sharePartition
	running bool
	// plugs counts the requests that are still adding partitions.
	plugs int
	// relaxed says that acknowledgements have arrived whose sender does not wait for the store. hurry ends the delay.
	relaxed atomic.Bool
	hurry   chan struct{}
}

func (g *shareGroup) enqueue(p *sharePartition) {
	g.stores.Lock()
	defer g.stores.Unlock()
	if g.stores.dirty = append(g.stores.dirty, p); g.stores.plugs == 0 {
		g.startStores()
	}
}

// plug defers the group's next store until unplug, so that the partitions of one request need one commit.
func (s *Session) plug() {
	s.group.stores.Lock()
	defer s.group.stores.Unlock()
	s.group.stores.plugs++
}

// unplug ends a plug.
func (s *Session) unplug() {
	s.group.stores.Lock()
	defer s.group.stores.Unlock()
	s.group.stores.plugs--
	s.group.startStores()
}

// startStores REQUIRES: stores is locked.
func (g *shareGroup) startStores() {
	if !g.stores.running && len(g.stores.dirty) > 0 {
		g.stores.running = true
		go g.runStores()
	}
}

// runStores repeats a failed store for as long as its partitions are led here, so locks outlast a coordinator failover.
func (g *shareGroup) runStores() {
	var pause retryPause
	var batch []*sharePartition
	for {
		if g.stores.relaxed.Swap(false) {
			select {
			case <-time.After(relaxedStoreDelay):
			case <-g.stores.hurry:
			}
		}
		g.stores.Lock()
		batch, g.stores.dirty = append(batch, g.stores.dirty...), g.stores.dirty[:0]
		if len(batch) == 0 {
			g.stores.running = false
			g.stores.Unlock()
			return
		}
		g.stores.Unlock()
		var err error
		if batch, err = g.store(batch); err == nil {
			pause = 0
			continue
		}
		s := g.shares
		g.shares.storeFailures.Add(1)
		if pause.wait(s.Closing) && pause >= retryPause(time.Second) {
			s.LimitedLogger.Warn("cannot store the state of a share group", "group", g.id, "error", err)
		}
	}
}

type shareStoreRequest struct {
	Group  []byte
	States []group.ShareState
}

func (s *Service) serveShareStore(ctx context.Context, r shareStoreRequest) (*group.ShareStored, error) {
	groupID := string(r.Group)
	stored, err := s.host.StoreShare(ctx, &group.StoreShare{GroupID: groupID, States: r.States})
	if err == nil && slices.ContainsFunc(r.States, func(entry group.ShareState) bool { return s.starts.lacks(groupID, entry) }) {
		s.RecordStart(groupID)
	}
	return stored, err
}

// store sends one request and returns the partitions that did not fit into it.
func (g *shareGroup) store(batch []*sharePartition) (rest []*sharePartition, err error) {
	const stateBytes = 64
	s, request, bytes := g.shares, shareStoreRequest{Group: []byte(g.id)}, 0
	var sent []*sharePartition
	for ; len(batch) > 0 && bytes < shareStoreBytesMax; batch = batch[1:] {
		p := batch[0]
		if p.mu.Lock(); p.ctx.Err() == nil {
			entry := group.ShareState{Topic: p.id.Topic, Partition: p.id.Partition, Token: p.token, Dead: p.state.DeadChanges(), Waiting: p.state.WaitingChanges(), Marks: p.state.Marks()}
			entry.Snapshot, entry.Sequence = p.state.Snapshot()
			request.States, sent, bytes = append(request.States, entry), append(sent, p), bytes+stateBytes+len(g.id)+len(entry.Snapshot)+len(entry.Marks)
			for _, page := range slices.Concat(entry.Dead, entry.Waiting) {
				bytes += stateBytes + len(g.id) + len(page.Data)
			}
		}
		p.mu.Unlock()
	}
	if len(sent) == 0 {
		return batch, nil
	}
	g.shares.stores.Add(1)
	g.shares.storedBytes.Add(int64(bytes))
	stored, err := callCoordinator(s.Closing, s, g.id, s.calls.shareStore, request)
	if err == nil && (stored == nil || len(stored.Fenced) != len(sent)) {
		err = errors.New("broker: malformed response from the coordinator")
	}
	for i, p := range sent {
		switch {
		case !p.lock() || err != nil:
		case stored.Fenced[i]:
			p.endLocked(errShareReload)
		default:
			p.state.Commit(request.States[i].Sequence)
			p.limitDeadJobs(stored.DeadBytesMax[i])
			p.limitWaitingJobs(stored.WaitingFull)
			p.quietChecks = 0
			p.advanced()
		}
		p.queued = false
		p.unlock()
	}
	return batch, err
}

// limitWaitingJobs applies the coordinator's limit, and reports any limit. REQUIRES: lock has returned true.
func (p *sharePartition) limitWaitingJobs(full bool) {
	p.state.RefuseWaiting(full)
	if p.state.WaitingFull() {
		p.service.LimitedLogger.Warn("a share group has too many waiting jobs, so further ones use record locks and can hold up new jobs",
			"group", p.group.id, "topic_id", p.id.Topic, "partition", p.id.Partition, "remedy", "fix what the jobs wait for, add partitions, or raise ringlog.groups.bytes")
	}
}
