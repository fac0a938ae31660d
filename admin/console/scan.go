package console

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"ringlog/broker"
	"ringlog/broker/admission"
	"ringlog/engine"
	"ringlog/frontend/security"
	"ringlog/internal/base/logend"
	"ringlog/internal/base/seek"
	"ringlog/meta"
	"ringlog/record"
)

const (
	// scansMax is how many scans a broker runs at a time. It runs as many searches besides.
	scansMax = 2
	// scanBytesMax and tailBytesMax bound what one request reads from all partitions, beyond a batch from each.
	scanBytesMax = 32 << 20
	tailBytesMax = 4 << 20
	// scanTime is when a broker stops looking for further matches.
	scanTime       = 600 * time.Millisecond
	scanFetchBytes = 128 << 10
	headersMax     = 64
	headerBytesMax = 256
	// unplaced is the offset of a partition that has no cursor yet.
	unplaced = -1
)

// scanRequest asks a leader for records of one topic. With Limit 0 it only resolves From.
type scanRequest struct {
	Topic [16]byte
	Parts []scanPart
	// From places the parts of a forward scan that are unplaced. A backward scan starts those at the end.
	From     seek.Position
	Backward bool
	// Committed hides open and aborted transactions.
	Committed bool
	Filter    filter
	// Limit is how many records each partition returns. Keys and values are cut to KeyBytes and ValueBytes.
	Limit, KeyBytes, ValueBytes int
	// Budget is how many bytes may be read; each partition's share applies between batches.
	Budget int
	// LastHeaders keeps the last headers of a record that has too many, instead of the first.
	LastHeaders bool
	// KeepsEmpty also returns the records without a key and a value that Search rejects, as Unmatched.
	KeepsEmpty bool `json:",omitempty"`
	// Trace adds when the first record was appended.
	Trace bool
	// Outcomes adds what has become of the records' transactions.
	Outcomes bool `json:",omitempty"`
	// Search selects decoded records among those that pass Filter.
	Search *searchTerms `json:",omitempty"`
	// WholeHeaders returns as many uncut headers as fit into what the key and the value leave of their limits.
	WholeHeaders bool `json:",omitempty"`
}

type scanPart struct {
	Partition int32
	// At is the first offset to read, or going backward the one after it.
	At int64
	// Floor ends a backward scan.
	Floor int64
	// End ends a forward scan, unless it is 0 or the high watermark is lower. A position of kind seek.Last counts back from
	// there once the transactions below it have ended. Without End it counts back from the first open transaction.
	End int64 `json:",omitempty"`
	// Walk asks to count records. Releases up to 0.9.0 ignore it.
	Walk *logend.Walk `json:",omitempty"`
}

type scanResult struct {
	Partition  int32
	Start, End int64
	// Blocker is set if an open transaction makes End lower than HighWatermark. Releases up to 0.9.0 omit both.
	HighWatermark int64           `json:",omitempty"`
	Blocker       *logend.Blocker `json:",omitempty"`
	Walked        *logend.Walked  `json:",omitempty"`
	// Unplaced says that it depends on Blocker which records are the last. The scan has read nothing, and must be repeated.
	Unplaced bool `json:",omitempty"`
	// Records are in the order of the scan, and Next is the At that continues after them.
	Records []scannedRecord
	Next    int64
	Bytes   int
	// Appended are the times of the first and the last append to the segment of the first record, or zero.
	Appended [2]int64
	Error    string
	// SourcesIndex is the leader's CopySourcesIndex.
	SourcesIndex uint64 `json:",omitempty"`
	// misses are those up to Next. Reason explains an unexamined record, and TypeError a type error.
	misses
	Reason, TypeError string `json:",omitempty"`
}

// misses counts the records that a search left out although they may be wanted.
type misses struct {
	// Unexamined counts the records of which it is unknown whether they match.
	Unexamined int64 `json:",omitempty"`
	// TypeErrors counts the records on which the expression failed.
	TypeErrors int64 `json:",omitempty"`
}

func (m misses) plus(o misses) misses {
	return misses{m.Unexamined + o.Unexamined, m.TypeErrors + o.TypeErrors}
}

func (m misses) minus(o misses) misses {
	return misses{m.Unexamined - o.Unexamined, m.TypeErrors - o.TypeErrors}
}

type scannedRecord struct {
	Offset, Timestamp int64
	Key, Value        excerpt
	KeyDigest         uint64 `json:",omitempty"` // see skew.Digest
	Headers           [][2]excerpt
	HeaderCount       int
	Batch             batchFacts
	Outcome           txnOutcome `json:",omitempty"`
	// Error says why the rest of a batch cannot be read. The record then stands for that rest.
	Error string
	// misses are those of the result when the scan reached this record.
	misses
	// Unmatched is explained at scanRequest.KeepsEmpty.
	Unmatched bool `json:",omitempty"`
	// Summary is present if a search has cut the key or the value.
	Summary *recordSummary `json:",omitempty"`
}

