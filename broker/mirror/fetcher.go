package mirror

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/internal/base/pacing"
	"ringlog/meta"
)

const (
	// partitionHeaderBytes is about what a response takes for each partition besides its batches.
	partitionHeaderBytes         = 64
	fetchBytesMin, fetchBytesMax = 64 << 10, 8 << 20
	partitionBytesMin            = 1 << 20
	// uncommittedMax bounds the bytes of one partition that wait for the disk or for followers.
	uncommittedMax = 32 << 20
	// fetchWait is the long poll, and fetchWaitShort replaces it while some partitions are left out.
	fetchWait, fetchWaitShort = 500 * time.Millisecond, 50 * time.Millisecond
	// A fetcher that has caught up pauses, longer with more partitions: each request names them all. After a small
	// response it pauses longer.
	smallBytes                    = 256 << 10
	smallPause, pausePerPartition = 2 * time.Millisecond, 10 * time.Microsecond
)

var errHalted = errors.New("the partition is no longer copied here")

// claim is a partition that a fetcher has to itself for one round, with what was known when the round began.
type claim struct {
	*partition
	leaderEpoch int32        // at the source; every request names it, so a new leader is noticed
	topicID     meta.TopicID // at the source, or zero
	ready       bool         // verified, and no step of the round has failed
	// report, if set, must be committed before the round goes on.
	report *meta.MirrorPartition
	plan   copyPlan
	byName bool // the response has no topic ids
	behind bool // the plan ends before the source does
}

// fetcher copies the partitions that one source broker leads.
type fetcher struct {
	*link
	node   int32
	size   fetchSize
	memory *responseMemory
}

func (l *link) fetchFrom(ctx context.Context, node int32) {
	l.fetchers.Add(1)
	defer l.fetchers.Add(-1)
	f := &fetcher{l, node, fetchBytesMax, newResponseMemory()}
	for {
		f.memory.await(ctx, f.bytesMax())
		f.awaitThrottle(ctx)
		claims, assigned := f.claim()
		if assigned == 0 || ctx.Err() != nil {
			return
		}
		pause := 5*smallPause + pauseAfter(0, assigned, false)
		if len(claims) > 0 {
			bytes := f.round(ctx, claims, len(claims) < assigned)
			pause = pauseAfter(bytes, assigned, slices.ContainsFunc(claims, func(c *claim) bool { return c.behind }))
		}
		f.unclaim(claims)
		pacing.Sleep(ctx, pause)
	}
}

// bytesMax is half of a fetcher's memory: a response is received into one half while logs take the other.
func (f *fetcher) bytesMax() int64 { return f.options.MemoryBytes / (2 * max(f.fetchers.Load(), 1)) }

// pauseAfter returns the pause after a response of that size. behind says that the source has more.
func pauseAfter(bytes, partitions int, behind bool) time.Duration {
	switch pause := time.Duration(partitions) * pausePerPartition; {
	case behind && bytes > 0:
		return 0
	case bytes < smallBytes:
		return smallPause + pause*5/2
	default:
		return pause.Truncate(time.Millisecond)
	}
}

func (f *fetcher) awaitThrottle(ctx context.Context) {
	for ctx.Err() == nil {
		f.mu.Lock()
		left := time.Until(f.freeAt)
		f.mu.Unlock()
		if left <= 0 {
			return
		}
		pacing.Sleep(ctx, min(left, retryPause)) // the throttle may be lifted
	}
}

// claim takes the partitions that can be fetched now, those that have waited longest first. If the source broker leads
// none at all, the fetcher must end.
func (f *fetcher) claim() (claims []*claim, assigned int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := time.Now()
	for _, p := range f.partitions {
		if p.halted || p.leader != f.node {
			continue
		}
		assigned++
		if p.claimed || p.auditing || now.Before(p.retryAt) || p.uncommitted > uncommittedMax || !p.verified && p.uncommitted > 0 {
			continue
		}
		p.claimed = true
		claims = append(claims, &claim{partition: p, leaderEpoch: p.sourceEpoch, topicID: p.currentID, ready: p.verified})
	}
	slices.SortFunc(claims, func(a, b *claim) int {
		return cmp.Or(a.servedAt.Compare(b.servedAt), cmp.Compare(a.name.topic, b.name.topic), cmp.Compare(a.id, b.id))
	})
	if assigned == 0 {
		delete(f.fetching, f.node)
	}
	return claims, assigned
}

func (f *fetcher) unclaim(claims []*claim) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, c := range claims {
		c.claimed = false
	}
}

// drop takes partitions out of the round.
func (f *fetcher) drop(ctx context.Context, err error, claims ...*claim) {
	for _, c := range claims {
		c.ready, c.report = false, nil
		f.fail(ctx, c.partition, err)
	}
}

