package broker

// A log is lost if its files are missing or too corrupt to open, and no leader can refill it. Its partition stays offline
// until an operator runs ringlog cluster accept-loss. The broker that receives the command has all brokers list and
// inspect their lost logs (lost_logs_accept.go). An inspection finds the intact batches and yields a token for them. A
// second request with that token replaces the log (lost_logs_replace.go). Both run in the background, and the command polls.

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/engine"
	"ringlog/group"
	"ringlog/internal/base/features"
	"ringlog/internal/cluster/rpc"
	"ringlog/internal/lostlogs"
	"ringlog/internal/salvage"
	"ringlog/meta"
)

const (
	// lostLogsParallel is how many lost logs are read or copied at once.
	lostLogsParallel = 8
	// lostLogsWait is how long a request waits for that work before it reports it as pending.
	lostLogsWait = time.Second
)

// lostLogs inspects and replaces this broker's logs that are missing or corrupt, on an operator's request.
type lostLogs struct {
	localNode
	newReplica   NewReplica
	keepLeftOver func(meta.LogID) // may be nil
	listLost     func() []features.LostLog
	// settle is reconciler.settle.
	settle func()
	// commits returns the positions of consumer groups and queues.
	commits func(context.Context) map[PartitionName]partitionCommits

	list    rpc.Stub[[]string, []PartitionName]
	inspect rpc.Stub[inspectRequest, []lostlogs.Replica]
	replace rpc.Stub[[]replaceRequest, []replaceOutcome]
	slots   chan struct{}
	// frozen has the ids of the logs that must not open, because their replacement has begun.
	frozen sync.Map

	mu   sync.Mutex
	logs map[meta.LogID]*lostLog
}

// lostLog is the work on one log. remains and hasFiles are set when inspection has ended.
type lostLog struct {
	inspection, replacement *lostLogTask
	remains                 *salvage.Remains
	hasFiles                bool
	// givenUp says that remains are those of the replica's previous log, and that its current one is empty.
	givenUp bool
}

// lostLogTask runs in the background. err is set when done is closed.
type lostLogTask struct {
	done  chan struct{}
	bytes atomic.Int64
	err   error
}

func (t *lostLogTask) running() bool {
	if t == nil {
		return false
	}
	select {
	case <-t.done:
		return false
	default:
		return true
	}
}

// await reports whether the task has ended by the time that ctx does.
func (t *lostLogTask) await(ctx context.Context) bool {
	select {
	case <-t.done:
	case <-ctx.Done():
	}
	return !t.running()
}

type inspectRequest struct {
	Partitions []PartitionName
	Fresh      bool
}

func (l *lostLogs) init(b *Broker) {
	l.localNode, l.newReplica, l.keepLeftOver = b.local, b.options.NewReplica, b.options.KeepLeftOver
	l.listLost, l.settle, l.commits = b.LostLogs, b.reconciler.settle, b.commitsAndQueueStarts
	l.slots, l.logs = make(chan struct{}, lostLogsParallel), make(map[meta.LogID]*lostLog)
	l.list = rpc.Handle(b.Peers(), rpc.LostLogs, l.serveList)
	l.inspect = rpc.Handle(b.Peers(), rpc.InspectLostLogs, l.serveInspect)
	l.replace = rpc.Handle(b.Peers(), rpc.ReplaceLostLogs, l.serveReplace)
}

func (l *lostLogs) start(run func(t *lostLogTask) error) *lostLogTask {
	t := &lostLogTask{done: make(chan struct{})}
	l.background.Go(func() {
		defer close(t.done)
		l.slots <- struct{}{}
		defer func() { <-l.slots }()
		if t.err = context.Cause(l.closing); t.err == nil {
			t.err = run(t)
		}
	})
	return t
}

// isLoss reports whether a log failed to open because of its files, and not because of its disk or this release.
func isLoss(err error) bool {
	return (errors.Is(err, engine.ErrCorrupt) || errors.Is(err, engine.ErrUnknownLog) || errors.Is(err, fs.ErrNotExist)) &&
		!errors.Is(err, engine.ErrDiskOffline) && !errors.Is(err, engine.ErrNewerFormat)
}

// LostLogs returns the logs of this broker that are missing or corrupt, and that no leader can fill again. It does no I/O.
func (b *Broker) LostLogs() (lost []features.LostLog) {
	if b.OfflineLogs() == 0 {
		return nil
	}
	for topic := range b.Topics() {
		for i := range topic.logs() {
			p := &topic.Partitions[i]
			if !isLoss(topic.logs()[i].Err) || p.Leader != meta.NoLeader && p.Leader != b.options.NodeID {
				continue
			}
			log := features.LostLog{Topic: topic.Name, Partition: p.ID, Replicas: len(p.Replicas)}
			if open, ok := b.engine.Log(b.node.LogID(p)); ok {
				log.IntactBelow = open.Frontiers().Next
			} else {
				log.Missing = errors.Is(topic.logs()[i].Err, engine.ErrUnknownLog)
			}
			lost = append(lost, log)
		}
	}
	return lost
}

