package salvageadmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/internal/adminwire"
	"ringlog/record"
)

// OpenPolicy says what a replay does with the records of transactions that have no marker in their entry.
type OpenPolicy string

// The policies.
const (
	// OpenFail leaves them out, and fails their entry.
	OpenFail   OpenPolicy = "fail"
	OpenSkip   OpenPolicy = "skip"
	OpenReplay OpenPolicy = "replay"
)

// Errors of an entry that an option of Replay resolves.
var (
	ErrOpenTransactions = errors.New("records of open transactions were left out")
	ErrUnchecked        = errors.New("cannot check which records it has already")
	ErrCompacted        = errors.New("the topic is compacted, so the records would overwrite newer values of their keys")
)

// Replay appends the records of entries to their partitions. The client must produce with acks=all.
type Replay struct {
	// To, unless empty, is the topic that receives the records instead.
	To   string
	Open OpenPolicy
	// AllowDuplicates does not read the target first.
	AllowDuplicates bool
	// Overwrite allows a replay into the compacted topic that the records came from.
	Overwrite bool
	// Execute is false for a dry run, which counts the same.
	Execute bool
	// Patience is how long a request to a partition's leader is retried.
	Patience time.Duration
	Limits   Limits
	// Progress sees each entry twice.
	Progress Progress
	// Scanned is told how many offsets of a target have been read.
	Scanned func(done, total int64)
	// Warn is called once for each warning, before the records that it concerns are produced.
	Warn func(warning string)

	warned map[string]bool
}

// Result is what happened, or would happen, to the records of an entry.
type Result struct {
	Entry
	Produced int64 `json:"produced"`
	// Duplicates are in the target already, or were counted for another entry.
	Duplicates int64 `json:"duplicates"`
	Aborted    int64 `json:"aborted"`
	// Open records are among Produced with OpenReplay, and are left out otherwise.
	Open int64 `json:"open"`
	// Error is the text of Err. Such an entry is not marked as replayed.
	Error string `json:"error,omitempty"`
	Err   error  `json:"-"`
}

// Run returns a result for each entry. It marks an entry as replayed once all its records are acknowledged.
func (r *Replay) Run(ctx context.Context, client *kgo.Client, entries []Entry) []Result {
	r.warned = map[string]bool{}
	all := []Result{}
	for _, group := range byPartition(entries) {
		results := make([]Result, len(group))
		for i, e := range group {
			results[i].Entry = e
		}
		done, err := r.partition(ctx, client, results)
		for i := range results {
			if i >= done {
				results[i].Err = cmp.Or(results[i].Err, err)
			}
			if results[i].Err != nil {
				results[i].Error = results[i].Err.Error()
			}
		}
		all = append(all, results...)
	}
	return all
}

// partition replays the entries of one partition. An error applies to all but the first done of them.
func (r *Replay) partition(ctx context.Context, client *kgo.Client, results []Result) (done int, _ error) {
	from, v := source{client, r.Progress, r.Limits}, newSurvey()
	var to *target
	for i := range results {
		result := &results[i]
		checked, _, err := send(ctx, client, result.Broker, adminwire.SalvageRequest{Op: adminwire.SalvageCheckReplay, ID: result.ID, To: r.To})
		if err == nil {
			to = &target{SalvageTarget: checked.Target, client: client, partition: result.Partition % max(checked.Target.Partitions, 1), patience: r.Patience}
			err = v.add(ctx, from, result.Entry)
		}
		if !errors.Is(err, ErrCorrupt) { // the rest of such an entry is replayed
			result.Err = err
		}
	}
	if to == nil {
		return len(results), nil
	}
	if to.Compacted && to.Original && !r.Overwrite {
		return 0, ErrCompacted
	}
	r.warnAbout(results[0].Entry, v, to)
	seen := recordSet{}
	if !r.AllowDuplicates {
		if err := r.findPresent(ctx, to, originPrefix(results[0].Entry), v, seen); err != nil {
			return 0, fmt.Errorf("%s: %w: %w", to, ErrUnchecked, err)
		}
	}
	for i := range results {
		if results[i].Err != nil {
			continue
		}
		// After an error, seen has records that were not acknowledged, so further entries would skip them.
		if err := r.entry(ctx, from, to, &results[i], seen); err != nil {
			return i, err
		}
	}
	return len(results), nil
}

