package opstest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/internal/base/features"
	"ringlog/internal/drill/devcluster"
	"ringlog/internal/testkit/testenv"
	"ringlog/record"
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
func flipBit(t testing.TB, topic string, offset int64, dirs ...string) features.Span {
	t.Helper()
	for _, b := range storedBatches(t, segmentFiles(t, topic, dirs...)) {
		if b.BaseOffset() <= offset && offset <= b.LastOffset() {
			file, err := os.OpenFile(b.file, os.O_WRONLY, 0)
			must(t, err)
			_, err = file.WriteAt([]byte{b.Batch[len(b.Batch)-1] ^ 1}, b.position+int64(len(b.Batch))-1)
			must(t, err)
			must(t, file.Close())
			return features.Span{First: b.BaseOffset(), Last: b.LastOffset()}
		}
	}
	t.Fatalf("%v has no offset %d of %s", dirs, offset, topic)
	return features.Span{}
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
func (s *site) acceptAsAdvised(topic string, lost features.Spans) string {
	s.t.Helper()
	remedy := s.awaitRemedy("records-unreadable", fmt.Sprintf("accept-gap %s --partition 0 --offsets %s ", topic, lost))
	return s.run(regexp.MustCompile("`ringlog (topic accept-gap .*?)`").FindStringSubmatch(remedy)[1], "Gave up")
}

func TestThreeDamagedReplicasRepairEachOther(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	s.run("topic create orders -p 1", "")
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

func TestGapIsAcceptedOnlyIfNoReplicaHasIt(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s := startSite(t)
	s.fillSegments("orders", "")
	must(t, s.AwaitInSync(t.Context()))
	must(t, s.Stop())
	// One lacks a segment, one its second half, and one a batch in that half.
	second := func(n int) string { return segmentFiles(t, "orders", s.Nodes[n].DataDir)[1] }
	inSecond := storedBatches(t, []string{second(0)})
	must(t, os.Remove(second(0)))
	must(t, os.Truncate(second(1), 500_000))
	lost := features.Spans{flipBit(t, "orders", inSecond[len(inSecond)-2].BaseOffset(), s.Nodes[2].DataDir)}
	must(t, s.Start(t.Context()))
	_, _ = s.exec(append(s.argv("consume orders --until end"), "--timeout", "1s"))
	s.awaitRemedy("records-unreadable", "--offsets "+lost.String())

	const accept = "topic accept-gap orders -p 0"
	s.run(accept+" --dry-run", "Would give up")
	s.fails(s.argv(accept), "--yes")
	s.fails(s.argv(accept+" --yes --offsets 0"), "which is more than 0")
	must(t, s.Nodes[0].Stop())
	s.only(s.Nodes[1]).eventually(accept+" --yes", "does not respond")
	must(t, s.Nodes[0].Start(t.Context()))
	must(t, s.AwaitInSync(t.Context()))
	s.acceptAsAdvised("orders", lost)

	s.Kill()
	must(t, s.Start(t.Context()))
	s.eventually("cluster status", "is healthy")
	s.expectRecords("orders", fourSegments-int(lost.Count()))
	s.run(accept+" --yes", "No records")
	s.expectEqualReplicas("orders")
}

// The log has one replica with a corrupt batch, and new replicas cannot copy past it, so nothing after it is committed.
func TestGapIsAcceptedBelowTheMinimumISR(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s := startSite(t)
	s.fillSegments("orders", "")
	must(t, s.AwaitInSync(t.Context()))
	first := s.Nodes[0]
	s.assign("orders", int32(first.ID))
	must(t, devcluster.Await(t.Context(), "the removal of the other replicas", func(context.Context) error {
		if files := segmentFiles(t, "orders", s.Nodes[1].DataDir, s.Nodes[2].DataDir); len(files) > 0 {
			return fmt.Errorf("%v remain", files)
		}
		return nil
	}))
	must(t, first.Stop())
	lost := features.Spans{flipBit(t, "orders", 150, first.DataDir)}
	must(t, first.Start(t.Context()))
	s.run("config set topic orders min.insync.replicas=2", "")
	s.assign("orders", int32(first.ID), int32(s.Nodes[1].ID), int32(s.Nodes[2].ID))

	s.acceptAsAdvised("orders", lost)
	s.eventually("cluster status", "is healthy")
	s.fill("orders", 1, 1)
	s.expectRecords("orders", fourSegments+1-int(lost.Count()))
	s.expectEqualReplicas("orders")
}

func TestGapOnAStandaloneBroker(t *testing.T) {
	t.Parallel()
	s, n, dirs := newBrokerWithDisks(t, 1, false)
	s.run("topic create orders -p 1", "")
	s.produceBatches(s.client(), "orders", 9, 8)
	must(t, n.Stop())
	lost := features.Spans{flipBit(t, "orders", 25, dirs...), flipBit(t, "orders", 89, dirs...)}
	must(t, n.Start(t.Context()))

	s.awaitRemedy("records-unreadable", "--offsets "+lost.String())
	type report struct {
		Executed bool
		Count    int64 `json:"lost_offsets"`
		Lost     features.Spans
	}
	if r := runJSON[report](s, "topic accept-gap orders -p 0 --dry-run"); r.Executed || r.Count != lost.Count() || !slices.Equal(r.Lost, lost) {
		t.Errorf("dry run: %+v, want %v", r, lost)
	}
	s.fails(s.argv("topic accept-gap orders -p 0"), "--yes")
	s.fails(s.argv("topic accept-gap orders -p 0 --yes --offsets "+lost[:1].String()), "which is more than")
	s.acceptAsAdvised("orders", lost)
	n.Kill()
	must(t, n.Start(t.Context()))
	s.expectRecords("orders", 90-int(lost.Count()))
	s.expectRecords("orders --group billing", 90-int(lost.Count()))
	s.run("cluster status", "is healthy")
}

// Replicas with other segment boundaries and other progress of compaction supply each other.
func TestCompactedReplicasRepairEachOther(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s := startSite(t, "log.cleaner.backoff.ms=50")
	s.run("topic create orders -p 1 --config cleanup.policy=compact --config segment.bytes=1048576 --config segment.ms=300 "+
		"--config delete.retention.ms=100 --config min.cleanable.dirty.ratio=0.01", "")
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
