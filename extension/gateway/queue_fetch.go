package gateway

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"ringlog/broker"
	"ringlog/broker/admission"
	"ringlog/extension"
	"ringlog/frontend/security"
	"ringlog/group/share"
	"ringlog/internal/base/apistats"
	"ringlog/meta"
)

const (
	// roundTime is how long a fetch waits before it checks access and leaders again.
	roundTime = time.Second
	// silentLeaderTime is after how long a fetch turns from a leader that does not respond to the others.
	silentLeaderTime = 2 * time.Second
	// leaderRetryTime is how long a fetch that has found no job tries an unavailable leader, even if it asked to wait less.
	leaderRetryTime = 5 * time.Second
	// giveBackTime is how long an abandoned fetch takes to release the jobs that it has locked.
	giveBackTime = 5 * time.Second
)

type lockRequest struct {
	Worker            worker
	Epoch             int32 // of the group
	Partitions        []int32
	JobsMax, BytesMax int
	Wait              time.Duration
	AuthorizedIndex   uint64 `json:",omitempty"` // see broker.ShareFetch
	// Release 0.9.0 ignores these two. NoWait replaces a short Wait. With Watch, JobsMax is 0, so it locks nothing.
	NoWait bool `json:",omitempty"`
	Watch  bool `json:",omitempty"`
}

type lockResult struct {
	Lease      string
	LockMillis int32
	Parts      []lockedPart
	// Watched says that the node has served lockRequest.Watch, so that the next one may follow at once. A node that is
	// stopping does not wait. Offered says that it has found jobs.
	Watched, Offered bool `json:",omitempty"`
}

type lockedPart struct {
	Partition int32
	Bytes     int // of the batches with these offsets
	Ranges    []share.Acquired
}

// FetchJobs implements extension.Queues.
func (s *session) FetchJobs(ctx context.Context, r extension.JobRequest, use func(extension.Job) error) error {
	d := delivery{session: s, group: r.Group, use: use, seen: map[receipt]bool{}}
	r.Wait = min(max(r.Wait, 0), readWaitMax)
	err := s.do(ctx, apistats.ShareFetch, r.Wait+operationTimeout, func(ctx context.Context) (err error) {
		if r.JobsMax < 1 || r.JobsMax > jobsMax {
			return fail(extension.ErrInvalid, "a fetch takes 1 to %d jobs, not %d", jobsMax, r.JobsMax)
		}
		if image := s.g.Broker.Image(); r.StartAtEnd && !image.Finalized(meta.FeatureQueueAtEnd) {
			return fail(extension.ErrInvalid, "cannot start a queue at the end: %s", image.Explain(meta.FeatureQueueAtEnd))
		}
		if d.topic, d.locked, err = s.lockJobs(ctx, r); err == nil { // access may have been revoked during the wait
			_, _, err = s.worker(r.Group, r.Topic)
		}
		return err
	})
	if len(d.locked.Parts) > 0 {
		defer d.finish(ctx)
	}
	for i := 0; err == nil && i < len(d.locked.Parts); i++ {
		err = d.deliver(ctx, &d.locked.Parts[i])
	}
	if err == nil && len(d.seen) == 0 {
		return d.failed
	}
	return err
}

