package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync/atomic"
	"time"

	wire "ringlog/internal/nativewire"
)

var errConcurrentPoll = fmt.Errorf("%w: another goroutine is in Poll", ErrInvalidRequest)

// ConsumerConfig configures a Consumer. It needs at least one of Topics, TopicPattern and Partitions.
type ConsumerConfig struct {
	// Topics are read in full, or shared with the other members of Group. New partitions are picked up.
	Topics []string
	// TopicPattern adds to Topics each topic whose whole name matches this regular expression, including those that
	// are created later. Names that start with "__", and topics that the ACLs hide, are left out.
	TopicPattern string
	// Partitions overrides Start for single partitions. Without a group, they are read in addition to Topics.
	Partitions map[TopicPartition]Position
	// Group is the consumer group to join.
	Group string
	// InstanceID makes the member static: after Close, its partitions wait until the session timeout for the next
	// consumer with that ID, which takes them over without a rebalance.
	InstanceID string
	// Rack reads each partition from an in-sync replica with that broker.rack, if there is one.
	Rack string
	// Start is where to begin in Topics if the group has no committed offset. Default Earliest(). Any other start is
	// committed at once, also with ManualCommit, unless it is past the end, which gives ErrOffsetOutOfRange. Partitions
	// and topics that are created later are read from their beginning.
	Start Position
	// ManualCommit leaves commits to the application. By default the records that a later Poll has confirmed are
	// committed every 5 seconds, before a partition is given up, and by Close.
	ManualCommit bool
	// OnAssigned is called in Poll with the partitions that the member has gained, before any of their records is
	// returned. It may Seek and Pause them. Its context is like that of OnRevoked. After a panic it is called again.
	OnAssigned PartitionsFunc
	// OnRevoked is called before the member gives up partitions, in a rebalance and in Close. The group waits for it, so
	// it can finish the work on them and commit. In Poll, its context ignores Poll's deadline: it ends after
	// MaxPollInterval, or 5 seconds after Poll is canceled.
	OnRevoked PartitionsFunc
	// OnLost is called instead if the member has already lost the partitions, so that a commit fails. Default OnRevoked.
	OnLost PartitionsFunc
	// ReuseRecords saves allocations: each Poll overwrites the slice, keys, values and headers that the last one returned.
	ReuseRecords bool
	// MaxPollInterval is how long a member may go without polling before it loses its partitions. Default 5 minutes.
	MaxPollInterval time.Duration
	// MaxPollRecords bounds the records that one Poll returns. Default 500.
	MaxPollRecords int
	// PrefetchBytes is how far each broker may send ahead of Poll. Default 4 MiB.
	PrefetchBytes int
}

// Consumer reads records. One goroutine at a time may call Poll. Any goroutine may call the other methods, also during Poll.
type Consumer struct {
	client        *Client
	config        ConsumerConfig
	ctx           context.Context
	cancel        context.CancelCauseFunc
	conns         *pool
	member        *member       // nil without a group
	pattern       *topicPattern // nil without TopicPattern
	unwatchTopics func()
	inbox         inbox
	timer         *time.Timer // schedules the next reconcile

	open       context.Context // ends when Close begins
	beginClose context.CancelCauseFunc
	closing    atomic.Bool
	closed     chan struct{} // when Close has finished
	closeErr   error         // set before closed

	positions         atomic.Pointer[[]*progress]    // for Lag
	contexts          atomic.Pointer[recordContexts] // for RecordContext
	callbackGoroutine atomic.Pointer[string]

	// The locks are taken in this order.
	polling        waitLock // held by Poll, and for good by Close
	committing     waitLock // held by a commit for all its attempts
	commitInFlight waitLock // held until a commit's response arrives
	state          waitLock // guards the fields below; nobody holds it during a request

	view            *snapshot                // that the last reconcile saw
	topics          []string                 // that a consumer without a group reads in full, sorted
	firstTopics     map[[16]byte]int         // the partition counts of the topics that existed when a member was created
	groupOffsets    map[wire.Partition]int64 // the last that were seen, in case the group is lost
	topicIDs        map[string]topicIdentity // of the topics that were assigned to the member
	cursors         []*cursor
	hidden          map[wire.Partition]*cursor // without a group, those of denied topics
	unconfirmed     []*cursor                  // those of which the last Poll returned records
	feeds           map[string]*feed           // by broker address
	decoder         decoder
	errs            []error // for Poll to report
	lastPoll        time.Time
	lastCommit      time.Time
	autoCommit      *autoCommit // whose result Poll has not taken yet
	handoverErr     error       // of the last commit before a revocation
	commitStall     stallTimer  // of automatic commits
	retries         backoff     // of reconcile
	retryAt         time.Time   // when the next retry of reconcile is due
	sharedRetryAt   time.Time   // that was last given to a cursor
	callback        *runningCallback
	announceAt      time.Time // when OnAssigned may be called again after a panic
	ending          participation
	input           pendingInput
	lostPolled      bool // a partition was revoked whose polled records the group will read again
	hasSkipped      bool // a cursor has skipped set
	patternIsNew    bool // the group had no offsets in the topics of TopicPattern
	rewoundForClose bool // the cursors are at the confirmed positions
}

