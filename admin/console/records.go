package console

import (
	"cmp"
	"context"
	"math"
	"time"

	"ringlog/extension"
	"ringlog/internal/base/logend"
	"ringlog/internal/base/seek"
	"ringlog/meta"
)

const (
	// browsedPartitionsMax are read together, which keeps a cursor short enough for a URL.
	browsedPartitionsMax = 64
	pageRecords          = 50
	pageRecordsMax       = 500
	// listedBytesMax of each key and value are fetched for a list, and previewBytesMax shown.
	listedBytesMax  = 16 << 10
	previewBytesMax = 400
	// tailWait is how long a step of a live tail waits for records. With peerTimeout, it fits into requestTimeout.
	tailWait = 3 * time.Second
)

type recordList struct {
	Topic string `json:"topic"`
	// First and Last are the partitions that were read, of Partitions.
	First      int32       `json:"first_partition"`
	Last       int32       `json:"last_partition"`
	Partitions int32       `json:"partitions"`
	Backward   bool        `json:"newest_first"`
	Records    []recordRow `json:"records"`
	// Cursor continues the scan. It is absent once all selected partitions are read.
	Cursor string `json:"next,omitempty"`
	// ScriptCursor is Cursor, but absent where scripts written for earlier releases expect the end. See finish.
	ScriptCursor string `json:"cursor,omitempty"`
	// Tail, passed as since, returns what was appended after this response.
	Tail string `json:"tail,omitempty"`
	// Skipped counts the offsets after since that the response leaves unread.
	Skipped      int64            `json:"skipped"`
	ScannedBytes int              `json:"scanned_bytes"`
	Errors       map[int32]string `json:"errors,omitempty"`
	// Stalled says that the cursor cannot advance until a partition in Errors recovers.
	Stalled bool `json:"stalled,omitempty"`
	// OpenTransactions hold back records that the cursor has yet to cover.
	OpenTransactions []logend.Blocker `json:"open_transactions,omitempty"`
	// Deleted are the requested offsets that lie before the start of their log.
	Deleted []deletedRange `json:"deleted,omitempty"`
	// Unexamined counts the records of which it is unknown whether they match.
	Unexamined       int64  `json:"unexamined"`
	UnexaminedReason string `json:"unexamined_reason,omitempty"`
	// TypeErrors counts the records on which the expression failed. They are no match.
	TypeErrors      int64  `json:"type_errors"`
	TypeErrorReason string `json:"type_error_reason,omitempty"`
	// Undecoded is never set. It remains because the API has published it.
	Undecoded []int32 `json:"undecoded_partitions,omitempty"`
	// Progress is the share of the selected partitions that lies behind the cursor.
	Progress float64     `json:"progress"`
	Columns  []string    `json:"columns,omitempty"`
	Command  commandLine `json:"command,omitempty"`

	TopicID   meta.TopicID   `json:"-"`
	Selected  partitionRange `json:"-"`
	Totals    searchTotals   `json:"-"`
	Limit     int            `json:"-"`
	Searching bool           `json:"-"`
	// firstSetOnly says that the request has the parameters with which earlier releases read only the first set.
	firstSetOnly bool
	// held has a range for each partition of the response. onlyWaits says that the cursor has no readable record left.
	held      []heldRange
	onlyWaits bool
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
	outcomes := !r.committedOnly()
	list, err := c.search(r, topic.Topic, func(scan *scanRequest) { scan.Outcomes = outcomes }, func(row recordRow, found *scannedRecord) {
		if outcomes {
			row.Transaction = found.outcome()
		}
		rows = append(rows, row)
	})
	if err == nil {
		list.Records = rows
	}
	return list, err
}

