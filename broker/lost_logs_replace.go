package broker

import (
	"context"
	crand "crypto/rand"
	"errors"
	"fmt"
	"math/rand/v2"

	"ringlog/engine"
	"ringlog/internal/salvage"
	"ringlog/meta"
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

// errReplacing is an ErrUnknownLog, so that the log still counts as lost if its replacement has to be repeated.
var errReplacing = fmt.Errorf("%w: its loss was accepted; finish with ringlog cluster accept-loss, or restart the broker", engine.ErrUnknownLog)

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
func (l *lostLogs) serveReplace(ctx context.Context, requests []replaceRequest) ([]replaceOutcome, error) {
	tasks, outcomes := make([]*lostLogTask, len(requests)), make([]replaceOutcome, len(requests))
	for i, r := range requests {
		var err error
		if tasks[i], err = l.startReplacement(r); err != nil {
			outcomes[i].Error = err.Error()
		}
	}
	wait, cancel := context.WithTimeout(ctx, lostLogsWait)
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
func (l *lostLogs) startReplacement(r replaceRequest) (*lostLogTask, error) {
	topic, err := l.TopicByID(r.Topic)
	if err != nil {
		return nil, err
	}
	p, exists := topic.Partition(r.Partition)
	if !exists || !l.hosts(p) {
		return nil, meta.ErrStalePartition
	}
	id := meta.LogID(l.logID(p))
	l.mu.Lock()
	defer l.mu.Unlock()
	switch log := l.logs[id]; {
	case log == nil && topic.logs[p.ID].err == nil:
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

func (l *lostLogs) replaceLog(t *lostLogTask, log *lostLog, topic *Topic, p *meta.Partition, r replaceRequest) error {
	ctx := l.closing
	self, _ := l.Image().Broker(l.nodeID)
	command := meta.ReplaceLostLog{Topic: topic.ID, Partition: p.ID, LeaderEpoch: r.LeaderEpoch, Broker: self.ID, BrokerEpoch: self.Epoch,
		Lost: meta.LogID(l.logID(p)), LastEpoch: r.LeaderEpoch + lostEpochSkipMin + rand.Int32N(lostEpochSkipMax),
		NextOffset: max(r.NextOffset, log.remains.End)}
	if !topic.Internal { // there, a gap batch tells the coordinator of the loss
		command.Unused = max(command.NextOffset-max(r.KnownEnd, log.remains.End), 0)
	}
	_, _ = crand.Read(command.New[:]) // it never fails
	_, undecided := l.frozen.Swap(command.Lost, true)
	l.settle()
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
		return errors.Join(err, l.removeLog(ctx, engine.LogID(command.New)))
	}
	if log.hasFiles && !log.givenUp && l.keepLeftOver != nil {
		l.keepLeftOver(command.Lost)
	}
	if err := l.commit(ctx, command); err != nil {
		return err
	}
	defer l.frozen.Delete(command.Lost) // it can be adopted
	l.log.Error("a lost log was replaced on request: acknowledged records may be lost", "topic", topic.Name, "partition", p.ID, "id", command.Lost,
		"new_id", command.New, "from", log.remains.Start, "end", log.remains.End, "gaps", len(log.remains.Gaps), "next_offset", r.NextOffset)
	if log.givenUp { // the previous log is compared and set aside as after any refill
		l.settle()
		return l.removeLog(ctx, engine.LogID(command.Lost))
	}
	return l.release(ctx, engine.LogID(command.Lost))
}

// checkReplacement fails if the log has become usable, or if the metadata would reject the command.
func (l *lostLogs) checkReplacement(log *lostLog, command meta.ReplaceLostLog) error {
	image := l.Image()
	topic, err := l.TopicByID(command.Topic)
	if err != nil {
		return err
	}
	status, err := l.engine.Status(l.closing, engine.LogID(command.Lost))
	lost := isLoss(topic.logs[command.Partition].err) && (err != nil || status.Err != nil)
	if log.givenUp {
		lost = l.hasGivenUp(topic, &topic.Partitions[command.Partition])
	}
	if !lost {
		return errors.New("the log is no longer lost")
	}
	_, _, _, err = meta.Apply(image, image.Index+1, command)
	return err
}

// commit proposes the command until its outcome is known. Repeating it is safe, because it names the lost log.
func (l *lostLogs) commit(ctx context.Context, command meta.ReplaceLostLog) error {
	for ; ctx.Err() == nil; sleep(ctx, removalRetryMin) {
		attempt, cancel := context.WithTimeout(ctx, replicationProposalTimeout)
		_, err := l.proposeChange(attempt, command)
		cancel()
		image := l.Image()
		if image.ListedLogs()[command.New] {
			return nil
		}
		self, _ := image.Broker(command.Broker)
		onlyFenced := self != nil && self.Epoch == command.BrokerEpoch && self.Fenced // an epoch that has ended never returns
		if _, _, _, rejected := meta.Apply(image, image.Index+1, command); rejected != nil && !onlyFenced {
			l.frozen.Delete(command.Lost)
			return errors.Join(rejected, l.removeLog(ctx, engine.LogID(command.New)))
		}
		l.limitedLogger.Warn("cannot commit the replacement of a lost log; retrying", "id", command.Lost, "error", err)
	}
	return context.Cause(ctx)
}

// release makes the files of a replaced log an unlisted log. Without a directory, it only ends the engine's wait for one.
func (l *lostLogs) release(ctx context.Context, id engine.LogID) error {
	if _, open := l.engine.Log(id); open {
		return l.realEngine.Abandon(ctx, id)
	}
	directory, err := l.directoryOfLost(id)
	if err != nil {
		return err
	}
	if found, err := salvage.HasDirectory(directory); found || err != nil {
		return err
	}
	return l.removeLog(ctx, id)
}
