package drill

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"os/exec"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/drill/devcluster"
	"ringlog/admin/drill/history"
)

// Report is the result of a run.
type Report struct {
	Acks Acks `json:"acks"`
	history.Result
	Lost       int `json:"lost"`
	Duplicated int `json:"duplicated"`
	// Repeated counts the records that a consumer group processed twice. Only a region failover sets it.
	Repeated *int `json:"repeated,omitempty"`
	// Failed counts sends that returned an error after the client's retries.
	Failed int64 `json:"failed"`
	// Transactions counts acknowledged commits.
	Transactions int64 `json:"transactions,omitempty"`
	// UnavailableSeconds is the longest time that a producer got no acknowledgement from a partition.
	UnavailableSeconds float64 `json:"unavailable_seconds"`
}

// Violated reports whether the cluster broke a guarantee of the acknowledgement level.
func (r Report) Violated() bool {
	if r.Acks == AcksAll {
		return len(r.Anomalies) > 0
	}
	a := r.Anomalies
	return a[history.Corrupt]+a[history.Retracted]+a[history.Skipped]+a[history.LostCommit]+a[history.Diverged] > 0
}

func (r *Run) verify(ctx context.Context) (Report, error) {
	r.Log("all replicas in sync; reading everything back")
	r.stopLoad()
	hang := r.watchdog("outstanding requests")
	r.writers.Wait()
	hang.Stop()
	final, ends, err := r.readAll()
	if err != nil {
		return Report{}, cmp.Or(context.Cause(r.ctx), err)
	}
	r.awaitReaders(final)
	if err := r.AwaitInSync(r.ctx); err != nil {
		return Report{}, err
	}
	r.close() // kills the nodes: in-sync replicas must have everything on disk already
	if err := r.compareReplicas(ctx, ends, r.comparedKeys(final)); err != nil {
		return Report{}, err
	}
	result := r.history.Check(final, history.Gaps, history.LateUnknowns)
	return Report{
		Acks: r.options.Acks, Result: result, Lost: result.Anomalies[history.Lost], Duplicated: result.Anomalies[history.Duplicated],
		Failed: r.failed.Load(), Transactions: r.transactions.Load(), UnavailableSeconds: float64(r.history.TakeLongestGap().Milliseconds()) / 1000,
	}, nil
}

// watchdog aborts the run unless it is stopped in time. Idempotent sends cannot be cancelled otherwise.
func (r *Run) watchdog(what string) *time.Timer {
	return time.AfterFunc(devcluster.Timeout, func() { r.abort(errors.New("timed out waiting for " + what)) })
}

// seal appends an acks=all record to each partition and returns the offsets.
// Everything before them is committed, whatever the workload's acks.
func (r *Run) seal() (map[int32]int64, error) {
	defer r.watchdog("an acks=all write").Stop()
	var records []*kgo.Record
	for partition := range r.options.Partitions {
		records = append(records, &kgo.Record{Partition: partition, Key: []byte(fillerKey), Value: []byte("end")})
	}
	if err := r.client.ProduceSync(r.ctx, records...).FirstErr(); err != nil {
		return nil, fmt.Errorf("writing the final records: %w", err)
	}
	ends := map[int32]int64{}
	for _, record := range records {
		ends[record.Partition] = record.Offset
	}
	return ends, nil
}

func (r *Run) readAll() (final []history.Record, ends map[int32]int64, err error) {
	ctx, cancel := context.WithTimeout(r.ctx, devcluster.Timeout)
	defer cancel()
	client, err := r.newClient(ctx, kgo.ConsumeTopics(Topic))
	if err != nil {
		return nil, nil, err
	}
	defer client.Close()
	if ends, err = r.seal(); err != nil {
		return nil, nil, err
	}
	for done := map[int32]bool{}; len(done) < len(ends); {
		fetches := client.PollFetches(ctx)
		if err = cmp.Or(err, fetches.Err()); ctx.Err() != nil {
			return nil, nil, fmt.Errorf("read only %d of %d partitions to their end: %v", len(done), len(ends), err)
		}
		fetches.EachRecord(func(fetched *kgo.Record) {
			if record, ok := tracked(fetched); ok {
				final = append(final, record)
			}
			if fetched.Offset >= ends[fetched.Partition] {
				done[fetched.Partition] = true
			}
		})
	}
	return final, ends, nil
}

