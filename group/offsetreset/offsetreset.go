// Package offsetreset plans a reset of the offsets of a consumer group or a queue, for the command line,
// the console and the native client.
//
// This package is implementation, and can change in any release.
package offsetreset

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"ringlog/internal/base/logend"
	"ringlog/internal/base/seek"
)

// Reasons to reject a reset. Each is a part of the message.
var (
	ErrActive    = errors.New("active members would overwrite them")
	ErrNoOffsets = errors.New("has committed nothing")
	ErrNoShift   = errors.New("has no committed offset to shift")
	ErrTwice     = errors.New("is named twice")
)

// NoPartition is the error for a row whose partition does not exist.
type NoPartition Row

func (e NoPartition) Error() string {
	return fmt.Sprintf("%stopic %q has no partition %d", e.Origin, e.Topic, e.Partition)
}

// Group is the group to reset.
type Group struct {
	ID             string
	Exists, Active bool
	// Offsets are by topic and partition. A queue has -1 where its offset is not known.
	Offsets map[string]map[int32]int64
}

// Add notes an offset.
func (g *Group) Add(topic string, partition int32, offset int64) {
	if g.Offsets == nil {
		g.Offsets = map[string]map[int32]int64{}
	}
	if g.Offsets[topic] == nil {
		g.Offsets[topic] = map[int32]int64{}
	}
	g.Offsets[topic][partition] = offset
}

// Log describes a partition. End is the high watermark, also while transactions are open, as in Kafka's tools.
// ByTime is the first record that is not older than a position of kind seek.Time, or else End.
type Log struct{ Start, End, ByTime int64 }

// Logs gives access to the topics.
type Logs interface {
	// Partitions returns the number of partitions of a topic.
	Partitions(ctx context.Context, topic string) (int, error)
	// Describe returns one Log for each of partitions.
	Describe(ctx context.Context, topic string, partitions []int32, to seek.Position) ([]Log, error)
}

// Walker counts records in partitions of a topic. It returns a result for each walk.
type Walker func(ctx context.Context, topic string, walks map[int32]logend.Walk) (map[int32]logend.Walked, error)

// allPartitions in a Row selects the whole topic.
const allPartitions = -1

// Request says which partitions go where.
type Request struct {
	// Rows select partitions. Without any, those in which the group has offsets are reset.
	Rows []Row
	// To is the target. If it is nil, the offsets move by Shift. If that is nil too, each row has its own To.
	To    *seek.Position
	Shift *int64
	// Walk is needed for Shift and for a target of kind seek.Last, which count records.
	Walk Walker
}

// Plan is what a reset does to a group, or would do.
type Plan struct {
	Group    string `json:"group"`
	Executed bool   `json:"executed"`
	// New says that there is no such group yet, so its name may be misspelt.
	New  bool  `json:"new,omitempty"`
	Rows []Row `json:"partitions"`
	// LeftOut are the partitions of the same topics in which the group has no offset, if the request selects none.
	LeftOut map[string][]int32 `json:"left_out,omitempty"`
}

// Row is one partition of a reset.
type Row struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	From      *int64 `json:"from"` // nil without an offset
	To        int64  `json:"to"`
	Earliest  int64  `json:"earliest"`
	Latest    int64  `json:"latest"`
	// Asked is the target if it is outside the log. To is then the nearer end.
	Asked *int64 `json:"asked,omitempty"`
	// Estimated says that some offsets were taken for records, because they were too many to read or unreadable.
	Estimated bool `json:"estimated,omitempty"`
	// Origin prefixes the errors that concern this row, such as "line 3: ".
	Origin string `json:"-"`
}

// New plans a reset. The rows are sorted by topic and partition.
func New(ctx context.Context, logs Logs, g Group, r Request) (*Plan, error) {
	if g.Active {
		return nil, fmt.Errorf("cannot reset offsets of group %q: %w", g.ID, ErrActive)
	}
	byTopic := map[string][]Row{}
	for _, row := range r.Rows {
		byTopic[row.Topic] = append(byTopic[row.Topic], row)
	}
	if len(r.Rows) == 0 {
		for topic := range g.Offsets {
			byTopic[topic] = []Row{{Topic: topic, Partition: allPartitions}}
		}
	}
	p := &Plan{Group: g.ID, New: !g.Exists, LeftOut: map[string][]int32{}}
	for _, topic := range slices.Sorted(maps.Keys(byTopic)) {
		rows, err := expand(ctx, logs, byTopic[topic])
		if err == nil {
			err = p.place(ctx, logs, topic, rows, g.Offsets[topic], r)
		}
		if err != nil {
			return nil, err
		}
	}
	if len(p.Rows) == 0 {
		return nil, fmt.Errorf("group %q %w", g.ID, ErrNoOffsets)
	}
	return p, nil
}

