package repairer

import (
	"context"
	crand "crypto/rand"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"ringlog/broker/internal/node"
	"ringlog/engine"
	"ringlog/internal/base/pacing"
	"ringlog/meta"
	"ringlog/record"
	"ringlog/replication/lostlogs"
	"ringlog/replication/repair"
	"ringlog/replication/salvage"
)

// A replacement is a new log, so that a failure at any step leaves the lost one as it was:
//
//	keep the lost log from opening ─▶ copy its remains, with empty batches for the rest ─▶ fsync ─▶ ReplaceLostLog
//
// The new log is marked as unfinished until the fsync, so that a startup can remove it. From then on it stays, because
// the command may have been committed.

// lostEpochSkipMin and lostEpochSkipMax bound the leader epochs that a replacement skips. Metadata that was restored
// may not know all that consumers and other replicas have seen.
const lostEpochSkipMin, lostEpochSkipMax = 100, 20_000

// ErrReplacing is an ErrUnknownLog, so that the log still counts as lost if its replacement has to be repeated.
var ErrReplacing = fmt.Errorf("%w: its loss was accepted; finish with ringlog cluster accept-loss, or restart the broker", engine.ErrUnknownLog)

var errGivenUp = errors.New("the log has failed, and no leader has filled its replacement")

type replaceRequest struct {
	Topic       meta.TopicID
	Partition   int32
	LeaderEpoch int32
	Token       string
	NextOffset  int64
	KnownEnd    int64
}

type replaceOutcome struct {
	Pending   bool   `json:",omitempty"`
	BytesDone int64  `json:",omitempty"`
	Error     string `json:",omitempty"`
}

// serveReplace starts the replacements that have not started yet, and reports on all.
func (l *LostLogs) serveReplace(ctx context.Context, requests []replaceRequest) ([]replaceOutcome, error) {
	tasks, outcomes := make([]*lostLogTask, len(requests)), make([]replaceOutcome, len(requests))
	for i, r := range requests {
		var err error
		if tasks[i], err = l.startReplacement(r); err != nil {
			outcomes[i].Error = err.Error()
		}
	}
	wait, cancel := context.WithTimeout(ctx, LostLogsWait)
	defer cancel()
	for i, t := range tasks {
		switch {
		case t == nil:
		case !t.await(wait):
			outcomes[i] = replaceOutcome{Pending: true, BytesDone: t.bytes.Load()}
		case t.err != nil:
			outcomes[i].Error = t.err.Error()
		}
	}
	return outcomes, nil
}

// startReplacement returns no task for a log that has been replaced already.
func (l *LostLogs) startReplacement(r replaceRequest) (*lostLogTask, error) {
	topic, err := l.TopicByID(r.Topic)
	if err != nil {
		return nil, err
	}
	p, exists := topic.Partition(r.Partition)
	if !exists || !l.Hosts(p) {
		return nil, meta.ErrStalePartition
	}
	id := meta.LogID(l.LogID(p))
	l.mu.Lock()
	defer l.mu.Unlock()
	switch log := l.logs[id]; {
	case log == nil && topic.Logs()[p.ID].Err == nil:
		return nil, nil
	case log == nil || log.inspection.running() || log.inspection.err != nil || log.token(id.String()) != r.Token:
		return nil, salvage.ErrChanged
	default:
		if log.replacement == nil {
			log.replacement = l.start(func(t *lostLogTask) error { return l.replaceLog(t, log, topic, p, r) })
		}
		return log.replacement, nil
	}
}