func whereReady(claims []*claim, ready bool) []*claim {
	return slices.DeleteFunc(slices.Clone(claims), func(c *claim) bool { return c.ready != ready })
}

// round verifies, fetches and appends once, and returns the bytes received.
func (f *fetcher) round(ctx context.Context, claims []*claim, hurry bool) (bytes int) {
	src, err := f.connect(false)
	if err != nil {
		f.drop(ctx, err, claims...)
		return 0
	}
	if unverified := whereReady(claims, false); len(unverified) > 0 {
		f.verify(ctx, src, unverified)
	}
	ready := whereReady(claims, true)
	if len(ready) == 0 {
		return 0
	}
	response, err := src.fetch(ctx, f.node, f.request(ready, f.size, hurry || len(ready) < len(claims)))
	if err != nil {
		f.drop(ctx, err, ready...)
		return 0
	}
	received, throttle := time.Now(), time.Duration(response.ThrottleMillis)*time.Millisecond
	if response.Version <= (fetchByName{}).MaxVersion() {
		f.confirmTails(ctx, src, ready, response)
		ready = whereReady(ready, true)
	}
	bytes = f.plan(ctx, ready, response)
	f.charge(bytes)
	f.commitReports(ctx, ready)
	appending := slices.DeleteFunc(whereReady(ready, true), func(c *claim) bool { return len(c.plan.batches) == 0 })
	release := f.memory.hold(bytes+len(ready)*partitionHeaderBytes, len(appending))
	for _, c := range appending {
		f.append(ctx, c, release)
	}
	if f.size = f.size.after(bytes, throttle > 0); throttle > 0 {
		f.awaitQuota(ctx, src, whereReady(ready, true), received.Add(throttle))
	}
	return bytes
}

func (f *fetcher) request(claims []*claim, size fetchSize, hurry bool) *kmsg.FetchRequest {
	limit := min(int64(size), f.bytesMax())
	if rate := f.current().BytesPerSecond; rate > 0 {
		limit = min(limit, rate/4)
	}
	request := kmsg.NewPtrFetchRequest()
	request.ReplicaID, request.SessionEpoch, request.IsolationLevel, request.MinBytes = -1, -1, readUncommitted, 1
	request.MaxBytes, request.MaxWaitMillis = int32(max(limit, fetchBytesMin)), int32(fetchWait.Milliseconds())
	if hurry {
		request.MaxWaitMillis = int32(fetchWaitShort.Milliseconds())
	}
	part := kmsg.NewFetchRequestTopicPartition()
	part.PartitionMaxBytes = max(request.MaxBytes/int32(len(claims)), min(partitionBytesMin, request.MaxBytes))
	for i, c := range claims {
		if i == 0 || claims[i-1].topic != c.topic {
			request.Topics = append(request.Topics, kmsg.FetchRequestTopic{Topic: c.name.topic, TopicID: c.topicID})
		}
		part.Partition, part.CurrentLeaderEpoch, part.FetchOffset = c.id, c.leaderEpoch, c.fetchOffset()
		topic := &request.Topics[len(request.Topics)-1]
		topic.Partitions = append(topic.Partitions, part)
	}
	return request
}

// plan decides what each partition does with its part of a response.
func (f *fetcher) plan(ctx context.Context, claims []*claim, response *kmsg.FetchResponse) (bytes int) {
	names, waiting := map[[16]byte]string{}, make(map[partitionName]*claim, len(claims))
	for _, c := range claims {
		names[c.topicID], waiting[c.name] = c.name.topic, c
	}
	now := moment{at: time.Now(), millis: f.broker.Now()}
	_, now.agreed = f.broker.ExpiryTime()
	for _, topic := range response.Topics {
		name := cmp.Or(topic.Topic, names[topic.TopicID])
		for i := range topic.Partitions {
			part := &topic.Partitions[i]
			c := waiting[partitionName{name, part.Partition}]
			if c == nil {
				continue
			}
			delete(waiting, c.name)
			bytes += len(part.RecordBatches)
			if err := f.planPartition(ctx, c, part, now); err != nil {
				f.drop(ctx, err, c)
			}
		}
	}
	return bytes
}

// charge counts fetched bytes against the mirror's throttle.
func (f *fetcher) charge(bytes int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if rate := f.mirror.BytesPerSecond; rate > 0 {
		if now := time.Now(); f.freeAt.Before(now) {
			f.freeAt = now
		}
		f.freeAt = f.freeAt.Add(time.Duration(float64(bytes) / float64(rate) * float64(time.Second)))
	}
}