// expand returns one row for each selected partition of a topic.
func expand(ctx context.Context, logs Logs, selected []Row) (rows []Row, err error) {
	count, err := logs.Partitions(ctx, selected[0].Topic)
	if err != nil {
		return nil, fmt.Errorf("%s%w", selected[0].Origin, err)
	}
	for _, row := range selected {
		switch {
		case int(row.Partition) >= count:
			return nil, NoPartition(row)
		case row.Partition != allPartitions:
			rows = append(rows, row)
		default:
			for i := range int32(count) {
				rows = append(rows, Row{Topic: row.Topic, Partition: i})
			}
		}
	}
	slices.SortStableFunc(rows, func(a, b Row) int { return cmp.Compare(a.Partition, b.Partition) })
	return rows, nil
}

// place adds the rows of one topic with their targets.
func (p *Plan) place(ctx context.Context, logs Logs, topic string, rows []Row, offsets map[int32]int64, r Request) error {
	var partitions []int32
	first := len(p.Rows)
	for i, row := range rows {
		from, known := offsets[row.Partition]
		if known && from >= 0 {
			row.From = &from
		}
		switch {
		case i > 0 && row.Partition == rows[i-1].Partition:
			return fmt.Errorf("%spartition %d of %q %w", row.Origin, row.Partition, topic, ErrTwice)
		case !known && len(r.Rows) == 0:
			p.LeftOut[topic] = append(p.LeftOut[topic], row.Partition)
		case r.Shift != nil && row.From == nil:
			return fmt.Errorf("group %q %w in partition %d of %q", p.Group, ErrNoShift, row.Partition, topic)
		default:
			p.Rows, partitions = append(p.Rows, row), append(partitions, row.Partition)
		}
	}
	described, err := logs.Describe(ctx, topic, partitions, *cmp.Or(r.To, &seek.Position{}))
	if err != nil {
		return err
	}
	placed, walks := p.Rows[first:], map[int32]logend.Walk{}
	for i, log := range described {
		row := &placed[i]
		row.Earliest, row.Latest = log.Start, log.End
		var walk logend.Walk
		switch {
		case r.To != nil && r.To.Kind == seek.Last:
			row.To, walk = log.End, logend.Walk{From: log.End, Bound: log.Start, Records: r.To.Number}
		case r.To != nil:
			row.To = r.To.Offset(log.Start, log.End, log.ByTime)
		case r.Shift != nil:
			row.To = *row.From + min(*r.Shift, math.MaxInt64-*row.From)
			walk = row.shiftWithinLog()
		}
		if walk.Records > 0 {
			walks[row.Partition] = walk
		}
	}
	var walked map[int32]logend.Walked
	if len(walks) > 0 {
		walked, err = r.Walk(ctx, topic, walks)
	}
	for i := range placed {
		row := &placed[i]
		if result, found := walked[row.Partition]; found {
			row.To, row.Estimated = result.Offset, result.Estimated
			if missing := walks[row.Partition].Records - result.Records; r.Shift != nil && *r.Shift > 0 {
				row.To += min(missing, math.MaxInt64-row.To)
			} else if r.Shift != nil {
				row.To -= missing
			}
		}
		if asked := row.To; asked != row.clamp(asked) {
			row.To, row.Asked = row.clamp(asked), &asked
		}
	}
	return err
}

func (r Row) clamp(offset int64) int64 { return min(max(offset, r.Earliest), r.Latest) }

// shiftWithinLog is the part of a shift from From to To that does not pass offsets before entering the log.
func (r Row) shiftWithinLog() logend.Walk {
	from := r.clamp(*r.From)
	if r.To > *r.From {
		return logend.Walk{From: from, Bound: r.Latest, Records: r.To - from}
	} else if r.To < *r.From {
		return logend.Walk{From: from, Bound: r.Earliest, Records: from - max(r.To, from-math.MaxInt64)}
	}
	return logend.Walk{}
}

// Passed is the walk over the records that the group skips or, if it leads backward, reads again.
func (r Row) Passed() logend.Walk {
	return logend.Walk{From: r.clamp(*cmp.Or(r.From, &r.To)), Bound: r.To, Records: math.MaxInt64}
}
