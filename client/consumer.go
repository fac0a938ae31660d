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
	// committed at once, also with ManualCommit. Partitions and topics that are created later are read from their beginning.
	Start Position
	// ManualCommit leaves commits to the application. By default the records that a later Poll has confirmed are
	// committed every 5 seconds, before a partition is given up, and by Close.
	ManualCommit bool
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

// Consumer reads records. Only one goroutine may use it at a time, except for Lag; cancel the context to interrupt Poll.
type Consumer struct {
	client  *Client
	config  ConsumerConfig
	ctx     context.Context
	cancel  context.CancelCauseFunc
	conns   *pool
	member  *member       // nil without a group
	pattern *topicPattern // nil without TopicPattern
	inbox   inbox
	timer   *time.Timer // schedules the next reconcile

	positions atomic.Pointer[[]*progress] // for Lag

	view         *snapshot         // that the last reconcile saw
	topics       []string          // that a consumer without a group reads in full, sorted
	firstTopics  map[[16]byte]bool // the topics that existed when a member was created
	cursors      []*cursor
	hidden       map[wire.Partition]*cursor // without a group, those of denied topics
	unconfirmed  []*cursor                  // those of which the last Poll returned records
	feeds        map[string]*feed           // by broker address
	decoder      decoder
	errs         []error // for Poll to report
	lastCommit   time.Time
	commitStall  stallTimer // of automatic commits
	ending       *outcome   // of the transaction that is being ended with this consumer's offsets
	polled       pollSpan   // since the last transaction ended
	interrupted  bool       // the last reconcile ran into the deadline of Poll
	lostPolled   bool       // a partition was revoked whose cursor was polled
	patternIsNew bool       // the group had no offsets in the topics of TopicPattern
	inCallback   bool       // OnRevoked or OnLost is running
	closed       bool       // Close was called
}

// NewConsumer returns a consumer with its own connections. The topics must exist. The start positions are resolved
// before it returns, unless the group already has members. A group's partitions are assigned during Poll.
func (c *Client) NewConsumer(ctx context.Context, config ConsumerConfig) (*Consumer, error) {
	if err := config.normalize(); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalidRequest, err)
	}
	s := &Consumer{client: c, config: config, topics: config.Topics, feeds: map[string]*feed{}, lastCommit: time.Now()}
	err := s.watchPattern(ctx)
	if err == nil {
		err = s.initCursors(ctx)
	}
	if err != nil {
		c.metadata.removePattern(s.pattern)
		return nil, err
	}
	if config.Group != "" && config.commitsStart() {
		s.commitStartBeforeJoining(ctx)
	}
	s.publishPositions()
	s.decoder.memory.reuse = config.ReuseRecords
	s.inbox.wake = newSignal()
	s.ctx, s.cancel = context.WithCancelCause(c.ctx)
	context.AfterFunc(s.ctx, s.inbox.wake.notify)
	s.conns = newPool(s.ctx, c, s.inbox.onPush)
	s.timer = time.AfterFunc(0, s.inbox.invalidate)
	if config.Group != "" {
		s.member = startMember(s)
	}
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
	case c.Group == "" && (c.OnRevoked != nil || c.OnLost != nil):
		return errors.New("OnRevoked and OnLost need a Group")
	case max(len(c.Group), len(c.InstanceID), len(c.TopicPattern), len(c.Rack)) > math.MaxInt16:
		return errors.New("group name, InstanceID, TopicPattern or Rack is too long")
	case c.MaxPollInterval < 0 || c.MaxPollRecords < 0 || c.PrefetchBytes < 0:
		return errors.New("negative MaxPollInterval, MaxPollRecords or PrefetchBytes")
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
//
// If a deadline interrupts a rebalance or an offset lookup, the next Poll may exceed its own by up to a second
// to finish it.
func (s *Consumer) Poll(ctx context.Context) ([]Record, error) {
	if s.inCallback {
		return nil, errInCallback
	}
	if s.member != nil {
		s.member.polls.Add(1)
		defer s.member.polls.Add(1)
	}
	if ctx.Err() == nil {
		s.confirmAll()
		s.polled.last = time.Now()
	}
	for {
		if s.ctx.Err() != nil {
			return nil, ErrClosed
		}
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		if err := s.followTransaction(); err != nil {
			return nil, err
		}
		if s.inbox.stale.Swap(false) || s.view != s.client.metadata.current.Load() {
			if err := s.reconcile(ctx); err != nil {
				return nil, err
			}
		}
		if len(s.errs) > 0 {
			err := errors.Join(s.errs...)
			s.errs = nil
			return nil, err
		}
		if records := s.decode(); len(records) > 0 {
			if s.polled.first.IsZero() {
				s.polled.first = time.Now()
			}
			s.client.counters.recordsConsumed.Add(int64(len(records)))
			return records, nil
		}
		select {
		case <-s.inbox.wake:
		case <-s.view.replaced:
		case <-ctx.Done():
		}
	}
}

// Assignment returns the partitions that the consumer reads. It changes only during Poll.
func (s *Consumer) Assignment() []TopicPartition { return partitionsOf(s.cursors) }

// Offsets returns the next offset to be read in each assigned partition whose position is known.
func (s *Consumer) Offsets() map[TopicPartition]int64 {
	offsets := map[TopicPartition]int64{}
	for _, c := range s.cursors {
		if c.resolved() {
			offsets[c.TopicPartition] = c.next.value
		}
	}
	return offsets
}

// Seek makes the next Poll continue an assigned partition at a position. It also sets what Commit commits.
func (s *Consumer) Seek(ctx context.Context, partition TopicPartition, to Position) error {
	i := slices.IndexFunc(s.cursors, func(c *cursor) bool { return c.TopicPartition == partition })
	if i < 0 {
		return &PartitionError{partition, ErrNotAssigned}
	}
	moved := *s.cursors[i]
	moved.next, moved.history, moved.feed, moved.retryAt = to, epochHistory{}, nil, time.Time{}
	if err := s.client.retry(ctx, func(ctx context.Context) error { return s.client.resolve(ctx, []*cursor{&moved}) }); err != nil {
		return err
	}
	*s.cursors[i] = moved
	s.cursors[i].publish()
	s.inbox.invalidate()
	return nil
}

func (s *Consumer) cursorsWhere(keep func(*cursor) bool) []*cursor {
	return slices.DeleteFunc(slices.Clone(s.cursors), func(c *cursor) bool { return !keep(c) })
}

// Close commits the confirmed records (unless ManualCommit is set), leaves the group and releases the consumer. The group
// gets the records of the last Poll again, unless Commit was called. A static member keeps its partitions until its
// session expires. If ctx has already ended, Close takes up to 5 seconds.
func (s *Consumer) Close(ctx context.Context) (err error) {
	if s.inCallback {
		return errInCallback
	}
	ctx, cancel := closingContext(ctx)
	defer cancel()
	if s.member != nil && !s.closed {
		s.closed = true
		err = s.commitInClose(ctx)
		s.revokeInClose(ctx)
	}
	if s.member != nil && s.ctx.Err() == nil {
		s.member.close(ctx)
	}
	s.cancel(ErrClosed)
	s.timer.Stop()
	s.client.metadata.removePattern(s.pattern)
	s.conns.wait()
	s.decoder.reader.Close()
	s.decoder.memory.ballast = ballastHolder{}
	return err
}