type batchFacts struct {
	Records       int32  `json:"records"`
	Bytes         int    `json:"bytes"`
	Compression   string `json:"compression"`
	ProducerID    int64  `json:"producer_id"`
	LeaderEpoch   int32  `json:"leader_epoch"`
	Transactional bool   `json:"transactional"`
	LogAppendTime bool   `json:"log_append_time"`
}

// excerpt is the beginning of a key or value of Size bytes. Size is -1 for null.
type excerpt struct {
	Data []byte
	Size int
}

func excerptOf(data []byte, limit int) excerpt {
	if data == nil {
		return excerpt{Size: -1}
	}
	return excerpt{bytes.Clone(data[:min(len(data), limit)]), len(data)}
}

func (e excerpt) cut() bool { return len(e.Data) < e.Size }

// filter selects records by the name of a header and a substring of its value. Empty fields match everything.
type filter struct {
	HeaderName, HeaderValue []byte
	// Offsets are the only ones to return, for a forward scan of one partition. Release 0.9.0 ignores them.
	Offsets offsetRanges `json:",omitempty"`
}

func (f *filter) empty() bool { return len(f.HeaderName)+len(f.HeaderValue)+len(f.Offsets) == 0 }

// next returns the first offset from one on that may match.
func (f *filter) next(offset int64) int64 {
	if f.Offsets == nil {
		return offset
	}
	return f.Offsets.next(offset)
}

func (f *filter) matches(r *record.Record) bool {
	if f.next(r.Offset) != r.Offset {
		return false
	}
	if len(f.HeaderName)+len(f.HeaderValue) == 0 {
		return true
	}
	for headers := r.Headers(); ; {
		h, more := headers.Next()
		if !more || (len(f.HeaderName) == 0 || bytes.Equal(h.Key, f.HeaderName)) && bytes.Contains(h.Value, f.HeaderValue) {
			return more
		}
	}
}

// scan sends each part to its leader, and returns the results in the order of the parts. The caller has authorized it.
func (c *Console) scan(r *request, topic *meta.Topic, whole scanRequest) ([]scanResult, error) {
	if whole.Limit > 0 {
		if err := r.Reserve(security.FetchRate, 0); err != nil {
			return nil, err
		}
		if whole.Search != nil && r.results.memory == c.pageMemory {
			r.results.release()
			r.results.memory = c.searchMemory
		}
		if err := r.results.reserve(r.ctx, &whole); err != nil {
			return nil, err
		}
	}
	results, byLeader := make([]scanResult, len(whole.Parts)), map[int32][]int{}
	for i, part := range whole.Parts {
		results[i] = scanResult{Partition: part.Partition, Next: part.At, Error: "the partition has no leader"}
		if leader := topic.Partitions[part.Partition].Leader; leader != meta.NoLeader {
			byLeader[leader] = append(byLeader[leader], i)
		}
	}
	var calls sync.WaitGroup
	for leader, places := range byLeader {
		own := whole
		own.Topic, own.Parts, own.Budget = topic.ID, nil, whole.Budget/len(whole.Parts)*len(places)
		for _, i := range places {
			own.Parts = append(own.Parts, whole.Parts[i])
		}
		calls.Go(func() {
			theirs, err := c.askLeader(r, leader, own)
			for n, i := range places {
				if err != nil {
					results[i].Error = err.Error()
				} else {
					results[i] = theirs[n]
				}
			}
		})
	}
	calls.Wait()
	r.results.shrink(results)
	read, index := 0, uint64(0)
	for i := range results {
		read, index = read+results[i].Bytes, max(index, results[i].SourcesIndex)
	}
	r.Charge(security.FetchRate, read)
	if index != 0 && whole.Limit > 0 { // a scan of records may have found another source of dead letters
		ctx, cancel := context.WithTimeout(r.ctx, r.peerTimeout)
		defer cancel()
		if err := cmp.Or(c.Broker().AwaitIndex(ctx, index), r.Authorize(meta.OpRead, meta.ACLTopic, topic.Name)); err != nil {
			return nil, err
		}
	}
	return results, nil
}

