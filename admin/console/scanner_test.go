package console

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"ringlog/admin/search"
	"ringlog/record"
)

// fakeLog has batches with gaps, as compaction leaves them.
type fakeLog struct {
	batches []record.Batch
	values  map[int64][]byte
	end     int64
}

func drawLog(t *rapid.T) *fakeLog {
	log := &fakeLog{values: map[int64][]byte{}}
	for range rapid.IntRange(0, 12).Draw(t, "batches") {
		log.end += rapid.SampledFrom([]int64{0, 0, 0, 3, 500}).Draw(t, "gap")
		var builder record.Builder
		builder.Reset(record.BuilderOptions{BaseOffset: log.end})
		delta := int32(0)
		for range rapid.IntRange(1, 9).Draw(t, "records") {
			delta += rapid.SampledFrom([]int32{0, 0, 2}).Draw(t, "removed")
			value := bytes.Repeat([]byte(rapid.SampledFrom([]string{"a", "b"}).Draw(t, "letter")), rapid.SampledFrom([]int{1, 300}).Draw(t, "size"))
			builder.AppendAt(delta, rapid.Int64Range(0, 5).Draw(t, "time"), nil, value, record.Header{Key: []byte("letter"), Value: value[:1]})
			log.values[log.end+int64(delta)], delta = value, delta+1
		}
		batch, err := builder.Build()
		if err != nil {
			t.Fatal(err)
		}
		log.batches, log.end = append(log.batches, batch), log.end+int64(delta)
	}
	return log
}

func (l *fakeLog) read(offset int64, visit batchVisitor) error {
	first := slices.IndexFunc(l.batches, func(b record.Batch) bool { return b.LastOffset() >= offset })
	for _, batch := range l.batches[first:min(first+2, len(l.batches))] {
		if !visit(batch, false) {
			break
		}
	}
	return nil
}

// everyThird cannot examine every third offset, fails on every fifth of the rest, and matches the others.
type everyThird struct{}

func (everyThird) summarize(*record.Record) *recordSummary { return nil }

func (everyThird) examine(_ int32, r *record.Record) (finding, error) {
	if r.Offset%3 == 0 {
		return finding{unexamined: "unknown schema"}, nil
	} else if r.Offset%5 == 0 {
		return finding{typeError: "wrong type"}, nil
	}
	return finding{matches: true}, nil
}

func TestPagingReturnsEveryMatchOnce(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		logs := []*fakeLog{drawLog(t), drawLog(t)}
		q := scanRequest{Backward: rapid.Bool().Draw(t, "backward"), Limit: rapid.IntRange(1, 20).Draw(t, "limit"), ValueBytes: 1000,
			Filter: filter{HeaderValue: []byte(rapid.SampledFrom([]string{"", "a"}).Draw(t, "filter"))}}
		budget, until := rapid.SampledFrom([]int{1, 3000, 1 << 20}).Draw(t, "budget"), time.Now().Add(rapid.SampledFrom([]time.Duration{-time.Hour, time.Hour}).Draw(t, "time"))
		var decoding examiner
		if rapid.Bool().Draw(t, "search") {
			decoding, q.Search = everyThird{}, &searchTerms{Query: search.Query{Text: "any"}}
		}
		var unexamined, typeErrors int64
		results, got := make([]scanResult, 2), [2][]int64{}
		for i, log := range logs {
			start := rapid.Int64Range(0, log.end/2).Draw(t, "start")
			if results[i] = (scanResult{Partition: int32(i), Start: start, End: log.end, Next: start}); q.Backward {
				results[i].Next = log.end
			}
		}
		for pages, more := 0, true; more; pages++ {
			for i, log := range logs {
				results[i].Records, results[i].Bytes, results[i].misses = nil, 0, misses{}
				s := scanner{scanRequest: &q, result: &results[i], read: log.read, budget: budget, until: until, examiner: decoding}
				if err := s.run(unplaced); err != nil || len(results[i].Records) > q.Limit || pages > 20_000 {
					t.Fatalf("page %d has %d records: %v", pages, len(results[i].Records), err)
				}
			}
			merge(results, q.Backward, q.Limit, func(partition int32, r *scannedRecord) { got[partition] = append(got[partition], r.Offset) })
			list := recordList{held: make([]heldRange, 2)}
			q.Parts = make([]scanPart, 2)
			list.finish(&q, results, false)
			more, unexamined, typeErrors = list.Cursor != "", unexamined+list.Unexamined, typeErrors+list.TypeErrors
		}
		for i, log := range logs {
			var want []int64
			for offset := results[i].Start; offset < log.end; offset++ {
				if value := log.values[offset]; value != nil && bytes.Contains(value, q.Filter.HeaderValue) {
					if decoding != nil && offset%3 == 0 {
						unexamined--
						continue
					} else if decoding != nil && offset%5 == 0 {
						typeErrors--
						continue
					}
					want = append(want, offset)
				}
			}
			if q.Backward {
				slices.Reverse(want)
			}
			if !slices.Equal(got[i], want) {
				t.Fatalf("partition %d: got %v, want %v", i, got[i], want)
			}
		}
		if unexamined != 0 || typeErrors != 0 {
			t.Fatalf("the count of unexamined records is off by %d, and that of type errors by %d", unexamined, typeErrors)
		}
	})
}

func TestSearchStopsAtItsBudget(t *testing.T) {
	log := &fakeLog{end: 1000}
	for offset := range log.end {
		var builder record.Builder
		builder.Reset(record.BuilderOptions{BaseOffset: offset, Codec: record.CodecGzip})
		builder.Append(0, nil, make([]byte, 10_000))
		batch, _ := builder.Build()
		log.batches = append(log.batches, batch)
	}
	for _, backward := range []bool{false, true} {
		result := scanResult{End: log.end, Next: 500}
		s := scanner{scanRequest: &scanRequest{Backward: backward, Limit: 10, Filter: filter{HeaderValue: []byte("absent")}}, result: &result, read: log.read, budget: 100_000, until: time.Now().Add(time.Hour)}
		if err := s.run(unplaced); err != nil || result.Next == 500 || result.Next < 470 || result.Next > 511 {
			t.Error(fmt.Sprint("backward=", backward), result.Next, result.Bytes, err)
		}
	}
}

func TestHeadersCountAgainstTheBudget(t *testing.T) {
	scan := func(headers []record.Header) scanResult {
		log := &fakeLog{end: 500}
		for offset := range log.end {
			var builder record.Builder
			builder.Reset(record.BuilderOptions{BaseOffset: offset, Codec: record.CodecGzip})
			builder.Append(0, nil, nil, headers...)
			batch, _ := builder.Build()
			log.batches = append(log.batches, batch)
		}
		result := scanResult{End: log.end}
		s := scanner{scanRequest: &scanRequest{Limit: 500, ValueBytes: 1}, result: &result, read: log.read, budget: 512 << 10}
		if err := s.run(unplaced); err != nil {
			t.Fatal(err)
		}
		return result
	}
	if kept := len(scan(slices.Repeat([]record.Header{{Key: []byte{}}}, headersMax)).Records); kept > 16 {
		t.Errorf("%d records with 4 KiB of empty headers were kept in 64 KiB", kept)
	}
	if result := scan([]record.Header{{Key: []byte("k"), Value: make([]byte, 64<<10)}}); result.Next > 8 {
		t.Errorf("%d records with a header of 64 KiB count as %d bytes", result.Next, result.Bytes)
	}
}