// NewConsumer returns a consumer with its own connections. The topics must exist. The start positions are resolved
// before it returns, and a group without members has stored them. A group's partitions are assigned during Poll.
func (c *Client) NewConsumer(ctx context.Context, config ConsumerConfig) (*Consumer, error) {
	if err := config.normalize(); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalidRequest, err)
	}
	for _, start := range append(slices.Collect(maps.Values(config.Partitions)), config.Start) {
		if err := start.check(); err != nil {
			return nil, err
		}
	}
	s := &Consumer{client: c, config: config, topics: config.Topics, feeds: map[string]*feed{}, lastCommit: time.Now()}
	s.polling, s.committing, s.commitInFlight, s.state = newWaitLock(), newWaitLock(), newWaitLock(), newWaitLock()
	s.closed, s.topicIDs = make(chan struct{}), map[string]topicIdentity{}
	err := s.watchTopics(ctx)
	if err == nil {
		err = s.initCursors(ctx)
	}
	if err == nil && config.Group != "" && config.commitsStart() {
		err = s.commitStartBeforeJoining(ctx)
	}
	if err != nil {
		s.unwatchTopics()
		return nil, err
	}
	s.publishPositions()
	s.decoder.memory.reuse = config.ReuseRecords
	s.inbox.wake = newSignal()
	s.ctx, s.cancel = context.WithCancelCause(c.ctx)
	s.open, s.beginClose = context.WithCancelCause(s.ctx)
	context.AfterFunc(s.open, s.inbox.wake.notify)
	s.conns = newPool(s.ctx, c, s.inbox.onPush)
	s.timer = time.AfterFunc(0, s.inbox.invalidate)
	if config.Group != "" {
		if config.ManualCommit {
			s.input.trace = ledgers.addInput(c, config.Group)
		}
		s.member = startMember(s)
	}
	release, err := c.adopt(s.Close)
	if err != nil {
		_ = s.Close(ctx)
		return nil, err
	}
	context.AfterFunc(s.ctx, release)
	return s, nil
}

func (c *ConsumerConfig) normalize() error {
	switch {
	case len(c.Topics)+len(c.TopicPattern)+len(c.Partitions) == 0:
		return errors.New("set Topics, TopicPattern or Partitions")
	case c.Group != "" && len(c.Topics)+len(c.TopicPattern) == 0:
		return errors.New("a group needs Topics or TopicPattern")
	case c.Group == "" && c.InstanceID != "":
		return errors.New("an InstanceID needs a Group")
	case c.Group == "" && (c.OnAssigned != nil || c.OnRevoked != nil || c.OnLost != nil):
		return errors.New("OnAssigned, OnRevoked and OnLost need a Group")
	}
	if err := cmp.Or(
		checkLength("Group", c.Group, math.MaxInt16),
		checkLength("InstanceID", c.InstanceID, math.MaxInt16),
		checkLength("TopicPattern", c.TopicPattern, math.MaxInt16),
		checkLength("Rack", c.Rack, math.MaxInt16),
		checkTimeout("MaxPollInterval", c.MaxPollInterval),
		checkNotNegative("MaxPollRecords", c.MaxPollRecords),
		checkNotNegative("PrefetchBytes", c.PrefetchBytes),
	); err != nil {
		return err
	}
	if c.Group == "" && c.MaxPollInterval != 0 {
		return errors.New("a MaxPollInterval needs a Group")
	}
	for p := range c.Partitions {
		if c.Group != "" && c.TopicPattern == "" && !slices.Contains(c.Topics, p.Topic) {
			return fmt.Errorf("Partitions has %v, but a group reads only its Topics", p)
		}
	}
	c.Topics = slices.Compact(slices.Sorted(slices.Values(c.Topics)))
	c.Partitions = maps.Clone(c.Partitions)
	c.MaxPollInterval = min(cmp.Or(c.MaxPollInterval, 5*time.Minute), math.MaxInt32*time.Millisecond)
	c.MaxPollRecords = cmp.Or(c.MaxPollRecords, 500)
	c.PrefetchBytes = min(cmp.Or(c.PrefetchBytes, 4<<20), 1<<30)
	return nil
}