// GivenUpLogs counts the corrupt logs that this broker has replaced by empty ones, and keeps open until a leader has
// filled those. The engine counts them as poisoned. It does no I/O.
func (b *Broker) GivenUpLogs() (count int) {
	for _, p := range b.Image().Partitions() {
		if replica, _ := p.Log(b.options.NodeID); replica.Previous != (meta.LogID{}) {
			if log, open := b.engine.Log(engine.LogID(replica.Previous)); open && isLoss(log.State().Err) {
				count++
			}
		}
	}
	return count
}

func (l *lostLogs) serveList(_ context.Context, topics []string) (names []PartitionName, err error) {
	selected := make(map[string]bool, len(topics))
	for _, topic := range topics {
		selected[topic] = true
	}
	for _, log := range l.listLost() {
		if len(topics) == 0 || selected[log.Topic] {
			names = append(names, PartitionName{log.Topic, log.Partition})
		}
	}
	for topic := range l.Topics() {
		for i := range topic.logs() {
			if p := &topic.Partitions[i]; p.Leader == meta.NoLeader && (len(topics) == 0 || selected[topic.Name]) && l.hasGivenUp(topic, p) {
				names = append(names, PartitionName{topic.Name, p.ID})
			}
		}
	}
	return names, nil
}

// hasGivenUp reports whether this broker has replaced its log by one that no leader has begun to fill, and still has the
// former. A replica with a corrupt log does that as long as another one is eligible, which may turn out to have less.
func (l *lostLogs) hasGivenUp(topic *Topic, p *meta.Partition) bool {
	found, _ := l.findGivenUp(topic, p)
	return found
}

// findGivenUp is hasGivenUp, and also reports whether the former log may be on a disk that cannot be read.
func (l *lostLogs) findGivenUp(topic *Topic, p *meta.Partition) (found, unreadable bool) {
	at := topic.logs()[p.ID]
	replica, _ := p.Log(l.nodeID)
	if replica.Previous == (meta.LogID{}) || replica.PreviousSince != 0 { // a log under review may be of another history
		return false, false
	}
	eligible := slices.Contains(p.ISR, l.nodeID) || slices.Contains(p.ELR, l.nodeID)
	if eligible || at.Err != nil || at.Log == nil || at.Log.Frontiers().Next != 0 {
		return false, false
	}
	directory, err := l.directoryOfLost(engine.LogID(replica.Previous))
	if err == nil && directory != "" {
		return true, false
	}
	return false, err != nil || slices.ContainsFunc(l.node.Disks(), func(d engine.DiskStatus) bool { return d.Err != nil })
}

func (l *lostLogs) serveInspect(ctx context.Context, r inspectRequest) ([]lostlogs.Replica, error) {
	replicas := make([]lostlogs.Replica, len(r.Partitions))
	inspected := make([]*lostLog, len(r.Partitions))
	l.forgetEnded()
	for i, name := range r.Partitions {
		replicas[i] = lostlogs.Replica{Topic: name.Topic, Partition: name.Partition, Broker: l.nodeID}
		if topic, err := l.Topic([]byte(name.Topic)); err == nil {
			inspected[i] = l.describe(&replicas[i], topic, r.Fresh)
		}
	}
	wait, cancel := context.WithTimeout(ctx, lostLogsWait)
	defer cancel()
	commits := l.commits(ctx)
	for i, log := range inspected {
		replica, commit := &replicas[i], commits[r.Partitions[i]]
		switch replica.Groups, replica.CommittedMax = commit.groups, commit.offsetMax; {
		case log == nil:
		case !log.inspection.await(wait):
			replica.Pending, replica.BytesDone = true, log.inspection.bytes.Load()
		case log.inspection.err != nil && log.givenUp: // --partial can do without it
			replica.State = lostlogs.StateOffline
		case log.inspection.err != nil:
			replica.Error = log.inspection.err.Error()
		default:
			replica.Remains, replica.Token = log.describeRemains(), log.token(replica.Log)
		}
	}
	return replicas, nil
}

// commitsAndQueueStarts is commitsByPartition with the queues of this broker's loaded coordinators, each with its oldest unfinished offset.
func (b *Broker) commitsAndQueueStarts(ctx context.Context) map[PartitionName]partitionCommits {
	commits := b.commitsByPartition(ctx)
	ctx, cancel := context.WithTimeout(ctx, lostLogsWait)
	defer cancel()
	pages, _ := AskAllGroups[*group.Listed](ctx, b, func() any { return &group.List{Types: []string{group.TypeShare}} })
	for _, page := range pages {
		for _, queue := range page.Groups {
			stored, _ := b.shareStates(ctx, queue.GroupID) // it may have been deleted since
			for _, s := range stored.States {
				if topic, exists := b.Image().TopicByID(s.Topic); exists {
					name := PartitionName{topic.Name, s.Partition}
					commits[name] = partitionCommits{append(commits[name].groups, queue.GroupID), max(commits[name].offsetMax, describeStored(s, nil).Start)}
				}
			}
		}
	}
	return commits
}