// awaitReaders lets the consumers catch up. The check reports what they still miss.
func (r *Run) awaitReaders(unread []history.Record) {
	_ = devcluster.Await(r.ctx, "consumers", func(context.Context) error {
		for ; len(unread) > 0; unread = unread[1:] {
			if !r.history.ReadByAll(unread[0]) {
				return errors.New("records are unread")
			}
		}
		return nil
	})
}

// comparedKeys selects the records that compaction keeps on every replica: no fillers, markers or aborted records.
func (r *Run) comparedKeys(final []history.Record) func(key string) bool {
	if !r.options.Compact || !r.options.Transactions {
		return func(key string) bool { return key != fillerKey }
	}
	committed := map[string]bool{}
	for _, record := range final {
		committed[fmt.Sprint(record.ID)] = true
	}
	return func(key string) bool { return committed[key] }
}

// compareReplicas reads the stopped nodes' files and flags partitions without enough identical copies.
func (r *Run) compareReplicas(ctx context.Context, ends map[int32]int64, compared func(key string) bool) error {
	copies := map[int32]map[digest][]int32{}
	for partition := range ends {
		copies[partition] = map[digest][]int32{}
	}
	for _, node := range r.Nodes {
		digests, err := r.digests(ctx, node, ends, compared)
		if err != nil {
			return fmt.Errorf("reading the files of node %d: %w", node.ID, err)
		}
		for partition, d := range digests {
			copies[partition][d] = append(copies[partition][d], node.ID)
		}
	}
	for partition, versions := range copies {
		identical := 0
		for _, nodes := range versions {
			identical = max(identical, len(nodes))
		}
		if identical < Replicas {
			r.history.Flag(history.Diverged, fmt.Sprintf("partition %d, nodes by contents: %+v", partition, versions))
		}
	}
	return nil
}

type digest struct {
	entries int
	sum     uint32
}

// dumped is the part of a line of `ringlog dump` that is equal on all replicas.
type dumped struct {
	Log, CRC              string // of a batch
	BaseOffset            int64  `json:"base_offset"`
	LeaderEpoch           int32  `json:"leader_epoch"`
	Partition             int32  // of a record
	Offset                int64
	Timestamp, Key, Value string
}

// digests covers batches, or tracked records where each replica compacts by its own schedule.
func (r *Run) digests(ctx context.Context, node *devcluster.Node, ends map[int32]int64, compared func(key string) bool) (map[int32]digest, error) {
	var stderr bytes.Buffer
	command := exec.CommandContext(ctx, r.options.Cluster.Binary, "dump", Topic, "--json", "--data-dir", node.DataDir, fmt.Sprint("--records=", r.options.Compact))
	command.Stderr = &stderr
	output, err := command.Output()
	const exitNotFound = 4 // the node has no replica
	if err != nil && command.ProcessState.ExitCode() != exitNotFound {
		return nil, fmt.Errorf("%w: %s", err, &stderr)
	}
	digests := map[int32]digest{}
	for line := range bytes.Lines(output) {
		var entry dumped
		err := json.Unmarshal(line, &entry)
		if err == nil && entry.Log != "" {
			_, err = fmt.Sscanf(entry.Log, Topic+"-%d", &entry.Partition)
		}
		if err != nil {
			return nil, err
		}
		if d := digests[entry.Partition]; compared(entry.Key) && max(entry.Offset, entry.BaseOffset) < ends[entry.Partition] {
			digests[entry.Partition] = digest{d.entries + 1, crc32.Update(d.sum, crc32.IEEETable, fmt.Append(nil, entry))}
		}
	}
	return digests, nil
}
