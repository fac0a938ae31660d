package console

// A dead job is only an offset, and so is a dead letter without a copy. The console shows and searches both by their
// source records, which the leader of the source partition reads in a scan that skips all other offsets.

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"ringlog/meta"
)

// offsetRange includes both ends.
type offsetRange struct{ First, Last int64 }

// offsetRanges are ascending and disjoint.
type offsetRanges []offsetRange

// next returns the first offset of the ranges from an offset on, or math.MaxInt64.
func (ranges offsetRanges) next(from int64) int64 {
	i, _ := slices.BinarySearchFunc(ranges, from, func(r offsetRange, offset int64) int { return cmp.Compare(r.Last, offset) })
	if i == len(ranges) {
		return math.MaxInt64
	}
	return max(ranges[i].First, from)
}

func (ranges offsetRanges) has(offset int64) bool { return ranges.next(offset) == offset }

// sourceScan reads the source records of one page.
type sourceScan struct {
	console   *Console
	request   *request
	presenter *presenter
	// incomplete is the first reason why some records are missing although they may match.
	incomplete error
}

func (s *sourceScan) searching() bool { return !s.presenter.terms.Empty() }

// read returns up to limit of the records in ranges, by offset, and the offset up to which it has looked. With search,
// it returns only those that match. After a failure it counts all ranges as done.
func (s *sourceScan) read(topic *meta.Topic, partition int32, ranges offsetRanges, limit int, search bool) (rows map[int64]*recordRow, next int64) {
	end := ranges[len(ranges)-1].Last + 1
	scan := scanRequest{Parts: []scanPart{{Partition: partition, At: ranges[0].First}}, Filter: filter{Offsets: ranges},
		Limit: limit, KeyBytes: listedBytesMax, ValueBytes: listedBytesMax, Budget: scanBytesMax}
	if search {
		scan.Search = s.presenter.terms.forLeaders()
	}
	fail := func(cause error) {
		s.incomplete = cmp.Or(s.incomplete, fmt.Errorf("cannot read all records in %s-%d: %w", topic.Name, partition, cause))
	}
	if err := s.request.Authorize(meta.OpRead, meta.ACLTopic, topic.Name); err != nil {
		fail(err)
		return nil, end
	}
	results, err := s.console.scan(s.request, topic, scan)
	if err != nil {
		fail(err)
		return nil, end
	}
	result := &results[0]
	rows = map[int64]*recordRow{}
	for i := range result.Records {
		switch found := &result.Records[i]; {
		case found.Error != "":
			fail(errors.New(found.Error))
		case ranges.has(found.Offset): // release 0.9.0 ignores Filter.Offsets
			rows[found.Offset] = new(s.presenter.row(partition, found))
		}
	}
	if reason := cmp.Or(result.Error, result.Reason, result.TypeError); reason != "" {
		fail(errors.New(reason))
	}
	if result.Error != "" || result.Next >= result.End {
		return rows, end
	}
	return rows, min(result.Next, end)
}

// readAll is read without a limit, for a few offsets.
func (s *sourceScan) readAll(topic *meta.Topic, partition int32, offsets []int64, search bool) map[int64]*recordRow {
	var ranges offsetRanges
	for _, offset := range slices.Compact(slices.Sorted(slices.Values(offsets))) {
		ranges = append(ranges, offsetRange{offset, offset})
	}
	all := map[int64]*recordRow{}
	for len(ranges) > 0 {
		rows, next := s.read(topic, partition, ranges, len(ranges), search)
		maps.Copy(all, rows)
		ranges = slices.DeleteFunc(ranges, func(r offsetRange) bool { return r.Last < next })
	}
	return all
}
