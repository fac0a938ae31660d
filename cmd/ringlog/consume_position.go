package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"ringlog/internal/base/seek"
)

const positionHelp = `A position is start, end, an offset, -N (N records before the end), a duration
ago (90s, 7d), a date or time (2026-05-01, 2026-05-01T12:00:00+02:00; UTC without
a zone), or @ and an epoch time in seconds or milliseconds.`

// position parses the value of a flag. It warns of an offset that looks like epoch milliseconds.
func (app *application) position(flag, text string) (seek.Position, error) {
	p, err := seek.Parse(text, time.Now())
	if err != nil {
		return p, usageErrorf("%s %w", flag, err)
	}
	if at, likely := p.LikelyTime(); likely {
		fmt.Fprintf(app.errorOutput, "warning: %s %s is read as an offset, but looks like a timestamp\n  for that time, use %[1]s %[3]s or %[1]s @%[2]s\n",
			flag, text, at)
	}
	return p, nil
}

// consumeRange parses --from and --until. It warns of positions that select other records than they seem to.
func (app *application) consumeRange(f consumeFlags) (from, until seek.Position, err error) {
	if strings.Contains(f.from, "%") {
		return from, until, usageErrorf("--from %q is not a position: -f is short for --from; for a template, use --format", f.from)
	}
	if from, err = app.position("--from", f.from); err != nil {
		return from, until, withKcatHint(err, f.from)
	}
	until = seek.Position{Kind: seek.Never}
	if f.until != "" {
		if until, err = app.position("--until", f.until); err != nil {
			return from, until, withKcatHint(err, f.until)
		}
	}
	if isAfter(from, until) && f.group == "" {
		fmt.Fprintf(app.errorOutput, "warning: --from %s is after --until %s, so no record is printed\n", f.from, f.until)
	}
	return from, until, nil
}

// withKcatHint adds the equivalent of a position that only kcat's -o takes.
func withKcatHint(err error, text string) error {
	switch {
	case text == "stored":
		return &failure{exitUsage, err, "to resume at committed offsets, use --group"}
	case strings.HasPrefix(text, "s@"), strings.HasPrefix(text, "e@"):
		return &failure{exitUsage, err, "kcat's s@TIME is --from @TIME, and its e@TIME is --until @TIME"}
	}
	return err
}

// isAfter reports whether two positions of the same kind are in descending order.
func isAfter(a, b seek.Position) bool {
	switch {
	case a.Kind != b.Kind:
		return false
	case a.Kind == seek.Last:
		return a.Number < b.Number
	}
	return a.Number > b.Number || a.At.After(b.At)
}

// span is what is left to print of a partition: offsets next to end, end
// excluded.
type span struct {
	next, end        int64
	logStart, logEnd int64 // when the span was resolved
	// stableEnd is how far the log is known to be readable: logEnd, or the first offset of an open transaction.
	stableEnd int64
	// checked is next at the last check for open transactions.
	checked int64
}

// resolveSpans asks the broker what two positions mean in each partition.
func resolveSpans(ctx context.Context, admin *kadm.Client, topic string, only []int32, from, until seek.Position, isolation string) (map[int32]*span, error) {
	partitions, err := partitionsOf(ctx, admin, topic)
	if err != nil {
		return nil, err
	}
	return placeSpans(topic, partitions, only, from, until, isolation, func(partitions []int32, p seek.Position, isolation string) (map[int32]int64, error) {
		return listed(partitions, topic)(listOffsets(ctx, admin, topic, p, isolation))
	})
}

// listOffsets looks up the beginning, the end or a time.
func listOffsets(ctx context.Context, admin *kadm.Client, topic string, p seek.Position, isolation string) (kadm.ListedOffsets, error) {
	switch {
	case p.Kind == seek.Beginning:
		return admin.ListStartOffsets(ctx, topic)
	case p.Kind == seek.End && isolation == readCommitted:
		return admin.ListCommittedOffsets(ctx, topic)
	case p.Kind == seek.End:
		return admin.ListEndOffsets(ctx, topic)
	}
	return admin.ListOffsetsAfterMilli(ctx, max(p.At.UnixMilli(), 0), topic)
}

