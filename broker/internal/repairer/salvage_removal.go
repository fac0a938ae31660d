package repairer

// Before the log of a replaced or reassigned replica is deleted, removalGuard compares it with the leader's log in three
// parts: the records below the leader's start offset, the suffix whose leader epochs diverge, and the content between
// them (salvage_removal_content.go). What the leader lacks is set aside. If that fails, the log is held: it stays on
// disk, and is reported until a later attempt succeeds or an operator drops it.

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"ringlog/engine"
	"ringlog/meta"
	"ringlog/replication"
	"ringlog/replication/salvage"
)

// comparisonWait is how long a log waits for its partition's leader before it is reported as held.
const comparisonWait = 2 * time.Minute

var (
	// errNotCompared postpones the removal of a log until its partition's leader responds.
	errNotCompared   = errors.New("it cannot be compared until the partition's leader responds")
	errLeaderDamaged = errors.New("the leader has corrupt records, and this log may have the only intact copy; read it with ringlog dump LOG-ID --records --live")
)

// removalGuard keeps the remover from destroying records that exist nowhere else. A log also gets a tombstone when it
// is replaced or reassigned, and what the partition's leader lacks of such a log is set aside first.
type removalGuard struct {
	localNode
	salvage     *Salvager
	damage      *DamageWatch
	deletions   *DeletionReviews
	wakeRemover func()

	mu sync.Mutex
	// origins stands in for Tombstone.Origin in tombstones from below level 3.
	origins map[meta.LogID]meta.LogOrigin
	held    map[meta.LogID]salvage.Held
	// reportAt is when a log that has not been compared counts as held.
	reportAt map[meta.LogID]time.Time
	failed   map[meta.LogID]failedComparison
}

// suspect is a log with a tombstone whose partition still exists.
type suspect struct {
	log       meta.LogID
	topic     *meta.Topic
	partition *meta.Partition
	origin    meta.LogOrigin
	// leader is nil if it has not responded.
	leader *replication.LogSummary
	// moves lists the directories of interrupted moves between disks.
	moves func() (map[meta.LogID][]logCopy, error)
}

// history requires a leader.
func (s *suspect) history() salvage.History {
	return salvage.History{Epochs: s.leader.Epochs, Start: s.leader.Start, End: s.leader.End, ReusedFrom: s.origin.Since}
}

// logCopy is a directory of a log.
type logCopy struct {
	disk int
	path string
}

