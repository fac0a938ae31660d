package opstest

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/drill/devcluster"
	"ringlog/internal/adminwire"
	"ringlog/record"
	"ringlog/test/kit/testenv"
)

// storedBatch is a batch in a segment file.
type storedBatch struct {
	record.Batch
	file     string
	position int64
}

func storedBatches(t testing.TB, files []string) (all []storedBatch) {
	t.Helper()
	for _, file := range files {
		content, err := os.ReadFile(file)
		if !errors.Is(err, os.ErrNotExist) { // a running broker may have replaced it
			must(t, err)
		}
		for position := 0; ; {
			batch, _, err := record.Next(content[position:])
			if err != nil {
				break
			}
			all, position = append(all, storedBatch{batch, file, int64(position)}), position+len(batch)
		}
	}
	return all
}

// flipBit corrupts the last byte of the batch that has an offset on a stopped node, and returns the batch's offsets.
func flipBit(t testing.TB, topic string, offset int64, dirs ...string) adminwire.Span {
	t.Helper()
	for _, b := range storedBatches(t, segmentFiles(t, topic, dirs...)) {
		if b.BaseOffset() <= offset && offset <= b.LastOffset() {
			file, err := os.OpenFile(b.file, os.O_WRONLY, 0)
			must(t, err)
			_, err = file.WriteAt([]byte{b.Batch[len(b.Batch)-1] ^ 1}, b.position+int64(len(b.Batch))-1)
			must(t, err)
			must(t, file.Close())
			return adminwire.Span{First: b.BaseOffset(), Last: b.LastOffset()}
		}
	}
	t.Fatalf("%v has no offset %d of %s", dirs, offset, topic)
	return adminwire.Span{}
}

// produceBatches writes numbered records, in batches of ten unless the client splits them.
func (s *site) produceBatches(client *kgo.Client, topic string, batches, valueBytes int) {
	s.t.Helper()
	for batch := range batches {
		records := make([]*kgo.Record, 10)
		for i := range records {
			records[i] = &kgo.Record{Topic: topic, Value: fmt.Appendf(nil, "%0*d", valueBytes, 10*batch+i)}
		}
		must(s.t, client.ProduceSync(s.t.Context(), records...).FirstErr())
	}
}

// total sums a metric over the nodes.
func (s *site) total(metric string) (sum int64) {
	for name, value := range s.scrape() {
		if strings.HasPrefix(name, metric+"{") {
			sum += int64(value)
		}
	}
	return sum
}

func (s *site) awaitTotal(metric string, want int64) {
	s.t.Helper()
	must(s.t, devcluster.Await(s.t.Context(), metric, func(context.Context) error {
		if got := s.total(metric); got != want {
			return fmt.Errorf("%d, want %d", got, want)
		}
		return nil
	}))
}

// expectEqualReplicas stops the nodes and compares their batches.
func (s *site) expectEqualReplicas(topics ...string) {
	s.t.Helper()
	must(s.t, s.AwaitInSync(s.t.Context()))
	must(s.t, s.Stop())
	for _, topic := range topics {
		first := storedBatches(s.t, segmentFiles(s.t, topic, s.Nodes[0].DataDir))
		for _, n := range s.Nodes[1:] {
			if !slices.EqualFunc(first, storedBatches(s.t, segmentFiles(s.t, topic, n.DataDir)), func(a, b storedBatch) bool { return bytes.Equal(a.Batch, b.Batch) }) {
				s.t.Errorf("brokers %d and %d have other batches of %s", s.Nodes[0].ID, n.ID, topic)
			}
		}
	}
	for _, n := range s.Nodes {
		s.onHost("dump", "--verify", "--data-dir", n.DataDir)
	}
}

// acceptAsAdvised runs the command that cluster status names for a topic, and returns its output.
func (s *site) acceptAsAdvised(topic string, lost adminwire.Spans) string {
	s.t.Helper()
	remedy := s.awaitRemedy("records-unreadable", fmt.Sprintf("accept-gap %s --partition 0 --offsets %s ", topic, lost))
	return s.run(regexp.MustCompile("`ringlog (topic accept-gap .*?)`").FindStringSubmatch(remedy)[1], "Gave up")
}