// serveScan reads the partitions that this broker leads, one after another.
func (c *Console) serveScan(ctx context.Context, q scanRequest) ([]scanResult, error) {
	ctx, cancel := context.WithTimeout(ctx, peerTimeout*3/4)
	defer cancel()
	shared := scanner{scanRequest: &q, memory: scanMemory{ctx: ctx}, yielder: new(yielder), countUntil: time.Now().Add(countTime)}
	if g := c.Gateway(); g != nil {
		shared.memory.memory = g.Memory
	}
	slots, count := c.scanSlots, int64(1)
	if q.Search != nil {
		slots, count = c.searchSlots, shared.memory.slotsPerSearch()
	}
	var held admission.Holding
	if slots.Take(ctx, &held, count) != nil {
		return nil, errors.New("too many record scans are running; try again")
	}
	defer slots.Give(&held)
	b := c.Broker()
	topic, err := b.TopicByID(q.Topic)
	if err != nil {
		return nil, err
	}
	if q.Search != nil {
		if shared.examiner, err = c.compile(ctx, *q.Search, previewBytesMax, false); err != nil {
			return nil, err
		}
	}
	ctx = b.ShareConfirmation(ctx)
	results := make([]scanResult, len(q.Parts))
	var unfinished []int // these share the budget and the time
	for i, part := range q.Parts {
		results[i] = scanResult{Partition: part.Partition, Next: part.At}
		shared.result = &results[i]
		if err := shared.place(ctx, b, topic, part.End); err != nil {
			results[i].Error = err.Error()
		} else if part.Walk != nil {
			results[i].Walked = new(shared.count(ctx, b, topic, *part.Walk))
		} else if results[i].remaining(q.Backward, part.Floor) > 0 {
			unfinished = append(unfinished, i)
		}
	}
	began := time.Now()
	for n, i := range unfinished {
		s, part := shared, q.Parts[i]
		s.result, s.budget, s.until = &results[i], q.Budget/len(unfinished), began.Add(scanTime*time.Duration(n+1)/time.Duration(len(unfinished)))
		s.read = func(offset int64, visit batchVisitor) error {
			return readBatches(ctx, b, topic, part.Partition, offset, q.Committed, visit)
		}
		if err := s.run(part.Floor); err != nil {
			s.result.Error = err.Error()
		} else if q.Trace && len(s.result.Records) > 0 {
			s.result.Appended = appendTimes(ctx, b, topic, part.Partition, s.result.Records[0].Offset)
		}
	}
	for i := range results {
		if q.Outcomes {
			markOutcomes(ctx, b, topic, &results[i])
		}
		results[i].SourcesIndex = b.CopySourcesIndex(topic)
	}
	return results, nil
}

// remaining returns how many offsets the scan has yet to pass.
func (r *scanResult) remaining(backward bool, floor int64) int64 {
	if backward {
		return max(0, r.Next-max(floor, r.Start))
	}
	return max(0, r.End-r.Next)
}

func appendTimes(ctx context.Context, b *broker.Broker, topic *broker.Topic, partition int32, offset int64) [2]int64 {
	log, _ := b.Tiers().LogStatus(ctx, topic, partition) // without it the times stay unknown
	for _, segment := range log.Segments {
		if segment.BaseOffset <= offset && offset < segment.NextOffset {
			return [2]int64{segment.CreatedMillis, segment.AppendedMillis}
		}
	}
	return [2]int64{}
}

// batchVisitor returns whether it wants the next batch. hidden batches hold markers or aborted records.
type batchVisitor func(batch record.Batch, hidden bool) (more bool)

// readBatches visits the batches of one fetch.
func readBatches(ctx context.Context, b *broker.Broker, topic *broker.Topic, partition int32, offset int64, committed bool, visit batchVisitor) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	fetch, done := b.NewFetch(), make(chan struct{})
	part := fetch.Add()
	part.Topic, part.Partition, part.Offset, part.BytesMax = topic, partition, offset, scanFetchBytes
	fetch.BytesMax, fetch.BytesMin, fetch.Wait, fetch.ReadCommitted = scanFetchBytes, 1, peerTimeout/2, committed // only tiered storage makes it wait
	fetch.Background = true
	fetch.Done = func(*broker.Fetch) { close(done) }
	fetch.Start(ctx)
	select {
	case <-done:
		defer fetch.Release()
	case <-ctx.Done():
		fetch.Cancel()
		go func() { <-done; fetch.Release() }()
		return ctx.Err()
	}
	for _, rest := range part.Batches {
		for len(rest) > 0 {
			batch, after, err := record.Next(rest)
			if err != nil {
				return err
			}
			rest = after
			aborted := batch.Transactional() && slices.ContainsFunc(part.Aborted, func(a engine.AbortedTxn) bool {
				return a.ProducerID == batch.ProducerID() && a.First <= batch.BaseOffset() && batch.BaseOffset() <= a.Last
			})
			if !visit(batch, aborted || batch.Control()) {
				return nil
			}
		}
	}
	if part.Err == nil && part.Bytes == 0 {
		return fmt.Errorf("offset %d is not readable now", offset)
	}
	return part.Err
}
