package console

import (
	"context"
	"strconv"
	"time"

	"ringlog/broker"
	"ringlog/internal/base/logend"
	"ringlog/internal/base/seek"
	"ringlog/record"
)

// countTime is how long a leader counts records for one request.
const countTime = 1500 * time.Millisecond

// end is the end of the partition as package logend defines it.
func (r *scanResult) end() int64 { return max(r.End, r.HighWatermark) }

// resumeAt is the At of the next scan.
func (r *scanResult) resumeAt() int64 {
	if r.Unplaced {
		return unplaced
	}
	return r.Next
}

// place finds the ends of the log and where the scan starts. A forward scan may start after an open transaction.
// fixedEnd is scanPart.End.
func (s *scanner) place(ctx context.Context, b *broker.Broker, topic *broker.Topic, fixedEnd int64) (err error) {
	r := s.result
	list := func(find func(context.Context, *broker.Topic, int32, int32, int64) (broker.ListedOffset, error), timestamp int64) int64 {
		found, failed := find(ctx, topic, r.Partition, broker.LeaderEpochAny, timestamp)
		if err == nil {
			err = failed
		}
		return found.Offset
	}
	end, at := list(b.ListOffset, broker.TimestampLatest), r.Next
	readable := end
	if s.Committed {
		readable = min(list(b.ListStableOffset, broker.TimestampLatest), end)
	}
	if err != nil {
		return err
	}
	usage, _ := topic.Usage(r.Partition)
	start, byTime := min(b.Tiers().LogStart(topic, r.Partition, usage.Start), readable), end
	wanted := end
	if fixedEnd > 0 {
		wanted = min(max(fixedEnd, start), end)
		readable = min(readable, wanted)
	}
	switch {
	case s.Backward && (at == unplaced || at > readable):
		at = readable
	case at != unplaced:
	case s.From.Kind == seek.Last && fixedEnd > 0 && readable < wanted:
		at, r.Unplaced = readable, true
	case s.From.Kind == seek.Last:
		at = s.count(ctx, b, topic, logend.Walk{From: readable, Bound: start, Records: s.From.Number}).Offset
	case s.From.Kind == seek.Time:
		if found := list(b.ListOffset, max(s.From.At.UnixMilli(), 0)); found >= 0 {
			byTime = found
		}
		fallthrough
	default:
		at = s.From.Offset(start, end, byTime)
	}
	if err != nil {
		return err
	}
	r.Start, r.End, r.HighWatermark, r.Next = start, readable, end, min(max(at, start), end)
	if readable < wanted {
		r.Blocker = new(b.Blocker(topic, r.Partition, readable))
	}
	return nil
}

// count walks the partition. It decodes only the batches from which compaction has removed records.
func (s *scanner) count(ctx context.Context, b *broker.Broker, topic *broker.Topic, walk logend.Walk) logend.Walked {
	ctx, cancel := context.WithDeadline(ctx, s.countUntil)
	defer cancel()
	partition, stable := s.result.Partition, int64(0)
	if frontiers, open := topic.LocalFrontiers(partition); open && s.Committed {
		stable = frontiers.Stable
	}
	decoder := scanner{scanRequest: new(scanRequest), result: new(scanResult), memory: s.memory, yielder: s.yielder}
	defer decoder.memory.release()
	defer decoder.reader.Close()
	return walk.Do(ctx, func(ctx context.Context, from int64, committed bool) (page logend.Page, err error) {
		err = readBatches(ctx, b, topic, partition, from, committed, func(batch record.Batch, hidden bool) bool {
			page.Next = batch.LastOffset() + 1
			if !hidden && int64(batch.RecordCount()) == page.Next-batch.BaseOffset() {
				page.Add(batch.BaseOffset(), page.Next)
				return true
			}
			decoder.walk(batch, hidden, from, page.Next, func(found scannedRecord) bool {
				page.Add(found.Offset, found.Offset+1)
				return true
			})
			return decoder.stopped == nil
		})
		if decoder.stopped != nil {
			return page, decoder.stopped
		}
		return page, err
	}, stable, len(s.Parts))
}

// deletedRange is the offsets from From up to the Start of a log.
type deletedRange struct {
	Partition int32 `json:"partition"`
	From      int64 `json:"from"`
	Start     int64 `json:"start"`
}

// deleted returns what a forward scan has asked for and the logs no longer have: from an offset that the user has
// entered, or else from a cursor that retention has overtaken.
func (s *scanRequest) deleted(results []scanResult) (ranges []deletedRange) {
	for i := range results {
		from := int64(unplaced)
		if s.From.Kind == seek.Offset {
			from = s.From.Number
		} else if i < len(s.Parts) {
			from = s.Parts[i].At
		}
		if r := &results[i]; !s.Backward && r.Error == "" && from != unplaced && from < r.Start {
			ranges = append(ranges, deletedRange{r.Partition, from, r.Start})
		}
	}
	return ranges
}

// checkFrom rejects an offset that lies past the end of every partition, because an empty result would pass for "no
// records". results may cover only some of the selected partitions, which is enough for an offset that looks like a time.
func checkFrom(from seek.Position, results []scanResult, selected partitionRange) error {
	var end int64
	for i := range results {
		if results[i].Error != "" {
			return nil
		}
		end = max(end, results[i].end())
	}
	if _, likely := from.LikelyTime(); !likely && len(results) <= int(selected.Last-selected.First) {
		return nil
	}
	return checkOffset(from, end)
}

// checkOffset rejects a position that is an offset after end.
func checkOffset(p seek.Position, end int64) error {
	if p.Kind != seek.Offset || p.Number <= end {
		return nil
	}
	remedy := "For an epoch time, enter @" + strconv.FormatInt(p.Number, 10)
	if at, likely := p.LikelyTime(); likely {
		remedy += " or " + at
	}
	return invalid("the position %d is read as an offset, but the selected partitions end at offset %d or earlier. %s", p.Number, end, remedy)
}