func (c *ConsumerConfig) startOf(p TopicPartition) Position {
	if start, ok := c.Partitions[p]; ok {
		return start
	}
	return c.Start
}

// readsDirectly reports whether an entry of Partitions adds a partition to those of Topics.
func (s *Consumer) readsDirectly(p TopicPartition) bool {
	_, inFull := slices.BinarySearch(s.topics, p.Topic)
	return s.config.Group == "" && !inFull
}

// Poll waits for records and returns them, in order within each partition. They belong to the caller, unless
// ReuseRecords is set. Records that arrived together share an allocation, so clone a value to keep a few of many.
//
// Calling Poll confirms that the records of earlier calls are processed, unless ctx has already ended.
//
// Poll returns either records or an error, and may be called again after any error except ErrClosed. After
// ErrOffsetOutOfRange the partition continues at its earliest record, or at its end if the offset was past the end
// and Start is Latest(). After ErrDiverged it continues at the first record that differs.
//
// Poll keeps waiting through an outage, which goes to Config.Logger.
func (s *Consumer) Poll(ctx context.Context) (records []Record, err error) {
	switch {
	case s.calledByCallback():
		return nil, errInCallback
	case s.open.Err() != nil:
		return nil, ErrClosed
	case !s.polling.tryAcquire():
		return nil, cmp.Or(context.Cause(s.open), errConcurrentPoll)
	}
	defer func() { s.hookPolled(ctx, records) }() // without the locks, so that the hook may use the consumer
	defer s.polling.release()
	s.state.lock()
	defer s.state.release()
	records, err = s.poll(ctx)
	if err != nil && s.open.Err() != nil {
		err = ErrClosed
	}
	return records, err
}

func (s *Consumer) poll(ctx context.Context) ([]Record, error) {
	if ctx.Err() == nil {
		s.confirmAll()
		s.notePoll(false)
		s.lastPoll = time.Now()
	}
	if s.callback != nil {
		if err := s.awaitOverdueCallback(ctx); err != nil {
			return nil, err
		}
	}
	if s.member != nil {
		s.member.polls.Add(1)
		defer s.member.polls.Add(1)
	}
	for {
		if err := s.mayPoll(ctx); err != nil {
			return nil, err
		}
		if s.inbox.stale.Swap(false) || s.view != s.client.metadata.current.Load() {
			if err := cmp.Or(s.reconcile(ctx), context.Cause(s.open), s.followTransaction()); err != nil {
				return nil, err
			}
			if s.member != nil && len(s.errs) == 0 && s.member.losesPartitions() { // during a slow callback
				continue
			}
		}
		if len(s.errs) > 0 {
			err := errors.Join(s.errs...)
			s.errs = nil
			return nil, err
		}
		if records := s.decode(); len(records) > 0 {
			s.notePoll(true)
			s.client.counters.recordsConsumed.Add(int64(len(records)))
			return records, nil
		}
		replaced := s.view.replaced
		s.unlocked(func() {
			select {
			case <-s.inbox.wake:
			case <-replaced:
			case <-ctx.Done():
			}
		})
	}
}

