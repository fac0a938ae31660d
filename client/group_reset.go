package client

// A reset is planned by package offsetreset, as those of the command line and the console are. It is then stored with
// one commit from outside the group, which the coordinator rejects whole if a member has joined in the meantime.
//
// The command shows a plan and waits for --execute. A program has nobody to read the plan, so what the command
// points out there, a new group or an offset outside the log, is an error unless ResetConfig allows it.

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"ringlog/group/offsetreset"
	"ringlog/internal/base/seek"
	wire "ringlog/internal/nativewire"
)

// ErrGroupActive means that the group has members, which would overwrite a reset.
var ErrGroupActive = offsetreset.ErrActive

// ResetConfig says which offsets ResetOffsets moves, and where. It needs Topics, Partitions or AllCommitted.
type ResetConfig struct {
	// To is the new position in Topics or AllCommitted. The default is Earliest().
	To Position
	// Topics selects every partition of these topics.
	Topics []string
	// Partitions selects single partitions, each with its own position. It overrides To.
	Partitions map[TopicPartition]Position
	// AllCommitted selects every partition in which the group has an offset. It excludes Topics and Partitions.
	AllCommitted bool
	// Clamp moves an AtOffset outside the log to the nearer end. Otherwise the error is ErrOffsetOutOfRange.
	Clamp bool
	// CreateGroup sets the offsets of a group that does not exist yet. Otherwise the error is ErrUnknownGroup.
	CreateGroup bool
	// DryRun returns the changes without storing them.
	DryRun bool
}

// OffsetChange is the reset of one partition.
type OffsetChange struct {
	TopicPartition
	// From is -1 if the group had no offset.
	From, To int64
}

// String returns the partition with both offsets.
func (c OffsetChange) String() string {
	return fmt.Sprintf("%s: from %d to %d", c.TopicPartition, c.From, c.To)
}

// ResetOffsets sets the committed offsets of a group, and returns the changes sorted by topic and partition. It checks
// all partitions before it changes any. The error is ErrGroupActive if the group has members.
func (c *Client) ResetOffsets(ctx context.Context, group string, config ResetConfig) ([]OffsetChange, error) {
	r := &reset{ResetConfig: config, client: c, group: &coordinator{client: c, conns: c.conns, group: group}, topics: map[string]*wire.Topic{}}
	changes, err := r.plan(ctx)
	if err == nil && !config.DryRun {
		err = r.commit(ctx, changes)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot reset offsets of group %.300q: %w", group, err)
	}
	return changes, nil
}

// reset is one call of ResetOffsets.
type reset struct {
	ResetConfig
	client *Client
	group  *coordinator
	topics map[string]*wire.Topic // as planned, so that a recreated topic does not get the offsets of the old one
}

func (r *reset) validate() error {
	switch selected := len(r.Topics)+len(r.Partitions) > 0; {
	case r.AllCommitted && selected:
		return fmt.Errorf("%w: ResetConfig.AllCommitted cannot be combined with Topics or Partitions", ErrInvalidRequest)
	case !r.AllCommitted && len(r.Topics) == 0 && selected && r.To != Earliest():
		return fmt.Errorf("%w: ResetConfig.To needs Topics or AllCommitted; each entry of Partitions has its own position", ErrInvalidRequest)
	case !r.AllCommitted && !selected:
		return fmt.Errorf("%w: ResetConfig selects no partition; set AllCommitted, Topics or Partitions", ErrInvalidRequest)
	}
	for _, to := range append(slices.Collect(maps.Values(r.Partitions)), r.To) {
		if err := to.check(); err != nil {
			return err
		}
		at := seek.Position{Kind: seek.Time, At: time.UnixMilli(to.value)}
		if to.kind == atTime && at.InFuture(time.Now()) {
			return fmt.Errorf("%w: %s is in the future; for the end of the log, use Latest()", ErrInvalidRequest, at.At.UTC().Format(time.RFC3339))
		}
	}
	return nil
}

func (r *reset) target(p TopicPartition) Position {
	if to, given := r.Partitions[p]; given {
		return to
	}
	return r.To
}

// selection returns the rows of Topics and Partitions, each partition once.
func (r *reset) selection(ctx context.Context) (rows []offsetreset.Row, err error) {
	selected := map[TopicPartition]bool{}
	for p := range r.Partitions {
		if p.Partition < 0 {
			return nil, &PartitionError{p, ErrUnknownTopic}
		}
		selected[p] = true
	}
	for _, topic := range r.Topics {
		count, err := resetLogs{r}.Partitions(ctx, topic)
		if err != nil {
			return nil, err
		}
		for i := range int32(count) {
			selected[TopicPartition{topic, i}] = true
		}
	}
	for p := range selected {
		rows = append(rows, offsetreset.Row{Topic: p.Topic, Partition: p.Partition})
	}
	return rows, nil
}