func (f *fetcher) planPartition(ctx context.Context, c *claim, part *kmsg.FetchResponseTopicPartition, now moment) (err error) {
	if part.ErrorCode == kerr.OffsetOutOfRange.Code {
		c.rejected, c.rejectedEpoch = c.fetchOffset(), c.leaderEpoch
	}
	if part.ErrorCode != 0 {
		return kerr.ErrorForCode(part.ErrorCode)
	}
	topic, state, ok := f.state(c.partition)
	if !ok {
		return errHalted
	}
	if c.last != (fingerprint{}) {
		compared, differs, err := compareLast(c.last, c.next-1, part.RecordBatches)
		if differs {
			state.Fault, state.FaultOffset = meta.MirrorDiverged, c.next-1
			c.report = new(state)
		}
		if !compared || differs {
			return err
		}
		c.last = fingerprint{}
	}
	if c.plan, err = planCopy(state.Epochs, c.next, fetched{c.position, part.HighWatermark, part.RecordBatches}); err != nil {
		return err
	}
	if err := c.plan.abortInGap(c.interrupted, c.position, now.millis); err != nil {
		return err
	}
	f.mu.Lock()
	c.progress.observe(now.at, part.LogStartOffset, part.HighWatermark, c.log.Frontiers().HighWatermark, len(part.RecordBatches))
	c.comparing = false
	syncedAt := c.progress.syncedAt
	if len(c.plan.batches) > 0 {
		c.servedAt = now.at
	} else if c.verified && c.uncommitted == 0 { // otherwise the commit clears the error
		c.err = nil
	}
	f.mu.Unlock()
	c.behind = c.plan.next < part.HighWatermark
	var needsAudit bool
	if c.report, needsAudit = c.plan.stateAfter(state, &topic.Config, &c.verdict, c.next, now.stamp(syncedAt), now.millis, now.agreed); needsAudit {
		if part.RecordBatches = c.verdict.takeHead(c.position); part.RecordBatches != nil {
			return f.planPartition(ctx, c, part, now)
		}
		c.verdict = verdict{}
		f.startAudit(ctx, c, part, now)
		return nil
	}
	if len(c.plan.batches) > 0 {
		c.verdict.head = nil
	}
	if c.next >= c.verdict.end {
		c.verdict.expiring = nil
	}
	return nil
}

// commitReports stores the reports in one command. Partitions whose report fails or has a fault leave the round.
func (f *fetcher) commitReports(ctx context.Context, claims []*claim) {
	var command meta.ReportMirror
	claims = slices.DeleteFunc(slices.Clone(claims), func(c *claim) bool { return c.report == nil })
	for _, c := range claims {
		command.Reports = append(command.Reports, meta.MirrorReport{Topic: c.topic, Partition: c.id, LeaderEpoch: c.epoch, State: *c.report})
	}
	if len(claims) == 0 {
		return
	}
	before := f.broker.Image()
	applied, err := f.propose(ctx, command)
	if err != nil {
		f.drop(ctx, err, claims...)
		return
	}
	for i, c := range claims {
		state := c.report
		c.report = nil
		topic, exists := before.TopicByID(c.topic)
		switch {
		case applied.Errors[i] != nil || !exists:
			f.drop(ctx, cmp.Or(applied.Errors[i], errHalted), c)
		case state.Fault != meta.NoMirrorFault:
			_, detail := describeFault(*state)
			f.Service.log.Error("a mirrored partition has stopped and keeps its records", "mirror", f.name, "topic", c.name.topic, "partition", c.id, "reason", detail)
			f.drop(ctx, errHalted, c)
		case state.Lost > topic.Mirror.Partition(c.id).Lost:
			f.lostRecords.Add(state.Lost - topic.Mirror.Partition(c.id).Lost)
			f.Service.log.Error("the source deleted records before they were mirrored", "mirror", f.name, "topic", c.name.topic, "partition", c.id, "from", state.LostFrom, "to", state.LostTo-1)
		}
	}
}

func (f *fetcher) append(ctx context.Context, c *claim, consumed func()) {
	p, bytes := c.partition, 0
	for _, batch := range c.plan.batches {
		bytes += len(batch)
	}
	p.next, p.position = c.plan.next, max(p.position, c.plan.next)
	var last tail
	if c.byName || p.sourceID.IsZero() {
		last, _ = tailOf(c.plan.batches[len(c.plan.batches)-1]) // a batch that cannot be decoded is copied all the same
	}
	f.mu.Lock()
	p.uncommitted, p.tail = p.uncommitted+bytes, last
	f.mu.Unlock()
	p.log.Append(c.plan.batches, consumed, func(err error) {
		go func() { // off the shard's thread
			f.mu.Lock()
			defer f.mu.Unlock()
			if p.uncommitted -= bytes; err != nil {
				f.failLocked(ctx, p, err)
			} else if f.copiedBytes.Add(int64(bytes)); p.verified {
				p.err = nil
			}
		}()
	})
}