// search visits one page of the records that the parameters select, after narrow has changed the scan.
func (c *Console) search(r *request, topic *meta.Topic, narrow func(*scanRequest), visit func(recordRow, *scannedRecord)) (*recordList, error) {
	list := &recordList{Topic: topic.Name, TopicID: topic.ID, Partitions: int32(len(topic.Partitions)), Records: []recordRow{}, Errors: map[int32]string{}}
	scan, badScan := list.parse(r)
	presenter, badFormat := c.newPresenter(r, previewBytesMax, false)
	if err := cmp.Or(badScan, badFormat); err != nil {
		return nil, err
	}
	scan.Search = presenter.terms.forLeaders()
	list.Columns, list.Searching, list.Command = presenter.terms.Columns, scan.selective(), consumeCommand(r, list, &presenter.terms)
	narrow(&scan)
	if r.polled && r.flag("tail") && r.text("since") != "" && scan.Committed {
		c.awaitRecords(r, topic, scan.Parts)
	}
	results, err := c.scan(r, topic, scan)
	if err == nil && r.text("cursor")+r.text("since") == "" {
		err = checkFrom(scan.From, results, list.Selected)
	}
	if err != nil {
		return nil, err
	}
	list.Deleted = scan.deleted(results)
	merge(results, scan.Backward, scan.Limit, func(partition int32, found *scannedRecord) {
		list.Totals.count(found)
		row := presenter.row(partition, found)
		row.Late = scan.Backward && list.held[partition-list.First].floor(0) > 0
		visit(row, found)
	})
	list.finish(&scan, results, r.text("since") != "")
	c.reportBlockers(r, list)
	return list, nil
}

// awaitRecords waits on the gateway's subscriptions until a live tail has something to scan.
func (c *Console) awaitRecords(r *request, topic *meta.Topic, parts []scanPart) {
	var cursors []extension.Cursor
	for _, part := range parts {
		if part.Floor == unplaced {
			return
		}
		cursors = append(cursors, extension.Cursor{Topic: topic.Name, Partition: part.Partition, Offset: part.Floor, Lineage: extension.Lineage{TopicID: topic.ID.String()}})
	}
	if c.Gateway() != nil {
		ctx, cancel := context.WithTimeout(r.ctx, tailWait)
		defer cancel()
		c.operator(r).AwaitRecords(ctx, cursors)
	}
}

// committedOnly reports whether a search hides open and aborted transactions.
func (r *request) committedOnly() bool { return r.text("committed") != "false" }

func (l *recordList) parse(r *request) (scan scanRequest, err error) {
	scan = scanRequest{Backward: true, Committed: r.committedOnly(), KeyBytes: listedBytesMax, ValueBytes: listedBytesMax, Budget: scanBytesMax}
	if from := r.text("from"); from != "" {
		if scan.From, err = parsePosition(from); err != nil {
			return scan, err
		}
		scan.Backward = scan.From.Kind == seek.End
	}
	limit, badLimit := r.integer("limit", pageRecords, 1, pageRecordsMax)
	if err := cmp.Or(badLimit, l.selectPartitions(r.text("partition"))); err != nil {
		return scan, err
	}
	l.firstSetOnly = r.text("partition")+r.text("q")+r.text("filter") == ""
	cursor, since, badCursor := l.openCursors(cutTime(r.text("cursor"), &scan.From), r.text("since"), r.text("partition") == "")
	if err := cmp.Or(badCursor, l.Totals.parse(r)); err != nil {
		return scan, err
	}
	if r.text("since") != "" {
		scan.Backward, scan.Budget = true, tailBytesMax
	}
	for i := range cursor {
		part := scanPart{Partition: l.First + int32(i), At: cursor[i], Floor: l.held[i].floor(since[i])}
		if scan.From.Kind == seek.Last && !scan.Backward && !r.flag("tail") { // a live tail has no end to wait for
			part.End = cmp.Or(l.held[i].to, math.MaxInt64)
		}
		scan.Parts = append(scan.Parts, part)
	}
	scan.Limit, l.Limit, l.Backward = int(limit), int(limit), scan.Backward
	return scan, nil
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
			r.Next, r.misses = r.Records[0].Offset+int64(oneIf(backward)), r.Records[0].misses
		}
	}
}