func TestThreeDamagedReplicasRepairEachOther(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	s.createTopic("orders", 1)
	s.produceBatches(s.client(), "orders", 42, 8)
	must(t, s.AwaitInSync(t.Context()))
	must(t, s.Stop())
	var damagedBytes int64
	batches := storedBatches(t, segmentFiles(t, "orders", s.Nodes[0].DataDir))
	for i, n := range s.Nodes { // neighbours, which one index entry covers
		b := batches[len(batches)/2+i]
		flipBit(t, "orders", b.BaseOffset(), n.DataDir)
		damagedBytes += int64(len(b.Batch))
	}
	must(t, s.Start(t.Context()))

	s.eventually("consume orders --until end --json", `"offset":419,`)
	s.produceBatches(s.client(), "orders", 1, 8)
	s.expectRecords("orders", 430)
	s.awaitTotal("ringlog_engine_repaired_ranges_total", 3)
	if got := s.total("ringlog_engine_repair_fetched_bytes_total"); got != damagedBytes {
		t.Errorf("%d bytes were fetched for batches of %d", got, damagedBytes)
	}
	if got := s.total("ringlog_engine_repair_written_bytes_total"); got > 3*8192 {
		t.Errorf("%d bytes were written for three batches", got)
	}
	s.eventually("cluster status", "is healthy")
	s.expectEqualReplicas("orders")
}

// Replicas with other segment boundaries and other progress of compaction supply each other.
func TestCompactedReplicasRepairEachOther(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s := startSite(t, "log.cleaner.backoff.ms=50")
	s.run("topic create orders -p 1 --config cleanup.policy=compact --config segment.bytes=1048576 --config segment.ms=300 "+
		"--config delete.retention.ms=100ms --config min.cleanable.dirty.ratio=0.01", "")
	client, want := s.client(), map[string]string{}
	write := func(from, to int) {
		for i := from; i < to; i++ {
			r := &kgo.Record{Topic: "orders", Key: fmt.Append(nil, i*7%151), Value: fmt.Appendf(nil, "%05000d", i)}
			if want[string(r.Key)] = string(r.Value); i%5 == 0 {
				r.Value = nil
				delete(want, string(r.Key))
			}
			must(t, client.ProduceSync(t.Context(), r).FirstErr())
		}
	}
	write(0, 900)
	must(t, devcluster.Await(t.Context(), "the removal of a tombstone", func(context.Context) error {
		write(1, 2)
		if got := s.total("ringlog_engine_compaction_dropped_records_total"); got < 3*760 {
			return fmt.Errorf("%d records are dropped", got)
		}
		return nil
	}))
	must(t, s.AwaitInSync(t.Context()))
	must(t, s.Stop())
	removeSegment(t, segmentFiles(t, "orders", s.Nodes[0].DataDir), 0, ".*")
	flipBit(t, "orders", 801, s.Nodes[1].DataDir)
	flipBit(t, "orders", 852, s.Nodes[2].DataDir)
	must(t, s.Start(t.Context()))

	admin := kadm.NewClient(client)
	for _, n := range s.Nodes {
		replicas := []int32{int32(n.ID), int32(n.ID%3 + 1), int32((n.ID+1)%3 + 1)}
		s.assign("orders", replicas...)
		must(t, devcluster.Await(t.Context(), "the records of each leader", func(ctx context.Context) error {
			_, _ = s.exec(s.argv("cluster elect orders"))
			if topics, err := admin.ListTopics(ctx, "orders"); err != nil || topics["orders"].Partitions[0].Leader != int32(n.ID) {
				return fmt.Errorf("broker %d does not lead: %v", n.ID, err)
			}
			output, err := s.exec(append(s.argv("consume orders --until end --json"), "--timeout", "2s"))
			got := map[string]string{}
			for _, m := range regexp.MustCompile(`"key":"(\d+)","value":(?:"(\d+)"|null)`).FindAllStringSubmatch(output, -1) {
				if got[m[1]] = m[2]; m[2] == "" {
					delete(got, m[1])
				}
			}
			if err == nil && !maps.Equal(got, want) {
				t.Fatalf("broker %d has %d keys, want %d, or other values:\n%.300s", n.ID, len(got), len(want), output)
			}
			return err
		}))
	}
	s.eventually("cluster status", "is healthy")
	if got := s.total("ringlog_replication_repairs_total"); got > 0 {
		t.Errorf("%d logs were replaced", got)
	}
}