// describe fills in the state of the local replica, and returns the work on its log if that is lost.
func (l *lostLogs) describe(replica *lostlogs.Replica, topic *Topic, fresh bool) *lostLog {
	p, exists := topic.Partition(replica.Partition)
	if !exists || !l.node.Hosts(p) {
		return nil
	}
	id, at := meta.LogID(l.node.LogID(p)), topic.logs()[p.ID]
	givenUp, unreadable := l.findGivenUp(topic, p)
	switch replica.Log, replica.State = id.String(), lostlogs.StateOffline; {
	case unreadable:
		return nil
	case givenUp:
		at.Err = errGivenUp
	case at.Err == nil && at.Log != nil && at.Log.State().Err == nil:
		f := at.Log.Frontiers()
		replica.State, replica.Remains = lostlogs.StateUsable, lostlogs.Remains{Start: f.Start, End: f.Next, KnownEnd: f.Next, GapOffsets: at.Log.State().Unreadable}
		return nil
	case !isLoss(at.Err):
		return nil
	}
	replica.State, replica.Cause = lostlogs.StateLost, at.Err.Error()
	l.mu.Lock()
	defer l.mu.Unlock()
	log := l.logs[id]
	if log == nil || fresh && !log.inspection.running() && !log.replacement.running() {
		log = &lostLog{givenUp: givenUp}
		log.inspection = l.start(func(t *lostLogTask) error { return l.read(t, log, topic.Topic, p) })
		l.logs[id] = log
	}
	return log
}

// forgetEnded drops the work on logs that no partition has any more.
func (l *lostLogs) forgetEnded() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.logs) == 0 {
		return
	}
	listed := l.Image().ListedLogs()
	for id := range l.logs {
		if !listed[id] {
			delete(l.logs, id)
		}
	}
}

// read finds the intact batches. Those that a user has deleted or that tiered storage has are not needed.
func (l *lostLogs) read(t *lostLogTask, log *lostLog, topic *meta.Topic, p *meta.Partition) error {
	image := l.Image()
	replica, _ := p.Log(l.nodeID)
	if log.givenUp {
		replica.ID = replica.Previous
	}
	directory, err := l.directoryOfLost(engine.LogID(replica.ID))
	if err != nil {
		return err
	}
	if log.hasFiles, err = salvage.HasDirectory(directory); err != nil {
		return err
	}
	source, err := salvage.NewSource(directory, nil)
	if err != nil {
		return err
	}
	from := max(image.RemoteEnd(topic, p.ID), image.RemoteLog(topic.ID, p.ID).Start)
	if p.Deleted.Epoch >= p.UncleanEpoch { // an unclean election may have used those offsets again
		from = max(from, p.Deleted.Offset)
	}
	log.remains, err = source.Inspect(l.closing, from, topic.ReadOnly(), func(bytes int) { t.bytes.Add(int64(bytes)) })
	return err
}

// directoryOfLost returns the path that a log has or had, or "" if no disk knows it.
func (l *lostLogs) directoryOfLost(id engine.LogID) (string, error) {
	if l.realEngine == nil {
		return "", fmt.Errorf("%w: this storage engine cannot replace logs", meta.ErrInvalidRequest)
	}
	for _, disk := range l.node.Disks() { // a directory that was put back after startup is known to no disk
		path := l.logDirectory(disk.Index, id.String())
		if disk.Err != nil || path == "" {
			continue
		}
		if found, err := salvage.HasDirectory(path); found || err != nil {
			return path, err
		}
	}
	if disk, known := l.realEngine.DiskOf(id); known {
		return l.logDirectory(disk, id.String()), l.node.Disks()[disk].Err
	}
	return "", nil
}

func (log *lostLog) token(id string) string { return id + ":" + log.remains.ID }

func (log *lostLog) describeRemains() lostlogs.Remains {
	r := log.remains
	described := lostlogs.Remains{Start: r.Start, End: r.End, Transactions: r.Undecided, KnownEnd: r.KnownEnd, HasFiles: log.hasFiles && !log.givenUp}
	for _, gap := range r.Gaps {
		if described.GapOffsets += gap.To - gap.From; len(described.Gaps) < lostlogs.RangesMax {
			described.Gaps = append(described.Gaps, lostlogs.Range(gap))
		}
	}
	return described
}
