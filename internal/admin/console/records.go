package console

import (
	"cmp"
	"strconv"
	"strings"
	"time"

	"ringlog/internal/base/seek"
	"ringlog/meta"
)

const (
	// browsedPartitionsMax keeps a cursor short enough for a URL.
	browsedPartitionsMax = 64
	pageRecords          = 50
	pageRecordsMax       = 500
	// listedBytesMax of each key and value are fetched for a list, and previewBytesMax shown.
	listedBytesMax  = 16 << 10
	previewBytesMax = 400
)

type recordList struct {
	Topic string `json:"topic"`
	// First and Last are the partitions that were read, of Partitions.
	First      int32       `json:"first_partition"`
	Last       int32       `json:"last_partition"`
	Partitions int32       `json:"partitions"`
	Backward   bool        `json:"newest_first"`
	Records    []recordRow `json:"records"`
	// Cursor continues the scan. It is absent at the end.
	Cursor string `json:"cursor,omitempty"`
	// Tail, passed as since, returns what was appended after this response.
	Tail string `json:"tail,omitempty"`
	// Skipped counts the offsets after since that the response leaves unread.
	Skipped      int64            `json:"skipped"`
	ScannedBytes int              `json:"scanned_bytes"`
	Errors       map[int32]string `json:"errors,omitempty"`
}

// records lists the newest records first, or with from the oldest first. Without a topic it is empty.
func (c *Console) records(r *request) (*recordList, error) {
	if r.text("topic") == "" {
		return &recordList{Records: []recordRow{}}, nil
	}
	topic, err := c.requireTopic(r, meta.OpRead)
	if err != nil {
		return nil, err
	}
	rows := []recordRow{}
	list, err := c.search(r, topic.Topic, func(*scanRequest) {}, func(row recordRow, _ *scannedRecord) { rows = append(rows, row) })
	if err == nil {
		list.Records = rows
	}
	return list, err
}

// search visits one page of the records that the parameters select, after narrow has changed the scan.
func (c *Console) search(r *request, topic *meta.Topic, narrow func(*scanRequest), visit func(recordRow, *scannedRecord)) (*recordList, error) {
	list := &recordList{Topic: topic.Name, Partitions: int32(len(topic.Partitions)), Records: []recordRow{}, Errors: map[int32]string{}}
	scan, badScan := list.parse(r)
	presenter, badFormat := c.newPresenter(r, previewBytesMax, false)
	if err := cmp.Or(badScan, badFormat); err != nil {
		return nil, err
	}
	narrow(&scan)
	results, err := c.scan(r, topic, scan)
	if err != nil {
		return nil, err
	}
	merge(results, scan.Backward, scan.Limit, func(partition int32, found *scannedRecord) {
		visit(presenter.row(partition, found), found)
	})
	list.finish(&scan, results, r.text("since") != "")
	return list, nil
}

func (l *recordList) parse(r *request) (scan scanRequest, err error) {
	name, value, _ := strings.Cut(r.text("header"), "=")
	scan = scanRequest{Backward: true, Committed: r.flag("committed"), KeyBytes: listedBytesMax, ValueBytes: listedBytesMax, Budget: scanBytesMax,
		Filter: filter{[]byte(r.form.Get("key")), []byte(r.form.Get("value")), []byte(name), []byte(value)}}
	if from := r.text("from"); from != "" {
		if scan.From, err = seek.Parse(from, time.Now()); err != nil {
			return scan, invalid("the position %.200v", err)
		}
		scan.Backward = scan.From.Kind == seek.End
	}
	limit, badLimit := r.integer("limit", pageRecords, 1, pageRecordsMax)
	if err := cmp.Or(badLimit, l.selectPartitions(r.text("partition"))); err != nil {
		return scan, err
	}
	count := int(l.Last-l.First) + 1
	cursor, badCursor := parseCursor(r.text("cursor"), count)
	since, badSince := parseCursor(r.text("since"), count)
	if err := cmp.Or(badCursor, badSince); err != nil {
		return scan, err
	}
	if r.text("since") != "" {
		scan.Backward, scan.Budget = true, tailBytesMax
	}
	for i := range count {
		scan.Parts = append(scan.Parts, scanPart{l.First + int32(i), cursor[i], since[i]})
	}
	scan.Limit, l.Backward = int(limit), scan.Backward
	return scan, nil
}

// selectPartitions reads a number or a range such as 64-127. The default is the first partitions.
func (l *recordList) selectPartitions(text string) error {
	if l.Last = min(l.Partitions, browsedPartitionsMax) - 1; text == "" {
		return nil
	}
	from, to, _ := strings.Cut(text, "-")
	first, badFirst := strconv.ParseUint(from, 10, 31)
	last, badLast := strconv.ParseUint(cmp.Or(to, from), 10, 31)
	if badFirst != nil || badLast != nil || first > last || last >= uint64(l.Partitions) || last-first >= browsedPartitionsMax {
		return invalid("partition must be a number from 0 to %d, or a range of at most %d such as 0-%d", l.Partitions-1, browsedPartitionsMax, l.Last)
	}
	l.First, l.Last = int32(first), int32(last)
	return nil
}

// Partial reports whether the default selection leaves partitions out.
func (l *recordList) Partial() bool { return l.Last-l.First+1 < l.Partitions }

// A cursor has an offset for each selected partition.
const cursorSeparator = "_"

func parseCursor(text string, count int) ([]int64, error) {
	if text == "" {
		text = strings.Repeat(cursorSeparator+"-1", count)[1:]
	}
	var offsets []int64
	for field := range strings.SplitSeq(text, cursorSeparator) {
		offset, err := strconv.ParseInt(field, 10, 64)
		if err != nil || offset < unplaced {
			return nil, invalid("the cursor is malformed")
		}
		offsets = append(offsets, offset)
	}
	if len(offsets) != count {
		return nil, invalid("the cursor is for other partitions; search again")
	}
	return offsets, nil
}

// merge visits up to limit records by timestamp, keeping each partition's order. It moves Next back to what is left.
func merge(results []scanResult, backward bool, limit int, visit func(partition int32, r *scannedRecord)) {
	for range limit {
		var best *scanResult
		for i := range results {
			r := &results[i]
			if len(r.Records) > 0 && (best == nil || r.Records[0].Timestamp > best.Records[0].Timestamp == backward) {
				best = r
			}
		}
		if best == nil {
			break
		}
		visit(best.Partition, &best.Records[0])
		best.Records = best.Records[1:]
	}
	for i := range results {
		if r := &results[i]; len(r.Records) > 0 {
			r.Next = r.Records[0].Offset + int64(oneIf(backward))
		}
	}
}

// finish sets the cursors. A partition that failed keeps its place.
func (l *recordList) finish(scan *scanRequest, results []scanResult, tailing bool) {
	var cursor, tail []string
	more := false
	for i, r := range results {
		floor, end := scan.Parts[i].Floor, r.End
		if l.ScannedBytes += r.Bytes; r.Error != "" {
			l.Errors[r.Partition], end = r.Error, floor
		} else if tailing && floor != unplaced {
			l.Skipped += max(0, r.Next-max(floor, r.Start))
		}
		more = more || scan.Backward && r.Next > r.Start || !scan.Backward && r.Next != unplaced && r.Next < r.End
		cursor, tail = append(cursor, strconv.FormatInt(r.Next, 10)), append(tail, strconv.FormatInt(end, 10))
	}
	if l.Tail = strings.Join(tail, cursorSeparator); more && !tailing {
		l.Cursor = strings.Join(cursor, cursorSeparator)
	}
}