// siteWithARestoredLog returns a stopped node whose log is from before the others removed offsets 0 and 1.
func siteWithARestoredLog(t *testing.T) (*site, *devcluster.Node) {
	s := startSite(t, "log.cleaner.backoff.ms=50")
	s.run("topic create orders -p 1 --config cleanup.policy=compact --config segment.bytes=1048576 --config delete.retention.ms=1ms "+
		"--config min.cleanable.dirty.ratio=0.01 --config min.compaction.lag.ms=3600000", "")
	client := s.client()
	for _, r := range []*kgo.Record{{Key: []byte("deleted"), Value: []byte("old")}, {Key: []byte("deleted")}, {Key: []byte("kept"), Value: []byte("value")}} {
		r.Topic = "orders"
		must(t, client.ProduceSync(t.Context(), r).FirstErr())
	}
	s.produceLarge(client, "orders", fourSegments)
	must(t, s.AwaitInSync(t.Context()))
	n := s.Nodes[0]
	must(t, n.Stop())
	log, backup := filepath.Dir(segmentFiles(t, "orders", n.DataDir)[0]), t.TempDir()
	must(t, os.CopyFS(backup, os.DirFS(log)))
	must(t, n.Start(t.Context()))
	s.run("config set topic orders min.compaction.lag.ms=0 --yes", "")
	s.awaitTotal("ringlog_engine_compaction_dropped_records_total", 3*2)
	must(t, n.Stop())
	must(t, errors.Join(os.RemoveAll(log), os.CopyFS(log, os.DirFS(backup))))
	return s, n
}

// A restored log still has a value whose tombstone is corrupt there, and which the other replicas have removed with it.
func TestRestoredLogThatNeedsATombstoneIsReplaced(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s, n := siteWithARestoredLog(t)
	flipBit(t, "orders", 1, n.DataDir)
	must(t, n.Start(t.Context()))

	s.awaitTotal("ringlog_replication_repairs_total", 1)
	s.eventually("cluster status", "is healthy")
	must(t, devcluster.Await(t.Context(), "the removal of the old value", func(context.Context) error {
		if slices.ContainsFunc(storedBatches(t, segmentFiles(t, "orders", n.DataDir)), func(b storedBatch) bool { return bytes.Contains(b.Batch, []byte("deleted")) }) {
			return errors.New("the key is still stored")
		}
		return nil
	}))
}

// Every replica has forgotten an aborted transaction that lies within its missing segment.
func TestRepairRestoresAbortedTransactions(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s := startSite(t)
	s.run("topic create orders -p 1 --config segment.bytes=1048576", "")
	producer := s.client(kgo.TransactionalID("t"))
	for i := range 18 {
		must(t, producer.BeginTransaction())
		s.produceLarge(producer, "orders", 20)
		must(t, producer.EndTransaction(t.Context(), i%2 == 0))
	}
	s.expectRecords("orders --isolation read_committed", 180)
	must(t, s.AwaitInSync(t.Context()))
	must(t, s.Stop())
	for i, n := range s.Nodes {
		files := segmentFiles(t, "orders", n.DataDir)
		snapshots, _ := filepath.Glob(filepath.Join(filepath.Dir(files[0]), "*.snapshot"))
		for _, file := range append(snapshots, files[i]) {
			must(t, os.Remove(file))
		}
	}
	must(t, s.Start(t.Context()))
	s.awaitTotal("ringlog_engine_repaired_ranges_total", 3)
	s.eventually("cluster status", "is healthy")
	s.expectRecords("orders --isolation read_committed", 180)
	s.expectEqualReplicas("orders")
}

