package salvageadmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/internal/adminwire"
	"ringlog/record"
)

// Progress is told how many more bytes of entries have been read.
type Progress func(bytes int64)

// ErrCorrupt is the error of an entry of which only a part can be read.
var ErrCorrupt = errors.New("corrupt records were left out")

// source reads entries one page at a time.
type source struct {
	client   *kgo.Client
	progress Progress
	limits   Limits
}

// batches visits the batches of an entry, which are valid until visit returns. It goes on after corrupt offsets.
func (s source) batches(ctx context.Context, e Entry, visit func(record.Batch, adminwire.SalvageOutcome) error) error {
	corrupt := e.Corrupt
	for page := (adminwire.SalvagePage{Next: e.From}); !page.End; {
		offset := page.Next
		response, data, err := send(ctx, s.client, e.Broker, adminwire.SalvageRequest{Op: adminwire.SalvageRead, ID: e.ID, Offset: offset})
		if page = response.Page; err == nil && !page.End && page.Next <= offset {
			err = errors.New("the response does not advance")
		}
		if err != nil {
			return fmt.Errorf("reading offset %d from broker %d: %w", offset, e.Broker, err)
		}
		if s.progress(int64(len(data))); len(corrupt) == 0 {
			corrupt = page.Corrupt
		}
		for _, outcome := range page.Outcomes {
			var batch record.Batch
			if batch, data, err = record.Next(data); err == nil {
				err = batch.Check()
			}
			if err != nil {
				return fmt.Errorf("reading offset %d from broker %d: %w", offset, e.Broker, err)
			}
			if err := visit(batch, outcome); err != nil {
				return err
			}
		}
	}
	if len(corrupt) > 0 {
		return fmt.Errorf("%w, first at offsets %s", ErrCorrupt, corrupt[0])
	}
	return nil
}

// eachRecord visits the records of a batch, unless it is a control batch.
func eachRecord(batch record.Batch, limits Limits, visit func(*record.Record) error) error {
	if batch.Control() {
		return nil
	}
	reader := record.Reader{DecompressedBytesMax: int64(cmp.Or(limits.BatchBytes, record.DecompressedBytesLimit))}
	reader.Reset(batch)
	defer reader.Close()
	for bytesMax := cmp.Or(limits.RecordBytes, math.MaxInt); ; {
		size, more := reader.NextWithin(bytesMax)
		if !more {
			break
		}
		if r := reader.Record(); size+headerBytes*int(r.HeaderCount) > bytesMax {
			return fmt.Errorf("decoding the record at offset %d: %w", r.Offset, errLimit)
		}
		if err := visit(reader.Record()); err != nil {
			return err
		}
	}
	if err := reader.Err(); err != nil {
		if limits.BatchBytes > 0 && errors.Is(err, record.ErrDecompressedTooLarge) {
			err = errLimit
		}
		return fmt.Errorf("decoding the batch at offset %d: %w", batch.BaseOffset(), err)
	}
	return nil
}

// survey is what a replay learns of a partition's entries before it reads its target.
type survey struct {
	offsets []adminwire.SalvageRange
	// sequences are those of each producer outside transactions.
	sequences map[int64]adminwire.SalvageRange
	// oldestMillis is the lowest record timestamp, and setAsideMillis the time of the first entry.
	oldestMillis, setAsideMillis int64
	transactional, accepted      bool
	// otherOffsets says that an intact entry has offsets without a data record: markers, or what compaction removed.
	otherOffsets bool
}

func newSurvey() *survey {
	return &survey{sequences: map[int64]adminwire.SalvageRange{}, oldestMillis: math.MaxInt64, setAsideMillis: math.MaxInt64}
}

func (v *survey) add(ctx context.Context, from source, e Entry) error {
	v.offsets, v.setAsideMillis = append(v.offsets, e.Offsets()), min(v.setAsideMillis, e.Time.UnixMilli())
	v.accepted = v.accepted || e.Accepted
	v.otherOffsets = v.otherOffsets || len(e.Corrupt) == 0 && e.Records <= e.To-e.From
	return from.batches(ctx, e, func(batch record.Batch, _ adminwire.SalvageOutcome) error {
		v.transactional = v.transactional || batch.Transactional()
		return eachRecord(batch, from.limits, func(r *record.Record) error {
			v.oldestMillis = min(v.oldestMillis, r.Timestamp)
			if id, ok := bySequence(batch, r, 0); ok {
				known, exists := v.sequences[id.producer]
				if !exists {
					known.From = id.number
				}
				v.sequences[id.producer] = adminwire.SalvageRange{From: min(known.From, id.number), To: max(known.To, id.number)}
			}
			return from.limits.checkIndex(len(v.sequences) * mapEntryBytes)
		})
	})
}

// mayHave reports whether the entries can have a record. It bounds a recordSet by their size.
func (v *survey) mayHave(id identity) bool {
	if id.producer == record.NoProducerID {
		return slices.ContainsFunc(v.offsets, func(r adminwire.SalvageRange) bool { return r.Contains(id.number) })
	}
	sequences, exists := v.sequences[id.producer]
	return exists && sequences.Contains(id.number)
}

// Record is a record of an entry. It is valid until the function that receives it returns.
type Record struct {
	*record.Record
	Batch   record.Batch
	Outcome adminwire.SalvageOutcome
}

// records visits the records of an entry that are not in seen, and counts the others. It adds a record to seen
// unless visit leaves it for another entry, which may know how its transaction ended.
func (s source) records(ctx context.Context, e Entry, seen recordSet, visit func(Record) (handled bool, err error)) (duplicates int64, _ error) {
	err := s.batches(ctx, e, func(batch record.Batch, outcome adminwire.SalvageOutcome) error {
		return eachRecord(batch, s.limits, func(r *record.Record) error {
			if !e.Offsets().Contains(r.Offset) {
				return nil
			}
			sum := checksum(r)
			position := byPosition(batch, r, sum)
			sequence, sequenced := bySequence(batch, r, sum)
			if seen.has(position) || sequenced && seen.has(sequence) {
				duplicates++
			} else if handled, err := visit(Record{r, batch, outcome}); !handled || err != nil {
				return err
			}
			if seen.add(position); sequenced {
				seen.add(sequence)
			}
			return s.limits.checkIndex(len(seen) * mapEntryBytes)
		})
	})
	return duplicates, err
}

// Export visits the records of entries, each once and without transaction markers. It goes on after an entry that it
// cannot read, and returns one error for each. An error of visit ends it.
func Export(ctx context.Context, client *kgo.Client, entries []Entry, limits Limits, progress Progress, visit func(Entry, Record) error) (failures []error) {
	from := source{client, progress, limits}
	for _, group := range byPartition(entries) {
		seen := recordSet{}
		for _, e := range group {
			var visitErr error
			_, err := from.records(ctx, e, seen, func(r Record) (bool, error) {
				visitErr = visit(e, r)
				return true, visitErr
			})
			if stop := cmp.Or(visitErr, ctx.Err()); stop != nil {
				return append(failures, stop)
			}
			if err != nil {
				failures = append(failures, fmt.Errorf("entry %s: %w", e.ID, err))
			}
		}
	}
	return failures
}
