package console

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"ringlog/internal/base/seek"
)

// A scan finishes one set of up to browsedPartitionsMax partitions before it begins the next. Its cursor has an offset
// for each partition of the set. After the first set, the set's first partition precedes them: 64~17_0_230.
// While partitions have yet to be placed by time, that time follows, because one such as 15m would move: 64~@1767225600000.
const (
	cursorSeparator = "_"
	setSeparator    = "~"
	timeSeparator   = "@"
)

// partitionRange includes both ends.
type partitionRange struct{ First, Last int32 }

// selectPartitions reads a number or a range such as 64-127. The default is all partitions.
func (l *recordList) selectPartitions(text string) error {
	if l.Selected = (partitionRange{0, l.Partitions - 1}); text == "" {
		return nil
	}
	from, to, _ := strings.Cut(text, "-")
	first, badFirst := strconv.ParseUint(from, 10, 31)
	last, badLast := strconv.ParseUint(cmp.Or(to, from), 10, 31)
	if badFirst != nil || badLast != nil || first > last || last >= uint64(l.Partitions) {
		return invalid("partition must be a number from 0 to %d, or a range such as 0-%[1]d", l.Partitions-1)
	}
	l.Selected = partitionRange{int32(first), int32(last)}
	return nil
}

// Partial reports whether this response leaves partitions out.
func (l *recordList) Partial() bool { return l.Last-l.First+1 < l.Partitions }

// Later is the range of the selected partitions after those of this response, or "".
func (l *recordList) Later() string {
	if l.Last >= l.Selected.Last {
		return ""
	}
	return fmt.Sprint(l.Last+1, "-", l.Selected.Last)
}

var errOtherPartitions = invalid("the cursor is for other partitions; search again")

// cutTime moves the time at the end of a cursor into from.
func cutTime(cursor string, from *seek.Position) string {
	rest, text, _ := strings.Cut(cursor, timeSeparator)
	millis, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return cursor
	}
	from.At = time.UnixMilli(millis)
	return rest
}

// openCursors sets the partitions to read, and returns their offsets. A tail of the whole topic takes up the
// partitions that were added since its last step, from their start.
func (l *recordList) openCursors(cursorText, sinceText string, wholeTopic bool) (cursor, since []int64, err error) {
	l.First = l.Selected.First
	if set, _, found := strings.Cut(cmp.Or(cursorText, sinceText), setSeparator); found {
		first, err := strconv.ParseInt(set, 10, 32)
		if l.First = int32(first); err != nil || l.First < l.Selected.First || l.First > l.Selected.Last {
			return nil, nil, errOtherPartitions
		}
	}
	l.Last = min(l.First+browsedPartitionsMax-1, l.Selected.Last)
	count := int(l.Last-l.First) + 1
	if added := count - 1 - strings.Count(sinceText, cursorSeparator); wholeTopic && sinceText != "" && added > 0 {
		sinceText += strings.Repeat(cursorSeparator+"0", added)
	}
	cursor, held, badCursor := parseCursor(strings.TrimPrefix(cursorText, l.setPrefix()), count)
	since, _, badSince := parseCursor(strings.TrimPrefix(sinceText, l.setPrefix()), count)
	l.held = held
	return cursor, since, cmp.Or(badCursor, badSince)
}

func (l *recordList) setPrefix() string {
	if l.First == l.Selected.First {
		return ""
	}
	return fmt.Sprint(l.First, setSeparator)
}

func parseCursor(text string, count int) (offsets []int64, held []heldRange, err error) {
	if text == "" {
		return slices.Repeat([]int64{unplaced}, count), make([]heldRange, count), nil
	}
	for field := range strings.SplitSeq(text, cursorSeparator) {
		var numbers [3]int64
		for i, number := range strings.SplitN(field, heldSeparator, len(numbers)) {
			if numbers[i], err = strconv.ParseInt(number, 10, 64); err != nil || numbers[i] < unplaced {
				return nil, nil, invalid("the cursor is malformed")
			}
		}
		offsets, held = append(offsets, numbers[0]), append(held, heldRange{max(numbers[1], 0), max(numbers[2], 0)})
	}
	if len(offsets) != count {
		return nil, nil, errOtherPartitions
	}
	return offsets, held, nil
}

// finish sets the cursors and the progress. A partition that failed keeps its place, so Cursor cannot end without it.
// ScriptCursor waits only for a partition that is known to have records left.
func (l *recordList) finish(scan *scanRequest, results []scanResult, tailing bool) {
	var cursor, tail []string
	var remaining, unreadable, stored int64
	more := false
	for i, r := range results {
		floor, end, held := scan.Parts[i].Floor, r.End, &l.held[i]
		if r.Error == "" && !tailing {
			if held.advance(scan.Parts[i], &r, scan.Backward) {
				l.OpenTransactions, unreadable = append(l.OpenTransactions, *r.Blocker), unreadable+held.to-r.End
			}
			floor = held.floor(floor)
		}
		if l.account(&r); r.Error != "" {
			l.Errors[r.Partition], end = r.Error, floor
		} else {
			left := r.remaining(scan.Backward, floor)
			if remaining, stored = remaining+left, stored+r.end()-r.Start; tailing && floor != unplaced {
				l.Skipped += left
			}
		}
		more = more || r.Next != unplaced && r.remaining(scan.Backward, floor) > 0
		cursor, tail = append(cursor, held.cursor(r.resumeAt())), append(tail, strconv.FormatInt(end, 10))
	}
	done := float64(len(results)-len(l.Errors)) * (1 - float64(remaining+unreadable)/float64(max(stored, 1)))
	l.Progress = (float64(l.First-l.Selected.First) + done) / float64(l.Selected.Last-l.Selected.First+1)
	switch l.Tail = l.setPrefix() + strings.Join(tail, cursorSeparator); {
	case tailing:
	case remaining > 0 || len(l.Errors) > 0 || len(l.OpenTransactions) > 0:
		l.Cursor, l.onlyWaits = l.setPrefix()+strings.Join(cursor, cursorSeparator), remaining == 0
		l.Stalled, more = remaining == 0 && len(l.OpenTransactions) == 0, more || len(l.OpenTransactions) > 0
	case l.Last < l.Selected.Last:
		l.Cursor, more = fmt.Sprint(l.Last+1, setSeparator), !l.firstSetOnly || l.First > 0
	}
	if l.Cursor != "" && scan.From.Kind == seek.Time && (l.Last < l.Selected.Last || len(l.Errors) > 0) {
		l.Cursor += timeSeparator + strconv.FormatInt(scan.From.At.UnixMilli(), 10)
	}
	if more {
		l.ScriptCursor = l.Cursor
	}
}