// observe follows a change of the tombstones. before is nil at startup.
func (g *removalGuard) observe(before, image *meta.Image) {
	if before == nil {
		before = g.options.StoredMetadata
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	maps.DeleteFunc(g.origins, func(id meta.LogID, _ meta.LogOrigin) bool { return !image.Tombstoned(id) })
	maps.DeleteFunc(g.held, func(id meta.LogID, _ salvage.Held) bool { return !image.Tombstoned(id) })
	maps.DeleteFunc(g.reportAt, func(id meta.LogID, _ time.Time) bool { return !image.Tombstoned(id) })
	maps.DeleteFunc(g.failed, func(id meta.LogID, _ failedComparison) bool { return !image.Tombstoned(id) })
	if before == nil || !image.Clustered() {
		return
	}
	for _, t := range image.Tombstones() {
		if t.Origin != (meta.LogOrigin{}) || !slices.Contains(t.Brokers, g.NodeID) {
			continue
		}
		if origin, found := before.OriginOf(t); found {
			g.origins[t.LogID] = origin
		}
	}
}

// origin guesses by the topic's name if the tombstone is older than both the feature and this process.
func (g *removalGuard) origin(image *meta.Image, t *meta.Tombstone) meta.LogOrigin {
	if t.Origin != (meta.LogOrigin{}) {
		return t.Origin
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	origin, known := g.origins[t.LogID]
	name, _ := t.Partition()
	if topic, ok := image.Topic(name); ok && !known {
		return meta.LogOrigin{Topic: topic.ID, Standing: meta.StandingDisputed}
	}
	return origin
}

// suspects returns one element for each tombstone, which is nil if the topic was deleted. It asks each leader once.
func (g *removalGuard) suspects(image *meta.Image, tombstones []*meta.Tombstone) []*suspect {
	suspects := make([]*suspect, len(tombstones))
	if !g.Clustered {
		return suspects
	}
	asked, moves := make(map[replication.SurveyItem][]*suspect), sync.OnceValues(g.interruptedMoves)
	var items []replication.SurveyItem
	var leaders []int32
	for i, t := range tombstones {
		origin := g.origin(image, t)
		topic, ok := image.TopicByID(origin.Topic)
		if !ok {
			continue
		}
		_, number := t.Partition()
		p, ok := topic.Partition(number)
		if !ok {
			continue
		}
		suspects[i] = &suspect{log: t.LogID, topic: topic, partition: p, origin: origin, moves: moves}
		if g.host.Doubts(t.LogID) {
			suspects[i].origin.Since = replication.FirstRepeatableEpoch
		}
		if item := (replication.SurveyItem{Topic: topic.ID, Partition: p.ID, LeaderEpoch: p.LeaderEpoch}); p.Leader != meta.NoLeader {
			asked[item], items, leaders = append(asked[item], suspects[i]), append(items, item), append(leaders, p.Leader)
		}
	}
	if len(items) == 0 {
		return suspects
	}
	slices.Sort(leaders)
	for _, summary := range g.host.SurveyLogs(items, slices.Compact(leaders)) {
		for _, s := range asked[summary.SurveyItem] {
			if summary.Broker == s.partition.Leader && !summary.Failed {
				s.leader = &summary
			}
		}
	}
	return suspects
}

// clear returns nil once the log may be removed. A failure is reported as held, unless the disk is offline or the
// leader is only late.
func (g *removalGuard) clear(ctx context.Context, s *suspect) error {
	err := g.setAside(ctx, s)
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case err == nil:
		delete(g.held, s.log)
	case ctx.Err() != nil || errors.Is(err, errNotCompared) && !g.overdue(s) || errors.Is(err, engine.ErrDiskOffline):
	default:
		if _, known := g.held[s.log]; !known {
			g.Logger.Error("keeping a removed replica's log: it has records that cannot be set aside", "topic", s.topic.Name,
				"partition", s.partition.ID, "id", s.log, "error", err)
		}
		g.held[s.log] = salvage.Held{Topic: s.topic.Name, Partition: s.partition.ID, Log: s.log, Error: err.Error(),
			Uncompared: errors.Is(err, errNotCompared), LeaderDamaged: errors.Is(err, errLeaderDamaged)}
	}
	return err
}

// overdue requires mu. A log that may have been held before a restart is overdue at once.
func (g *removalGuard) overdue(s *suspect) bool {
	if stored := g.options.StoredMetadata; stored != nil && stored.Tombstoned(s.log) && s.origin.Standing != meta.StandingInSync {
		return true
	}
	if _, waiting := g.reportAt[s.log]; !waiting {
		g.reportAt[s.log] = time.Now().Add(comparisonWait)
	}
	return time.Now().After(g.reportAt[s.log])
}

func (g *removalGuard) setAside(ctx context.Context, s *suspect) error {
	// A refill is complete, so only a replica that has left can have the last copy of what is corrupt at the leader.
	damaged := s.leader != nil && s.leader.Unreadable > 0 && !g.Hosts(s.partition)
	copies, err := g.copiesOf(s)
	if err != nil || len(copies) == 0 {
		return err
	}
	if s.leader == nil {
		return errNotCompared
	}
	if damaged {
		return errLeaderDamaged
	}
	for _, c := range copies {
		var open *salvage.OpenLog
		if log, ok := g.Engine.Log(engine.LogID(s.log)); ok && log.Disk() == c.disk {
			open = g.openForSalvage(log)
		}
		source, err := salvage.NewSource(c.path, open)
		if err != nil {
			return err
		}
		if err := g.deletions.setAsideRemovedPrefix(ctx, s, c.disk, source); err != nil {
			return err
		}
		agreed, err := g.setAsideSuffix(ctx, s, c.disk, source, open)
		if err != nil {
			return err
		}
		if err := g.withBackoff(s, func() error { return g.setAsideDifferences(ctx, s, c.disk, source, agreed) }); err != nil {
			return err
		}
	}
	return nil
}

// setAsideSuffix handles the end of a log that has other epochs than the leader's, and returns where that begins.
func (g *removalGuard) setAsideSuffix(ctx context.Context, s *suspect, disk int, source *salvage.Source, open *salvage.OpenLog) (from int64, err error) {
	d, diverges, err := source.Diverges(ctx, s.history())
	if err != nil || !diverges {
		return s.leader.End, err
	}
	request, needed := s.request(d, open != nil && open.State.HighWatermark > d.From)
	if !needed && open != nil && open.State.LeaderOnlyEnd > d.From {
		request.Reason, request.Accepted, needed = salvage.ReasonUnreplicated, true, true
	}
	if !needed {
		return d.From, nil
	}
	_, err = g.salvage.Store.Add(ctx, disk, request, source)
	return d.From, err
}

// request decides about records that the leader lacks. Those that an ordinary failover would have truncated raise no
// alarm: a reassigned replica drops them, and a refill keeps them as an accepted loss.
func (s *suspect) request(d salvage.Divergence, committed bool) (r salvage.Request, needed bool) {
	p := s.partition
	r = salvage.Request{
		Topic: s.topic.Name, TopicID: s.topic.ID, Partition: p.ID, Log: s.log, From: d.From, Final: true,
		Reason: salvage.ReasonRemovedReplica, Accepted: p.AcceptedLossOf(d.LastEpoch),
	}
	foreign := s.origin.Since > 0 && d.LastEpoch >= s.origin.Since
	mayBeCommitted := committed || foreign || d.Mislabeled || p.MayLackRecordsOf(d.LastEpoch) || replication.MayHaveMissedElection(p, d.LastEpoch)
	if s.origin.Standing != meta.StandingReplaced {
		return r, mayBeCommitted || s.origin.Standing == meta.StandingDisputed
	}
	if r.Reason = salvage.ReasonRefill; !mayBeCommitted {
		r.Reason, r.Accepted = salvage.ReasonUncommitted, true
	}
	return r, true
}

// listHeld returns the held logs in the order of their ids.
func (g *removalGuard) listHeld() []salvage.Held {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.SortedFunc(maps.Values(g.held), func(a, b salvage.Held) int { return strings.Compare(a.Log.String(), b.Log.String()) })
}

// dropHeld deletes a held log with its records. It reports false if id names none.
func (g *removalGuard) dropHeld(id string) (found bool, err error) {
	held := g.listHeld()
	at := slices.IndexFunc(held, func(h salvage.Held) bool { return h.Log.String() == id })
	if at < 0 {
		return false, nil
	}
	log := held[at].Log
	if err := g.host.RemoveLog(g.Closing, engine.LogID(log)); err != nil {
		return true, err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.held, log)
	g.wakeRemover()
	return true, nil
}