// lockJobs returns an empty result only if every leader has responded.
func (s *session) lockJobs(ctx context.Context, r extension.JobRequest) (topic *broker.Topic, locked lockResult, err error) {
	request := lockRequest{JobsMax: r.JobsMax, BytesMax: s.security.FetchBytesMax(s.clientID, pageBytesMax)}
	waiting, cancel := s.untilInputEnds(ctx)
	defer cancel()
	round := ctx // the first round does not wait, so it also serves a client that has finished sending
	var waiter *jobWaiter
	defer func() {
		if waiter != nil {
			s.g.leaveLine(waiter)
		}
	}()
	for began, rejoin := time.Now(), (time.Time{}); ; {
		request.AuthorizedIndex = s.g.Broker.Image().Index
		if request.Worker, topic, err = s.worker(r.Group, r.Topic); err == nil {
			err = s.security.Spend(security.FetchRate, s.clientID, 0)
		}
		if err == nil && time.Now().After(rejoin) {
			var m membership
			m, err = s.g.join(ctx, joinRequest{r.Group, r.Topic, r.StartAtEnd, s.frontendName()})
			request.Epoch, rejoin = m.Epoch, time.Now().Add(time.Duration(m.IntervalMillis)*time.Millisecond)
		}
		if err != nil {
			return nil, locked, err
		}
		led := partitionsByLeader(topic)
		local := len(led) == 1 && led[s.g.Broker.NodeID()] != nil
		if waiter != nil && (request.Wait <= 0 || local || waiter.worker != request.Worker) { // it would not use its turn
			s.g.leaveLine(waiter)
			waiter = nil
		}
		lock := func(leader int32) (lockResult, error) { return s.g.lockAt(round, topic, led, leader, request) }
		switch {
		case request.Wait <= 0:
			locked, err = lockAtAny(led, lock)
		case local:
			locked, err = s.g.waitAndLock(round, led[s.g.Broker.NodeID()], request)
		default:
			if waiter == nil {
				waiter = s.g.joinLine(request.Worker)
			}
			locked, err = s.g.lockInLine(round, waiter, led, request, lock)
		}
		pause, limit := time.Duration(0), r.Wait
		if err != nil {
			pause, limit = retryPauseMax, max(r.Wait, leaderRetryTime)
		}
		if len(locked.Parts) > 0 || err != nil && !retriable(err) || time.Since(began) >= limit {
			return topic, locked, err
		}
		if r.Wait > 0 {
			if s.inputEnded() {
				return nil, locked, errInputEnded
			}
			round = waiting
		}
		if err := s.g.sleep(ctx, pause); err != nil {
			return nil, locked, err
		}
		if request.Wait = min(r.Wait-time.Since(began), roundTime); err != nil {
			request.Wait = 0 // all leaders are asked again, so that the error stays if its cause does
		}
	}
}

func partitionsByLeader(topic *broker.Topic) map[int32][]int32 {
	led := map[int32][]int32{}
	for p := range topic.Partitions {
		leader := topic.Partitions[p].Leader
		led[leader] = append(led[leader], int32(p))
	}
	return led
}

// lockAtAny asks the leaders in random order until one has jobs.
func lockAtAny(led map[int32][]int32, lock func(leader int32) (lockResult, error)) (_ lockResult, failure error) {
	leaders := slices.Collect(maps.Keys(led))
	for _, i := range rand.Perm(len(leaders)) {
		locked, err := lock(leaders[i])
		if err == nil && len(locked.Parts) > 0 {
			return locked, nil
		}
		failure = cmp.Or(failure, err)
	}
	return lockResult{}, failure
}

// waitAndLock serves a fetch of which this node is the only leader.
func (g *Gateway) waitAndLock(ctx context.Context, partitions []int32, request lockRequest) (lockResult, error) {
	waiting, cancel := g.untilDrained(ctx)
	defer cancel()
	request.Partitions = partitions
	response, err := g.serveLock(waiting, message[lockRequest]{Body: request})
	if len(response.Body.Parts) == 0 && g.draining.Err() != nil {
		err = errStopping
	}
	return response.Body, err
}

// lockAt locks the jobs that a leader has now.
func (g *Gateway) lockAt(ctx context.Context, topic *broker.Topic, led map[int32][]int32, leader int32, request lockRequest) (lockResult, error) {
	if g.draining.Err() != nil {
		return lockResult{}, errStopping
	}
	if ctx.Err() != nil {
		return lockResult{}, ctx.Err()
	}
	request.Partitions, request.Wait, request.NoWait = led[leader], retryPauseMin, true
	if leader == g.Broker.NodeID() {
		response, err := g.serveLock(ctx, message[lockRequest]{Body: request})
		return response.Body, err
	}
	if len(led) > 1 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, silentLeaderTime, fail(extension.ErrUnavailable, "broker %d does not respond", leader))
		defer cancel()
	}
	return g.lockAtPeer(ctx, topic, leader, request)
}