func (s *Consumer) mayPoll(ctx context.Context) error {
	if s.open.Err() != nil {
		return ErrClosed
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return s.awaitTransaction(ctx)
}

func (s *Consumer) notePoll(returnsRecords bool) {
	if s.member != nil {
		s.input.notePoll(returnsRecords)
	}
}

// Assignment returns the partitions that the consumer reads. It changes only during Poll.
func (s *Consumer) Assignment() []TopicPartition {
	s.state.lock()
	defer s.state.release()
	return partitionsOf(s.cursors)
}

// Offsets returns the next offset to be read in each assigned partition whose position is known.
func (s *Consumer) Offsets() map[TopicPartition]int64 {
	s.state.lock()
	defer s.state.release()
	offsets := map[TopicPartition]int64{}
	for _, c := range s.cursors {
		if c.resolved() {
			offsets[c.TopicPartition] = c.next.value
		}
	}
	return offsets
}

// Seek makes the next Poll continue an assigned partition at a position. It also sets what Commit and
// CommitTransaction commit.
func (s *Consumer) Seek(ctx context.Context, partition TopicPartition, to Position) error {
	if err := to.check(); err != nil {
		return &PartitionError{partition, err}
	}
	if err := s.state.acquire(ctx); err != nil {
		return err
	}
	i := slices.IndexFunc(s.cursors, func(c *cursor) bool { return c.TopicPartition == partition })
	if i < 0 {
		s.state.release()
		return &PartitionError{partition, ErrNotAssigned}
	}
	c := s.cursors[i]
	s.state.release()
	found := &cursor{TopicPartition: partition, id: c.id, next: to}
	if err := s.client.retryWhileTopicsExist(ctx, []*cursor{found}, s.client.resolve); err != nil {
		return err
	}
	if err := s.state.acquire(ctx); err != nil {
		return err
	}
	defer s.state.release()
	if c.revoked {
		return &PartitionError{partition, ErrNotAssigned}
	}
	c.moveTo(found.next.value)
	c.feed, c.retryAt, c.rewoundFrom = nil, time.Time{}, 0
	c.skipped, c.inDoubt, c.unstored = false, false, false
	c.sought = true
	c.publish()
	s.inbox.invalidate()
	return nil
}

func (s *Consumer) cursorsWhere(keep func(*cursor) bool) []*cursor {
	return slices.DeleteFunc(slices.Clone(s.cursors), func(c *cursor) bool { return !keep(c) })
}

// Close commits the confirmed records (unless ManualCommit is set), leaves the group and releases the consumer. The group
// gets the records of the last Poll again, unless Commit was called. A static member keeps its partitions until its
// session expires. If ctx has already ended, Close takes up to 5 seconds.
//
// Close may be called repeatedly, and during Poll, which then returns ErrClosed. A later call returns the result of the
// first, also if Client.Close made that one.
func (s *Consumer) Close(ctx context.Context) error {
	if s.calledByCallback() {
		return errInCallback
	}
	ctx, cancel := closingContext(ctx)
	defer cancel()
	if !s.closing.Swap(true) {
		defer close(s.closed)
		s.closeErr = s.close(ctx)
		return s.closeErr
	}
	select {
	case <-s.closed:
		return s.closeErr
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (s *Consumer) close(ctx context.Context) error {
	defer s.closeInput()
	s.beginClose(ErrClosed)
	defer s.conns.wait()
	defer s.cancel(ErrClosed)
	defer s.timer.Stop()
	defer s.unwatchTopics()
	if err := s.polling.acquire(ctx); err != nil {
		if s.member != nil {
			s.member.heartbeats.warnOfFailedLeave(err)
		}
		return fmt.Errorf("cannot leave the group while Poll waits for a callback: %w", err)
	}
	s.state.lock()
	defer s.state.release()
	s.decoder.reader.Close()
	s.decoder.memory.ballast = ballastHolder{}
	if s.member == nil {
		return nil
	}
	err := s.commitInClose(ctx)
	if s.callback != nil { // Poll has already given up on it
		ended, cancel := context.WithCancelCause(ctx)
		cancel(ErrTimeout)
		err = errors.Join(err, s.awaitCallback(ended))
	}
	if s.callback == nil {
		err = errors.Join(err, s.revokeInClose(ctx))
	}
	for _, c := range s.cursors {
		c.revoked = true
	}
	s.unlocked(func() { s.member.close(ctx) })
	return err
}