// findPresent adds to seen the records of the entries that the target has: those that were replayed, that their
// producer sent again, or that the log never lost.
func (r *Replay) findPresent(ctx context.Context, to *target, prefix string, v *survey, seen recordSet) error {
	sinceMillis := min(v.oldestMillis, v.setAsideMillis, time.Now().UnixMilli()) // a copy has its original's timestamp, or the time of its append
	// A record of a transaction counts only with its commit marker, which the log may have lost.
	undecided, undecidedCount := map[int64][]identity{}, 0
	return to.scan(ctx, sinceMillis, r.Scanned, func(batch record.Batch) error {
		producer := batch.ProducerID()
		if kind, _, marker := batch.Marker(); marker {
			if kind == record.ControlCommit {
				for _, id := range undecided[producer] {
					seen.add(id)
				}
			}
			undecidedCount -= len(undecided[producer])
			delete(undecided, producer)
		}
		return eachRecord(batch, r.Limits, func(stored *record.Record) error {
			sum := checksum(stored)
			if id, ok := byOrigin(prefix, stored, sum); ok && !batch.Transactional() && v.mayHave(id) {
				seen.add(id)
			}
			switch id := byPosition(batch, stored, sum); {
			case !to.Original || !v.mayHave(id):
			case batch.Transactional():
				undecided[producer] = append(undecided[producer], id)
				undecidedCount++
			default:
				seen.add(id)
			}
			if id, ok := bySequence(batch, stored, sum); ok && to.Original && v.mayHave(id) {
				seen.add(id)
			}
			return r.Limits.checkIndex(len(seen)*mapEntryBytes + undecidedCount*identityBytes)
		})
	})
}

// entry replays one entry. It returns the errors of the target, and stores those of the entry in result.
func (r *Replay) entry(ctx context.Context, from source, to *target, result *Result, seen recordSet) (produceErr error) {
	prefix, before := originPrefix(result.Entry), to.acknowledged
	var readErr error
	result.Duplicates, readErr = from.records(ctx, result.Entry, seen, func(next Record) (handled bool, _ error) {
		switch next.Outcome {
		case adminwire.SalvageAborted:
			result.Aborted++
			return true, nil
		case adminwire.SalvageOpen:
			if result.Open++; r.Open != OpenReplay {
				return false, nil
			}
		}
		if r.Execute {
			produceErr = to.add(ctx, next, prefix)
		} else {
			result.Produced++
		}
		return true, produceErr
	})
	if produceErr == nil {
		produceErr = to.flush(ctx)
	}
	if result.Produced += to.acknowledged - before; produceErr != nil {
		return produceErr
	}
	if result.Err = readErr; result.Err == nil && result.Open > 0 && r.Open == OpenFail {
		result.Err = ErrOpenTransactions
	}
	if result.Err == nil && r.Execute {
		if _, _, err := send(ctx, from.client, result.Broker, adminwire.SalvageRequest{Op: adminwire.SalvageMarkReplayed, ID: result.ID}); err != nil {
			result.Err = fmt.Errorf("the records are replayed, but marking the entry on broker %d failed: %w", result.Broker, err)
		} else {
			result.Replayed = true
		}
	}
	return nil
}

func (r *Replay) warnAbout(e Entry, v *survey, to *target) {
	warn := func(applies bool, warning string) {
		if applies && !r.warned[warning] {
			r.warned[warning] = true
			r.Warn(warning)
		}
	}
	warn(v.accepted, fmt.Sprintf("the selection includes records of topic %s that are presumed uncommitted or whose loss was accepted: see ringlog salvage list, and choose entries with --id", e.Topic))
	warn(to.Compacted, fmt.Sprintf("topic %s is compacted: replayed records and tombstones overwrite newer values of their keys", to.Topic))
	warn(to.AppendTime, fmt.Sprintf("topic %s has message.timestamp.type=LogAppendTime: replayed records get new timestamps", to.Topic))
	warn(!to.AppendTime && to.RecordAgeMaxMillis > 0 && v.oldestMillis < time.Now().UnixMilli()-to.RecordAgeMaxMillis,
		fmt.Sprintf("some records are older than the retention.ms of topic %s, and may expire at once: raise it, or export them", to.Topic))
	warn(to.partition != e.Partition, fmt.Sprintf("topic %s has fewer partitions than %s: keys may not be in the partition that producers choose", to.Topic, e.Topic))
	warn(v.otherOffsets && !v.transactional && !to.Compacted, fmt.Sprintf("topic %s has lost transaction markers, which cannot be replayed: check for hanging transactions with ringlog txn hanging", e.Topic))
	warn(v.transactional, fmt.Sprintf("topic %s has lost records of transactions, which are replayed outside any transaction: check for hanging ones with ringlog txn hanging", e.Topic))
}