func (l *LostLogs) replaceLog(t *lostLogTask, log *lostLog, topic *node.Topic, p *meta.Partition, r replaceRequest) error {
	ctx := l.Closing
	self, _ := l.Image().Broker(l.NodeID)
	command := meta.ReplaceLostLog{Topic: topic.ID, Partition: p.ID, LeaderEpoch: r.LeaderEpoch, Broker: self.ID, BrokerEpoch: self.Epoch,
		Lost: meta.LogID(l.LogID(p)), LastEpoch: r.LeaderEpoch + lostEpochSkipMin + rand.Int32N(lostEpochSkipMax),
		NextOffset: max(r.NextOffset, log.remains.End)}
	if !topic.Internal { // there, a gap batch tells the coordinator of the loss
		command.Unused = max(command.NextOffset-max(r.KnownEnd, log.remains.End), 0)
	}
	_, _ = crand.Read(command.New[:]) // it never fails
	_, undecided := l.frozen.Swap(command.Lost, true)
	l.host.Settle()
	err := l.checkReplacement(log, command)
	if err == nil {
		err = l.build(ctx, t, log.remains, topic, p, command)
	}
	if err == nil {
		err = l.checkReplacement(log, command)
	}
	if err != nil {
		if !undecided { // otherwise an earlier proposal may still be committed
			l.frozen.Delete(command.Lost)
		}
		return errors.Join(err, l.host.RemoveLog(ctx, engine.LogID(command.New)))
	}
	if log.hasFiles && !log.givenUp && l.options.KeepLeftOver != nil {
		l.options.KeepLeftOver(command.Lost)
	}
	if err := l.Commit(ctx, command); err != nil {
		return err
	}
	defer l.frozen.Delete(command.Lost) // it can be adopted
	l.Logger.Error("a lost log was replaced on request: acknowledged records may be lost", "topic", topic.Name, "partition", p.ID, "id", command.Lost,
		"new_id", command.New, "from", log.remains.Start, "end", log.remains.End, "gaps", len(log.remains.Gaps), "next_offset", r.NextOffset)
	if log.givenUp { // the previous log is compared and set aside as after any refill
		l.host.Settle()
		return l.host.RemoveLog(ctx, engine.LogID(command.Lost))
	}
	return l.release(ctx, engine.LogID(command.Lost))
}

// checkReplacement fails if the log has become usable, or if the metadata would reject the command.
func (l *LostLogs) checkReplacement(log *lostLog, command meta.ReplaceLostLog) error {
	image := l.Image()
	topic, err := l.TopicByID(command.Topic)
	if err != nil {
		return err
	}
	status, err := l.Engine.Status(l.Closing, engine.LogID(command.Lost))
	lost := IsLoss(topic.Logs()[command.Partition].Err) && (err != nil || status.Err != nil)
	if log.givenUp {
		lost = l.hasGivenUp(topic, &topic.Partitions[command.Partition])
	}
	if !lost {
		return errors.New("the log is no longer lost")
	}
	_, _, _, err = meta.Apply(image, image.Index+1, command)
	return err
}

// Commit proposes the command until its outcome is known. Repeating it is safe, because it names the lost log.
func (l *LostLogs) Commit(ctx context.Context, command meta.ReplaceLostLog) error {
	for ; ctx.Err() == nil; pacing.Sleep(ctx, RemovalRetryMin) {
		_, err := l.ProposeChangeWithin(ctx, node.ProposalTimeout, command)
		image := l.Image()
		if image.ListedLogs()[command.New] {
			return nil
		}
		self, _ := image.Broker(command.Broker)
		onlyFenced := self != nil && self.Epoch == command.BrokerEpoch && self.Fenced // an epoch that has ended never returns
		if _, _, _, rejected := meta.Apply(image, image.Index+1, command); rejected != nil && !onlyFenced {
			l.frozen.Delete(command.Lost)
			return errors.Join(rejected, l.host.RemoveLog(ctx, engine.LogID(command.New)))
		}
		l.LimitedLogger.Warn("cannot commit the replacement of a lost log; retrying", "id", command.Lost, "error", err)
	}
	return context.Cause(ctx)
}