// lockAtPeer locks jobs at another node. That node does not learn of a cancellation and may still lock jobs, so the call
// goes on and releases them.
func (g *Gateway) lockAtPeer(ctx context.Context, topic *broker.Topic, leader int32, request lockRequest) (lockResult, error) {
	type outcome struct {
		locked lockResult
		err    error
	}
	limit := g.forwarding.to(leader).calls
	if err := limit.take(ctx); err != nil {
		return lockResult{}, fail(extension.ErrUnavailable, "waiting to forward to broker %d: %v", leader, err)
	}
	done := make(chan outcome)
	go func() {
		response, err := g.calls.lock.forward(g.closing, leader, message[lockRequest]{Body: request})
		limit.give()
		select {
		case done <- outcome{response.Body, err}:
		case <-ctx.Done():
			_ = g.run(g.closing, giveBackTime, func(ctx context.Context) error { // after a failure, the locks expire
				g.settle(ctx, topic, request.Worker, response.Body.givenBack(nil), nil)
				return nil
			})
		}
	}()
	select {
	case o := <-done:
		return o.locked, o.err
	case <-ctx.Done():
		if silent, ok := errors.AsType[*extension.Error](context.Cause(ctx)); ok {
			return lockResult{}, silent
		}
		return lockResult{}, ctx.Err()
	}
}

// givenBack returns a postponement without delay for each locked job that is not in seen.
func (l *lockResult) givenBack(seen map[receipt]bool) (jobs []settlement) {
	for _, part := range l.Parts {
		for _, a := range part.Ranges {
			for offset := a.First; offset <= a.Last; offset++ {
				if r := (receipt{part.Partition, offset, l.Lease}); !seen[r] {
					jobs = append(jobs, settlement{r, share.Ack{First: offset, Last: offset, Type: share.Postpone}})
				}
			}
		}
	}
	return jobs
}

func (g *Gateway) serveLock(ctx context.Context, request message[lockRequest]) (response message[lockResult], err error) {
	q, result := &request.Body, &response.Body
	l, err := g.leases.take(g.Broker, leaseKey{q.Worker, q.Epoch})
	if err != nil {
		return response, queueError(err)
	}
	fetch := broker.ShareFetch{RecordsMax: q.JobsMax, BytesMax: q.BytesMax, Exact: true, Wait: q.Wait, AuthorizedIndex: q.AuthorizedIndex}
	if q.NoWait {
		fetch.Wait = 0
	}
	if q.Watch {
		fetch.Watch, fetch.RecordsMax = true, 1
		var cancel context.CancelFunc
		ctx, cancel = g.untilDrained(ctx)
		defer cancel()
	}
	for _, p := range q.Partitions {
		fetch.Partitions = append(fetch.Partitions, broker.SharePartition{Topic: q.Worker.Topic, Partition: p})
	}
	records, jobs := l.session.Fetch(ctx, fetch), int64(0)
	defer records.Release()
	for _, part := range records.Parts {
		if err = cmp.Or(err, part.Err); len(part.Acquired) > 0 {
			result.Parts = append(result.Parts, lockedPart{part.Partition, part.Bytes, part.Acquired})
		}
		for _, a := range part.Acquired {
			jobs += a.Last - a.First + 1
		}
	}
	result.LockMillis, result.Offered = l.session.LockMillis(), records.Offered
	result.Watched = q.Watch && g.draining.Err() == nil
	if result.Lease = g.leases.grant(l, jobs); jobs == 0 && err != nil {
		return response, queueError(err)
	}
	if jobs == 0 && records.Reauthorize {
		return response, fail(extension.ErrUnavailable, "the metadata has changed since the request was authorized")
	}
	return response, nil
}

// delivery reads the records of locked jobs, one page at a time.
type delivery struct {
	*session
	group  string
	topic  *broker.Topic
	locked lockResult
	use    func(extension.Job) error
	// failed is a temporary error or a loss of access, which further reads would meet too.
	failed error
	// seen has the jobs that were passed to use, and unreadable a renewal with the reason for those among them that had an error.
	seen       map[receipt]bool
	unreadable []settlement
	// inHand is the job for which use has not returned, or zero.
	inHand receipt
}