func TestAdoptedLogWithACorruptBatch(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s, n, dirs := newBrokerWithDisks(t, 1, false)
	s.fillSegments("orders", "")
	must(t, n.Stop())
	lost := adminwire.Spans{flipBit(t, "orders", 150, dirs...)}
	log := filepath.Dir(segmentFiles(t, "orders", dirs...)[0])

	s = startSite(t)
	n = s.Nodes[0]
	must(t, n.Stop())
	must(t, os.CopyFS(filepath.Join(n.DataDir, "logs", filepath.Base(log)), os.DirFS(log)))
	must(t, n.Start(t.Context()))
	s.eventually("cluster logs list", "orders")
	s.run("cluster logs adopt orders", "Adopted as topic orders")
	s.acceptAsAdvised("orders", lost)
	s.eventually("cluster status", "is healthy")
	s.fill("orders", 1, 1)
	s.expectRecords("orders", fourSegments+1-int(lost.Count()))
}

// BenchmarkRepairOneBatch corrupts one batch of a leader's 2 GB log while a producer writes with acks=all.
func BenchmarkRepairOneBatch(b *testing.B) {
	s := startSite(b)
	s.run("topic create orders -p 1", "")
	client := s.client(kgo.RecordRetries(1))
	for range *repairLogBytes / 50_000_000 {
		s.fill("orders", 500, 100_000)
	}
	must(b, s.AwaitInSync(b.Context()))
	topics, err := kadm.NewClient(client).ListTopics(b.Context(), "orders")
	must(b, err)
	before := topics["orders"].Partitions[0]
	file := segmentFiles(b, "orders", s.Nodes[before.Leader-1].DataDir)[0]
	header := make(record.Batch, record.HeaderBytes)
	stored, err := os.Open(file)
	must(b, err)
	defer stored.Close()
	_, err = stored.ReadAt(header, 0)
	must(b, err)

	var longest time.Duration
	var failures int
	ctx, stop := context.WithCancel(b.Context())
	var producer sync.WaitGroup
	must(b, client.ProduceSync(ctx, &kgo.Record{Topic: "orders"}).FirstErr())
	producer.Go(func() {
		for ctx.Err() == nil {
			began := time.Now()
			if client.ProduceSync(b.Context(), &kgo.Record{Topic: "orders", Value: make([]byte, 1000)}).FirstErr() != nil {
				failures++
			}
			longest = max(longest, time.Since(began))
		}
	})
	var repairs int64
	for b.Loop() {
		repairs++
		offset := 100 * repairs // each batch has one record
		corrupt(b, file, offset*int64(header.SizeBytes())+5000)
		s.eventually(fmt.Sprint("consume orders -n 1 --json --from ", offset), fmt.Sprintf(`"offset":%d,`, offset))
		s.awaitTotal("ringlog_engine_repaired_ranges_total", repairs)
	}
	stop()
	producer.Wait()
	topics, err = kadm.NewClient(client).ListTopics(b.Context(), "orders")
	must(b, err)
	after, fetched := topics["orders"].Partitions[0], s.total("ringlog_engine_repair_fetched_bytes_total")/repairs
	b.ReportMetric(float64(fetched), "fetched-B/op")
	b.ReportMetric(float64(s.total("ringlog_engine_repair_written_bytes_total")/repairs), "written-B/op")
	b.ReportMetric(float64(longest)/float64(time.Millisecond), "longest-produce-ms")
	b.ReportMetric(float64(failures), "produce-errors")
	if fetched >= 10_000_000 || failures > 0 || after.LeaderEpoch != before.LeaderEpoch || len(after.ISR) != 3 || s.total("ringlog_replication_repairs_total") > 0 {
		b.Errorf("%d bytes fetched, %d failed produces; the partition was %+v and is %+v", fetched, failures, before, after)
	}
}

var repairLogBytes = flag.Int("repair-log-bytes", 2_000_000_000, "size of the log in BenchmarkRepairOneBatch, at least 500000000")