// offsetLister looks up the beginning, the end or a time in partitions of one topic.
type offsetLister func(partitions []int32, p seek.Position, isolation string) (map[int32]int64, error)

// placeSpans is the part of resolveSpans that does not depend on the protocol.
func placeSpans(topic string, partitions, only []int32, from, until seek.Position, isolation string, list offsetLister) (map[int32]*span, error) {
	for _, wanted := range only {
		if !slices.Contains(partitions, wanted) {
			return nil, noPartition(topic, wanted, partitions)
		}
	}
	if len(only) > 0 {
		partitions = only
	}
	var err error
	look := func(p seek.Position, isolation string, needed bool) (offsets map[int32]int64) {
		if needed && err == nil {
			offsets, err = list(partitions, p, isolation)
		}
		return offsets
	}
	starts := look(seek.Position{Kind: seek.Beginning}, readUncommitted, true)
	ends := look(seek.Position{Kind: seek.End}, readUncommitted, true)
	// After the ends, so that only an open transaction makes these lower.
	stableEnds := look(seek.Position{Kind: seek.End}, readCommitted, isolation == readCommitted && (from.Kind == seek.End || from.Kind == seek.Last || until.Kind != seek.Never))
	fromTimes := look(from, readUncommitted, from.Kind == seek.Time)
	untilTimes := look(until, readUncommitted, until.Kind == seek.Time)
	if err != nil {
		return nil, err
	}
	spans := map[int32]*span{}
	for _, partition := range partitions {
		start, end := starts[partition], ends[partition]
		stable, known := stableEnds[partition]
		if !known {
			stable = end
		}
		end = max(end, stable)
		s := &span{next: from.Offset(start, stable, fromTimes[partition]), end: until.Offset(start, end, untilTimes[partition]),
			logStart: start, logEnd: end, stableEnd: stable}
		if from.Kind == seek.End && until.Kind == seek.End { // a start at the end is before open transactions, so that none is missed
			s.end = s.next
		}
		spans[partition] = s
		if from.Kind == seek.Offset && (s.next < start || s.next > end) {
			holds := fmt.Sprintf("it holds %d to %d", start, end-1)
			if start == end {
				holds = "it is empty"
			}
			return nil, &failure{exitNotFound, fmt.Errorf("partition %d of topic %q has no offset %d", partition, topic, s.next),
				fmt.Sprintf("%s; the next record will be %d", holds, end)}
		}
	}
	return spans, nil
}

// addTopic adds the spans of a topic.
func (c *consumeRun) addTopic(ctx context.Context, topic string, from, until seek.Position) error {
	spans, err := c.ends.spansOf(ctx, topic, from, until)
	if err != nil {
		return err
	}
	for partition, span := range spans {
		c.spans[topicPartition{topic, partition}] = span
	}
	return c.placeLast(ctx, topic, spans, from, until)
}

// listed takes the answer of one of kadm's offset listings apart: the offset
// of each partition, or the first error. kadm asks for all partitions of the topic, and a failure of the others does not count.
func listed(partitions []int32, topic string) func(kadm.ListedOffsets, error) (map[int32]int64, error) {
	return func(offsets kadm.ListedOffsets, err error) (map[int32]int64, error) {
		unanswered := func(partition int32) bool {
			offset, ok := offsets.Lookup(topic, partition)
			return !ok || offset.Offset < 0
		}
		if err != nil && (len(partitions) == 0 || slices.ContainsFunc(partitions, unanswered)) {
			return nil, fmt.Errorf("listing offsets of %q: %w", topic, err)
		}
		found := map[int32]int64{}
		for _, partition := range partitions {
			offset, ok := offsets.Lookup(topic, partition)
			switch {
			case !ok:
				return nil, fmt.Errorf("the broker returned no offset for %q, partition %d", topic, partition)
			case offset.Err != nil:
				return nil, fmt.Errorf("listing offsets of %q, partition %d: %w", topic, partition, offset.Err)
			}
			found[partition] = offset.Offset
		}
		return found, nil
	}
}