// finish is deferred. It gives back the jobs that the worker did not get, and tells the leader why a job was unreadable,
// so that the job has a reason when it dies. If use did not return, it releases the job in hand, and a panic then
// continues. After a failure, the locks expire.
func (d *delivery) finish(ctx context.Context) {
	jobs := append(d.locked.givenBack(d.seen), d.unreadable...)
	if d.inHand != (receipt{}) {
		reason := "the frontend called runtime.Goexit"
		if cause := recover(); cause != nil {
			defer panic(cause) // the stack still has the frames of the first panic
			reason = fmt.Sprint("the frontend panicked: ", cause)
		}
		release := share.Ack{First: d.inHand.Offset, Last: d.inHand.Offset, Type: share.Release, Reason: share.CutReason(reason)}
		jobs = append(jobs, settlement{d.inHand, release})
	}
	if len(jobs) > 0 {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), giveBackTime)
		defer cancel()
		d.g.settle(ctx, d.topic, worker{d.group, d.topic.ID, d.security.Principal()}, jobs, nil)
	}
}

// deliver calls use for the locked offsets of a partition, except those that cannot be read at the moment.
func (d *delivery) deliver(ctx context.Context, part *lockedPart) error {
	var holding admission.Holding
	defer d.g.Memory.Give(&holding)
	var page extension.Page
	for _, a := range part.Ranges {
		for offset := a.First; offset <= a.Last; offset++ {
			id := receipt{part.Partition, offset, d.locked.Lease}
			job := extension.Job{Record: extension.Record{Offset: offset}, Partition: part.Partition, DeliveryCount: int(a.Count),
				Receipt: id.String(), Lock: time.Duration(d.locked.LockMillis) * time.Millisecond}
			if offset >= page.Next {
				d.g.Memory.Give(&holding)
				page, job.Err = d.readFrom(ctx, part, offset, &holding)
			}
			if d.failed != nil {
				return nil
			}
			if i, found := slices.BinarySearchFunc(page.Records, offset, func(r extension.Record, offset int64) int { return cmp.Compare(r.Offset, offset) }); found {
				job.Record = page.Records[i]
			} else if job.Err == nil {
				job.Err = fail(extension.ErrNotFound, "there is no readable record at offset %d", offset)
			}
			if job.Err != nil {
				renewal := share.Ack{First: offset, Last: offset, Type: share.Renew, Reason: share.CutReason("cannot read the job: " + job.Err.Error())}
				d.unreadable = append(d.unreadable, settlement{id, renewal})
			}
			d.seen[id], d.inHand = true, id
			err := d.use(job)
			d.inHand = receipt{}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

func (d *delivery) readFrom(ctx context.Context, part *lockedPart, offset int64, holding *admission.Holding) (page extension.Page, err error) {
	if d.failed != nil {
		return page, d.failed
	}
	// The group's isolation level has chosen the offsets. Only tiered storage makes the fetch wait.
	request := fetchRequest{Topic: d.topic.ID, Partition: part.Partition, Offset: offset, Wait: fetchWaitMax, BytesMax: min(part.Bytes, pageBytesMax), Uncommitted: true, Probe: d.conn != nil}
	limits := pageLimits{bytesMax: pageBytesMax, recordsMax: int(part.Ranges[len(part.Ranges)-1].Last - offset + 1)}
	err = public(ctx, d.g.run(ctx, operationTimeout, func(ctx context.Context) (err error) {
		page, err = d.readPage(ctx, d.topic, request, limits, holding, func(bytes int) error {
			d.security.Owe(security.FetchRate, d.clientID, float64(bytes)) // the jobs are already locked
			return nil
		})
		return err
	}))
	if err == nil && page.Next <= offset {
		err = fail(extension.ErrUnavailable, "offset %d could not be read in time", offset)
	}
	if err == nil { // the read may have waited for newer ACLs, and has checked only those of the topic
		if _, _, denied := d.worker(d.group, d.topic.Name); errors.Is(public(ctx, denied), extension.ErrDenied) {
			err = public(ctx, denied)
		}
	}
	revoked := errors.Is(err, extension.ErrDenied) || errors.Is(err, extension.ErrUnauthenticated)
	if revoked || errors.Is(err, extension.ErrUnavailable) || err != nil && ctx.Err() != nil {
		d.failed = err
	}
	return page, err
}
