package repairer

// A log is lost if its files are missing or too corrupt to open, and no leader can refill it. Its partition stays offline
// until an operator runs ringlog cluster accept-loss. The broker that receives the command has all brokers list and
// inspect their lost logs (Accept). An inspection finds the intact batches and yields a token for them. A
// second request with that token replaces the log (lost_logs_replace.go). Both run in the background, and the command polls.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/broker/internal/node"
	"ringlog/cluster/rpc"
	"ringlog/engine"
	"ringlog/internal/adminwire"
	"ringlog/meta"
	"ringlog/replication/lostlogs"
	"ringlog/replication/salvage"
)

const (
	// lostLogsParallel is how many lost logs are read or copied at once.
	lostLogsParallel = 8
	// LostLogsWait is how long a request waits for that work before it reports it as pending.
	LostLogsWait = time.Second
)

// LostLogs inspects and replaces this broker's logs that are missing or corrupt, on an operator's request.
type LostLogs struct {
	localNode

	list    rpc.Stub[[]string, []partitionName]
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

func (t *lostLogTask) running() bool { return t != nil && !node.IsClosed(t.done) }

// await reports whether the task has ended by the time that ctx does.
func (t *lostLogTask) await(ctx context.Context) bool {
	return node.Receive(ctx, t.done) || !t.running()
}

type inspectRequest struct {
	Partitions []partitionName
	Fresh      bool
}

func (l *LostLogs) init(n localNode) {
	l.localNode = n
	l.slots, l.logs = make(chan struct{}, lostLogsParallel), make(map[meta.LogID]*lostLog)
	l.list = rpc.Handle(&n.Peers, rpc.LostLogs, l.serveList)
	l.inspect = rpc.Handle(&n.Peers, rpc.InspectLostLogs, l.serveInspect)
	l.replace = rpc.Handle(&n.Peers, rpc.ReplaceLostLogs, l.serveReplace)
}

// Frozen reports whether a log must not open, because its replacement has begun.
func (l *LostLogs) Frozen(id engine.LogID) bool {
	_, frozen := l.frozen.Load(meta.LogID(id))
	return frozen
}

func (l *LostLogs) start(run func(t *lostLogTask) error) *lostLogTask {
	t := &lostLogTask{done: make(chan struct{})}
	l.Background.Go(func() {
		defer close(t.done)
		l.slots <- struct{}{}
		defer func() { <-l.slots }()
		if t.err = context.Cause(l.Closing); t.err == nil {
			t.err = run(t)
		}
	})
	return t
}

// IsLoss reports whether a log failed to open because of its files, and not because of its disk or this release.
func IsLoss(err error) bool {
	return (errors.Is(err, engine.ErrCorrupt) || errors.Is(err, engine.ErrUnknownLog) || errors.Is(err, fs.ErrNotExist)) &&
		!errors.Is(err, engine.ErrDiskOffline) && !errors.Is(err, engine.ErrNewerFormat)
}

// List returns the logs of this broker that are missing or corrupt, and that no leader can fill again. It does no I/O.
func (l *LostLogs) List() (lost []adminwire.LostLog) {
	if l.host.OfflineLogs() == 0 {
		return nil
	}
	for topic, p := range l.Partitions() {
		if !IsLoss(topic.Logs()[p.ID].Err) || p.Leader != meta.NoLeader && p.Leader != l.NodeID {
			continue
		}
		log := adminwire.LostLog{Topic: topic.Name, Partition: p.ID, Replicas: len(p.Replicas)}
		if open, ok := l.Engine.Log(l.LogID(p)); ok {
			log.IntactBelow = open.Frontiers().Next
		} else {
			log.Missing = errors.Is(topic.Logs()[p.ID].Err, engine.ErrUnknownLog)
		}
		lost = append(lost, log)
	}
	return lost
}

func (l *LostLogs) serveList(_ context.Context, topics []string) (names []partitionName, err error) {
	selected := make(map[string]bool, len(topics))
	for _, topic := range topics {
		selected[topic] = true
	}
	for _, log := range l.List() {
		if len(topics) == 0 || selected[log.Topic] {
			names = append(names, partitionName{log.Topic, log.Partition})
		}
	}
	for topic, p := range l.Partitions() {
		if p.Leader == meta.NoLeader && (len(topics) == 0 || selected[topic.Name]) && l.hasGivenUp(topic, p) {
			names = append(names, partitionName{topic.Name, p.ID})
		}
	}
	return names, nil
}

// hasGivenUp reports whether this broker has replaced its log by one that no leader has begun to fill, and still has the
// former. A replica with a corrupt log does that as long as another one is eligible, which may turn out to have less.
func (l *LostLogs) hasGivenUp(topic *node.Topic, p *meta.Partition) bool {
	found, _ := l.findGivenUp(topic, p)
	return found
}

// findGivenUp is hasGivenUp, and also reports whether the former log may be on a disk that cannot be read.
func (l *LostLogs) findGivenUp(topic *node.Topic, p *meta.Partition) (found, unreadable bool) {
	at := topic.Logs()[p.ID]
	replica, _ := p.Log(l.NodeID)
	if replica.Previous == (meta.LogID{}) || replica.PreviousSince != 0 { // a log under review may be of another history
		return false, false
	}
	eligible := slices.Contains(p.ISR, l.NodeID) || slices.Contains(p.ELR, l.NodeID)
	if eligible || at.Err != nil || at.Log == nil || at.Log.Frontiers().Next != 0 {
		return false, false
	}
	directory, err := l.directoryOfLost(engine.LogID(replica.Previous))
	if err == nil && directory != "" {
		return true, false
	}
	return false, err != nil || slices.ContainsFunc(l.Disks(), func(d engine.DiskStatus) bool { return d.Err != nil })
}

func (l *LostLogs) serveInspect(ctx context.Context, r inspectRequest) ([]lostlogs.Replica, error) {
	replicas := make([]lostlogs.Replica, len(r.Partitions))
	inspected := make([]*lostLog, len(r.Partitions))
	l.forgetEnded()
	for i, name := range r.Partitions {
		replicas[i] = lostlogs.Replica{Topic: name.Topic, Partition: name.Partition, Broker: l.NodeID}
		if topic, err := l.Topic([]byte(name.Topic)); err == nil {
			inspected[i] = l.describe(&replicas[i], topic, r.Fresh)
		}
	}
	wait, cancel := context.WithTimeout(ctx, LostLogsWait)
	defer cancel()
	commits := l.host.Commits(ctx)
	for i, log := range inspected {
		replica := &replicas[i]
		switch replica.Groups, replica.CommittedMax = commits(replica.Topic, replica.Partition); {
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

// describe fills in the state of the local replica, and returns the work on its log if that is lost.
func (l *LostLogs) describe(replica *lostlogs.Replica, topic *node.Topic, fresh bool) *lostLog {
	p, exists := topic.Partition(replica.Partition)
	if !exists || !l.Hosts(p) {
		return nil
	}
	id, at := meta.LogID(l.LogID(p)), topic.Logs()[p.ID]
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
	case !IsLoss(at.Err):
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
func (l *LostLogs) forgetEnded() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.logs) == 0 {
		return
	}
	listed := l.Image().ListedLogs()
	maps.DeleteFunc(l.logs, func(id meta.LogID, _ *lostLog) bool { return !listed[id] })
}

// read finds the intact batches. Those that a user has deleted or that tiered storage has are not needed.
func (l *LostLogs) read(t *lostLogTask, log *lostLog, topic *meta.Topic, p *meta.Partition) error {
	image := l.Image()
	replica, _ := p.Log(l.NodeID)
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
	log.remains, err = source.Inspect(l.Closing, from, topic.ReadOnly(), func(bytes int) { t.bytes.Add(int64(bytes)) })
	return err
}

// directoryOfLost returns the path that a log has or had, or "" if no disk knows it.
func (l *LostLogs) directoryOfLost(id engine.LogID) (string, error) {
	if l.RealEngine == nil {
		return "", fmt.Errorf("%w: this storage engine cannot replace logs", meta.ErrInvalidRequest)
	}
	for _, disk := range l.Disks() { // a directory that was put back after startup is known to no disk
		path := l.logDirectory(disk.Index, id.String())
		if disk.Err != nil || path == "" {
			continue
		}
		if found, err := salvage.HasDirectory(path); found || err != nil {
			return path, err
		}
	}
	if disk, known := l.RealEngine.DiskOf(id); known {
		return l.logDirectory(disk, id.String()), l.Disks()[disk].Err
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

// Accept lists the partitions whose last log is missing or corrupt, on any broker, and replaces the logs that the
// request accepts.
func (l *LostLogs) Accept(ctx context.Context, r lostlogs.Request) (response lostlogs.Response, err error) {
	if r.NextOffset < 0 || r.NextOffset > lostlogs.NextOffsetMax {
		return response, fmt.Errorf("%w: the next offset must be from 0 to %d", meta.ErrInvalidRequest, int64(lostlogs.NextOffsetMax))
	}
	if err := l.host.CatchUp(ctx); err != nil {
		return response, err
	}
	image := l.Image()
	for _, name := range r.Topics {
		if _, exists := image.Topic(name); !exists {
			return response, fmt.Errorf("%w: %s", meta.ErrUnknownTopic, name)
		}
	}
	response = l.plan(ctx, image, r)
	if len(r.Accept) > 0 {
		l.carryOut(ctx, image, r.Accept, response.Partitions)
		if err := l.host.CatchUp(ctx); err != nil {
			return response, err
		}
		l.noteReplaced(r.Accept, &response)
	}
	return response, ctx.Err()
}

func (l *LostLogs) plan(ctx context.Context, image *meta.Image, r lostlogs.Request) lostlogs.Response {
	var brokers []int32
	for _, broker := range image.Brokers() {
		brokers = append(brokers, broker.ID)
	}
	listed, missing := l.list.CallEach(ctx, brokers, r.Topics)
	names := slices.Concat(slices.Collect(maps.Values(listed))...)
	slices.SortFunc(names, func(a, b partitionName) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	response := lostlogs.Response{Partitions: []lostlogs.Partition{}, Missing: slices.Sorted(maps.Keys(missing))}
	if names = slices.Compact(names); len(names) == 0 {
		return response
	}
	inspected, _ := l.inspect.CallEach(ctx, slices.Sorted(maps.Keys(listed)), inspectRequest{names, r.Fresh})
	for i, name := range names {
		var replicas []lostlogs.Replica
		for _, broker := range brokers {
			if len(inspected[broker]) == len(names) {
				replicas = append(replicas, inspected[broker][i])
			} else if !slices.Contains(response.Missing, broker) {
				response.Missing = append(response.Missing, broker)
			}
		}
		if topic, p, err := node.FindPartition(image, name.Topic, name.Partition); err == nil {
			if plan, needed := lostlogs.Plan(topic, p, replicas, r); needed {
				response.Partitions = append(response.Partitions, plan)
			}
		}
	}
	return response
}

// carryOut has the brokers replace the accepted logs, and notes their progress in the plans.
func (l *LostLogs) carryOut(ctx context.Context, image *meta.Image, tokens []string, plans []lostlogs.Partition) {
	accepted := make(map[string]bool, len(tokens))
	for _, token := range tokens {
		accepted[token] = true
	}
	requests, asked := make(map[int32][]replaceRequest), make(map[int32][]*lostlogs.Partition)
	for i := range plans {
		if plan := &plans[i]; plan.Token != "" && accepted[plan.Token] {
			topic, p, _ := node.FindPartition(image, plan.Topic, plan.Partition) // it was planned on this image
			requests[plan.Broker] = append(requests[plan.Broker], replaceRequest{topic.ID, p.ID, p.LeaderEpoch, plan.Token, plan.NextOffset, plan.KnownEnd})
			asked[plan.Broker] = append(asked[plan.Broker], plan)
		}
	}
	for broker, plans := range asked {
		outcomes, err := l.replace.Call(ctx, broker, requests[broker])
		for i, plan := range plans {
			if err != nil || len(outcomes) != len(plans) {
				plan.Error = fmt.Sprintf("broker %d did not confirm the replacement: %v", broker, err)
			} else {
				plan.Pending, plan.BytesDone, plan.Error = outcomes[i].Pending, outcomes[i].BytesDone, outcomes[i].Error
			}
		}
	}
}

// noteReplaced moves the logs that the metadata has dropped from the plans to Replaced, once their brokers are done.
func (l *LostLogs) noteReplaced(tokens []string, response *lostlogs.Response) {
	listed := make(map[string]bool)
	for id := range l.Image().ListedLogs() {
		listed[id.String()] = true
	}
	response.Partitions = slices.DeleteFunc(response.Partitions, func(p lostlogs.Partition) bool { return !listed[p.Log] && !p.Pending })
	for _, p := range response.Partitions {
		listed[p.Log] = true
	}
	for _, token := range tokens {
		if log, _, _ := strings.Cut(token, ":"); !listed[log] {
			response.Replaced = append(response.Replaced, token)
		}
	}
}