// release makes the files of a replaced log an unlisted log. Without a directory, it only ends the engine's wait for one.
func (l *LostLogs) release(ctx context.Context, id engine.LogID) error {
	if _, open := l.Engine.Log(id); open {
		return l.RealEngine.Abandon(ctx, id)
	}
	directory, err := l.directoryOfLost(id)
	if err != nil {
		return err
	}
	if found, err := salvage.HasDirectory(directory); found || err != nil {
		return err
	}
	return l.host.RemoveLog(ctx, id)
}

const (
	// buildCursor is the engine.Role.Cursor of a log that is being built. Replication does not know that log yet.
	buildCursor = 1 << 63
	// buildBytes is how much one append copies.
	buildBytes = 1 << 20
	// fillerOffsetsMax is how many offsets one empty batch covers.
	fillerOffsetsMax = 1 << 30
	// buildPollInterval is how often a built log is checked for being durable.
	buildPollInterval = 5 * time.Millisecond
)

// logBuilder appends batches at their own offsets, as a follower does, and covers the offsets between them with empty
// batches. Consumers pass those as they pass what compaction has removed.
type logBuilder struct {
	engine engine.API
	log    *engine.Log
	next   int64
	// epoch is that of the last batch, and epochMax the highest that a batch of the lost log can have. No checksum covers them.
	epoch, epochMax int32
	// gapEpoch, unless 0, replaces the epochs from the first gap on, so that other replicas diverge there and set their records aside.
	gapEpoch int32
	queued   []engine.Append
	bytes    int
	// accepted has the offsets of earlier gaps, in which a gap batch would be mistaken for that of an acceptance.
	accepted repair.Ranges
}

// build creates the new log of a command and makes it durable.
func (l *LostLogs) build(ctx context.Context, t *lostLogTask, remains *salvage.Remains, topic *node.Topic, p *meta.Partition, command meta.ReplaceLostLog) error {
	store, label := l.RealEngine, fmt.Sprintf("%s-%d", topic.Name, p.ID)
	config := node.LogConfig(&topic.Config)
	config.Delete, config.Compact, config.FlushMessages = false, false, 1 // the reconciler configures it when it is listed
	log, err := store.Create(ctx, engine.LogSpec{ID: engine.LogID(command.New), Label: label, Config: config, Replica: l.options.NewReplica(label), Replicated: l.Clustered})
	if err != nil {
		return err
	}
	directory := l.logDirectory(log.Disk(), command.New.String())
	if err := salvage.MarkUnfinished(directory, command.Lost); err != nil {
		return err
	}
	w := logBuilder{engine: l.Engine, log: log, next: startOfBuilt(remains), epochMax: command.LeaderEpoch, accepted: offsetsOfGaps(p.Gaps)}
	if len(p.Replicas) > 1 {
		w.gapEpoch = command.LastEpoch
	}
	store.SetRole(log, engine.Role{Kind: engine.RoleFollower, Epoch: command.LastEpoch, Cursor: buildCursor})
	if w.next > 0 {
		reset := make(chan error, 1)
		store.StartReset(log, engine.Reset{Offset: w.next}, func(err error) { reset <- err })
		if err := <-reset; err != nil {
			return err
		}
	}
	err = remains.Each(ctx, func(batch record.Batch) error {
		t.bytes.Add(int64(len(batch)))
		return w.add(batch)
	})
	if err != nil {
		return err
	}
	w.gapEpoch = command.LastEpoch
	if err := w.fill(command.NextOffset-command.Unused, true); err != nil {
		return err
	}
	if err := w.fill(command.NextOffset, false); err != nil {
		return err
	}
	if err := w.finish(ctx); err != nil {
		return err
	}
	role := engine.Role{Kind: engine.RoleFollower, Epoch: command.LastEpoch}
	if !l.Clustered {
		role.Kind = engine.RoleSole
	}
	store.SetRole(log, role)
	return salvage.MarkFinished(directory)
}