// The damaged replica has compacted an aborted transaction away and forgotten it. Its source still has the records.
func TestPatchExposesNoAbortedRecord(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s := newSite(t)
	n := s.Nodes[0]
	for _, other := range s.Nodes[1:] {
		other.Argv = append(other.Argv, "--set", "log.cleaner.backoff.ms=3600000")
	}
	n.Argv = append(n.Argv, "--set", "log.cleaner.backoff.ms=50")
	must(t, s.Start(t.Context()))
	s.run("topic create orders -p 1 --config cleanup.policy=compact --config segment.bytes=1048576 --config min.cleanable.dirty.ratio=0.01 "+
		"--config min.compaction.lag.ms=3600000", "")
	s.assign("orders", 1, 2, 3)
	producer := s.client(kgo.TransactionalID("t"))
	for _, value := range []string{"committed", "aborted"} {
		must(t, producer.BeginTransaction())
		must(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Key: []byte("key"), Value: []byte(value)}).FirstErr())
		must(t, producer.EndTransaction(t.Context(), value == "committed"))
	}
	s.produceLarge(s.client(), "orders", fourSegments)
	must(t, s.AwaitInSync(t.Context()))
	s.run("config set topic orders min.compaction.lag.ms=0 --yes", "")
	hasAborted := func(n *devcluster.Node) bool {
		return slices.ContainsFunc(storedBatches(t, segmentFiles(t, "orders", n.DataDir)), func(b storedBatch) bool { return bytes.Contains(b.Batch, []byte("aborted")) })
	}
	must(t, devcluster.Await(t.Context(), "compaction on one broker", func(context.Context) error {
		if hasAborted(n) || !hasAborted(s.Nodes[1]) {
			return fmt.Errorf("the aborted record is stored: %t and %t", hasAborted(n), hasAborted(s.Nodes[1]))
		}
		return nil
	}))
	must(t, s.AwaitInSync(t.Context()))
	must(t, n.Stop())
	snapshots, _ := filepath.Glob(filepath.Join(filepath.Dir(segmentFiles(t, "orders", n.DataDir)[0]), "*.snapshot"))
	for _, snapshot := range snapshots {
		must(t, os.Remove(snapshot))
	}
	must(t, n.Start(t.Context()))
	s.produceLarge(s.client(), "orders", fourSegments) // new segments bring new snapshots
	must(t, s.AwaitInSync(t.Context()))
	must(t, n.Stop())
	flipBit(t, "orders", 2, n.DataDir)
	must(t, n.Start(t.Context()))

	for range 2 {
		s.electBroker(1)
		s.eventually("consume orders -n 4 --isolation read_uncommitted", "xxx")
		if output := s.run("consume orders --isolation read_committed -n 2", ""); !strings.HasPrefix(output, "committed\n") || strings.Contains(output, "aborted") {
			t.Fatalf("read_committed: %.40q", output)
		}
		n.Kill()
		must(t, n.Start(t.Context()))
	}
}

func TestOnlyTheCorruptBlocksOfTieredStorageAreLost(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s, n, dirs := newBrokerWithDisks(t, 1, false)
	must(t, n.Stop())
	store := t.TempDir()
	n.Argv = append(n.Argv, "--set", "ringlog.remote.url=file://"+store, "--set", "remote.log.manager.task.interval.ms=50")
	must(t, n.Start(t.Context()))
	s.run("topic create orders -p 1 --config segment.bytes=8388608 --config remote.storage.enable=true", "")
	s.produceLarge(s.client(), "orders", 900)
	must(t, devcluster.Await(t.Context(), "the upload", func(context.Context) error {
		if s.total("ringlog_tier_remote_bytes") == 0 {
			return errors.New("tiered storage is empty")
		}
		return nil
	}))
	must(t, n.Stop())
	must(t, filepath.WalkDir(store, func(path string, _ os.DirEntry, err error) error {
		if strings.HasSuffix(path, ".segment") {
			corrupt(t, path, 2_500_000)
			corrupt(t, path, 6_500_000)
		}
		return err
	}))
	removeSegment(t, segmentFiles(t, "orders", dirs...), 0, ".*")
	must(t, n.Start(t.Context()))

	lost, err := adminwire.ParseSpans(regexp.MustCompile(`--offsets (\S+)`).FindStringSubmatch(s.awaitRemedy("records-unreadable", "accept-gap"))[1])
	if err != nil || len(lost) != 2 || lost.Count() > 400 {
		t.Fatalf("offsets %s are called lost: %v", lost, err)
	}
	s.acceptAsAdvised("orders", lost)
	s.expectRecords("orders", 900-int(lost.Count()))
}