// current returns the group as it is before the reset.
func (r *reset) current(ctx context.Context) (g offsetreset.Group, err error) {
	described, err := r.client.fetchGroup(ctx, r.group)
	if err != nil {
		return g, err
	}
	g = offsetreset.Group{ID: r.group.group, Exists: described.Type != "", Active: len(described.Members) > 0}
	if !g.Exists && !r.CreateGroup {
		return g, fmt.Errorf("%w; to create it, set CreateGroup", ErrUnknownGroup)
	}
	for _, t := range described.Topics {
		for i, offset := range t.Committed {
			if offset >= 0 {
				g.Add(t.Name, int32(i), offset)
			}
		}
	}
	return g, nil
}

func (r *reset) plan(ctx context.Context) (changes []OffsetChange, err error) {
	if err := r.validate(); err != nil {
		return nil, err
	}
	g, err := r.current(ctx)
	if err != nil {
		return nil, err
	}
	rows, err := r.selection(ctx)
	if err != nil {
		return nil, err
	}
	// With a target of kind Time, the plan takes each partition's offset from resetLogs, which resolves any Position.
	plan, err := offsetreset.New(ctx, resetLogs{r}, g, offsetreset.Request{Rows: rows, To: &seek.Position{Kind: seek.Time}})
	if missing, is := errors.AsType[offsetreset.NoPartition](err); is {
		return nil, &PartitionError{TopicPartition{missing.Topic, missing.Partition}, ErrUnknownTopic}
	}
	switch {
	case errors.Is(err, ErrGroupActive):
		return nil, ErrGroupActive
	case errors.Is(err, offsetreset.ErrNoOffsets):
		return nil, fmt.Errorf("%w: the group %w; select Topics or Partitions", ErrInvalidRequest, offsetreset.ErrNoOffsets)
	case err != nil:
		return nil, err
	}
	for _, row := range plan.Rows {
		change := OffsetChange{TopicPartition{row.Topic, row.Partition}, -1, row.To}
		if row.From != nil {
			change.From = *row.From
		}
		// Other positions are outside the log only if retention has just passed them.
		if row.Asked != nil && r.target(change.TopicPartition).kind == atOffset && !r.Clamp {
			err := fmt.Errorf("%w: %d is not between %d and %d; to use the nearer end, set Clamp", ErrOffsetOutOfRange, *row.Asked, row.Earliest, row.Latest)
			return nil, &PartitionError{change.TopicPartition, err}
		}
		changes = append(changes, change)
	}
	return changes, nil
}

func (r *reset) commit(ctx context.Context, changes []OffsetChange) error {
	cursors := make([]*cursor, len(changes))
	for i, change := range changes {
		cursors[i] = newCursor(r.topics[change.Topic], change.Partition, AtOffset(change.To))
	}
	err := r.client.retryWhileTopicsExist(ctx, cursors, func(ctx context.Context, cursors []*cursor) error {
		var response wire.Positions
		request := &wire.GroupOffsets{Member: wire.Member{Group: r.group.group, Epoch: -1}, Positions: positionsOf(cursors)}
		if err := r.group.call(ctx, wire.KindCommit, request, &response); err != nil {
			return err
		}
		return applyPositions(cursors, &response, func(*cursor, int64) {})
	})
	if errors.Is(err, ErrFenced) {
		return ErrGroupActive
	}
	return err
}

// resetLogs implements offsetreset.Logs.
type resetLogs struct{ *reset }

func (r resetLogs) Partitions(ctx context.Context, topic string) (int, error) {
	if r.topics[topic] == nil {
		t, err := r.client.topic(ctx, topic)
		if err != nil {
			return 0, err
		}
		r.topics[topic] = t
	}
	return len(r.topics[topic].Leaders), nil
}

// Describe resolves the targets before the bounds, so that a growing log cannot put a target past its end.
func (r resetLogs) Describe(ctx context.Context, topic string, partitions []int32, _ seek.Position) ([]offsetreset.Log, error) {
	targets, bounds := make([]*cursor, len(partitions)), make([]logBounds, len(partitions))
	for i, p := range partitions {
		targets[i], bounds[i] = newCursor(r.topics[topic], p, r.target(TopicPartition{topic, p})), newLogBounds(r.topics[topic], p)
	}
	if err := r.client.retryWhileTopicsExist(ctx, targets, r.client.resolve); err != nil {
		return nil, err
	}
	if err := r.client.resolveBounds(ctx, bounds); err != nil {
		return nil, err
	}
	logs := make([]offsetreset.Log, len(partitions))
	for i := range logs {
		logs[i].Start, logs[i].End = bounds[i].offsets()
		logs[i].ByTime = targets[i].next.value
	}
	return logs, nil
}