// RemoveUnfinished removes the copies that a stop has interrupted, as long as their source is still listed.
func (l *LostLogs) RemoveUnfinished(ctx context.Context, image *meta.Image) {
	for _, p := range image.Partitions() {
		if log, open := l.Engine.Log(l.LogID(p)); p.Reached > 0 && open && log.DiskErr() == nil { // a restored disk may have brought its mark back
			_ = salvage.MarkFinished(l.logDirectory(log.Disk(), meta.LogID(log.ID()).String())) // else the next startup does
		}
	}
	orphans := l.Orphans(image)
	if len(orphans) == 0 {
		return
	}
	listed := image.ListedLogs()
	for id := range orphans {
		directory, err := l.directoryOfLost(id)
		if err != nil || directory == "" {
			continue
		}
		if source, marked := salvage.Unfinished(directory); marked && listed[source] && l.Engine.Remove(ctx, id) == nil {
			l.Logger.Info("removed the unfinished copy of a lost log", "id", meta.LogID(id), "source", source)
		}
	}
}

// startOfBuilt shortens a gap at the start of a log whose start offset is lost.
func startOfBuilt(r *salvage.Remains) int64 {
	if len(r.Gaps) > 0 && r.Gaps[0].From == r.Start {
		return max(r.Start, r.Gaps[0].To-lostlogs.NextOffsetMax>>10)
	}
	return r.Start
}

func (w *logBuilder) add(batch record.Batch) error {
	if batch.BaseOffset() < w.next || batch.BaseOffset()-w.next > lostlogs.NextOffsetMax {
		return fmt.Errorf("%w: a batch at offset %d follows offset %d", engine.ErrCorrupt, batch.BaseOffset(), w.next)
	}
	if err := w.fill(batch.BaseOffset(), true); err != nil {
		return err
	}
	w.epoch = max(w.epoch, min(batch.LeaderEpoch(), w.epochMax))
	return w.queue(slices.Clone(batch))
}

// fill covers the offsets up to end with empty batches, which are gap batches if the offsets were used.
func (w *logBuilder) fill(end int64, used bool) error {
	for w.next < end {
		w.epoch = max(w.epoch, w.gapEpoch)
		options := record.BuilderOptions{BaseOffset: w.next}
		if used && (w.epoch > w.epochMax || len(w.accepted.Within(repair.Between(w.next, end))) == 0) {
			options = repair.GapOptions(w.next)
		}
		var builder record.Builder
		builder.Reset(options)
		builder.SetLastOffsetDelta(int32(min(end-w.next, fillerOffsetsMax) - 1))
		filler, _ := builder.Build() // only compression fails
		if err := w.queue(filler); err != nil {
			return err
		}
	}
	return nil
}

func (w *logBuilder) queue(batch record.Batch) error {
	batch.SetLeaderEpoch(w.epoch)
	w.queued, w.bytes, w.next = append(w.queued, engine.Append{Log: w.log, Batch: batch, Cursor: buildCursor}), w.bytes+len(batch), batch.LastOffset()+1
	if w.bytes < buildBytes {
		return nil
	}
	return w.send()
}

func (w *logBuilder) send() error {
	if len(w.queued) == 0 {
		return nil
	}
	appended := make(chan error, 1)
	w.engine.Append(&engine.AppendGroup{Appends: w.queued, Owner: node.AppendOwner{OnConsumed: func() {}, OnDone: func(err error) { appended <- err }}, Series: new(engine.Series)})
	w.queued, w.bytes = nil, 0
	return <-appended
}

// finish waits until all batches are durable.
func (w *logBuilder) finish(ctx context.Context) error {
	if err := w.send(); err != nil {
		return err
	}
	for {
		status, err := w.engine.Status(ctx, w.log.ID())
		if err != nil || status.Frontiers.Durable >= w.next {
			return err
		}
		if status.Err != nil {
			return status.Err
		}
		pacing.Sleep(ctx, buildPollInterval)
	}
}
