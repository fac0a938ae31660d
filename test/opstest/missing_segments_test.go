package opstest

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/drill/devcluster"
	"ringlog/internal/adminwire"
	"ringlog/test/kit/testenv"
)

// fourSegments is how many records of fillSegments make four segments of the smallest size.
const fourSegments = 350

// fillSegments creates a topic with one partition and four segments.
func (s *site) fillSegments(topic, options string) {
	s.t.Helper()
	s.run("topic create "+topic+" -p 1 --config segment.bytes=1048576 "+options, "")
	s.produceLarge(s.client(), topic, fourSegments)
}

func (s *site) produceLarge(client *kgo.Client, topic string, count int) {
	s.t.Helper()
	records := make([]*kgo.Record, count)
	for i := range records {
		records[i] = &kgo.Record{Topic: topic, Key: fmt.Append(nil, i), Value: bytes.Repeat([]byte("x"), 10_000)}
	}
	must(s.t, client.ProduceSync(s.t.Context(), records...).FirstErr())
}

// segmentFiles returns the segments of partition 0 on the given disks.
func segmentFiles(t testing.TB, topic string, dirs ...string) (files []string) {
	t.Helper()
	for _, dir := range dirs {
		manifests, _ := filepath.Glob(filepath.Join(dir, "logs", strings.Repeat("?", 32), "log.meta"))
		for _, manifest := range manifests {
			if content, _ := os.ReadFile(manifest); bytes.Contains(content, []byte(topic+"-0")) {
				found, _ := filepath.Glob(filepath.Join(filepath.Dir(manifest), "0*.log"))
				files = append(files, found...)
			}
		}
	}
	return files
}

// removeSegment removes the nth segment's files that match suffix, and returns the offset after it.
func removeSegment(t testing.TB, files []string, n int, suffix string) (next int) {
	t.Helper()
	matches, _ := filepath.Glob(strings.TrimSuffix(files[n], ".log") + suffix)
	for _, match := range matches {
		must(t, os.Remove(match))
	}
	if n+1 < len(files) {
		next, _ = strconv.Atoi(filepath.Base(files[n+1])[:20])
	}
	return next
}

// awaitRemedy waits until cluster status fails with a problem of that kind whose text has want, and returns its remedy.
func (s *site) awaitRemedy(kind, want string) (remedy string) {
	s.t.Helper()
	s.awaitCommand(kind, func(ctx context.Context) error {
		output, failed := s.command(ctx, s.argv("cluster status --json")).Output()
		var status struct {
			Findings []struct{ Kind, Summary, Remedy string }
		}
		_ = json.Unmarshal(output, &status)
		for _, f := range status.Findings {
			if remedy = f.Remedy; failed != nil && f.Kind == kind && strings.Contains(f.Summary+f.Remedy, want) {
				return nil
			}
		}
		return fmt.Errorf("no %q in %+v", want, status)
	})
	return remedy
}

// trimLost waits until cluster status reports a loss that ends at the offset to, and trims the topic there.
func (s *site) trimLost(topic string, to int) {
	s.t.Helper()
	s.awaitRemedy("records-unreadable", fmt.Sprintf("accept-gap %s --partition 0 --offsets ", topic))
	s.eventually(fmt.Sprintf("topic trim %s --partition 0 --to %d --yes", topic, to), "NEW-START")
}

func (s *site) expectRecords(topic string, want int) {
	s.t.Helper()
	if got := strings.Count(s.run("consume "+topic+" --until end", ""), "\n"); got != want {
		s.t.Fatalf("%s has %d records, want %d", topic, got, want)
	}
}

func TestSegmentsRemovedInACluster(t *testing.T) {
	testenv.SoakOnly(t)
	removeSegmentsInCluster(t, func(s *site) { must(t, s.Stop()) })
}

func TestSegmentsRemovedInAKilledCluster(t *testing.T) {
	testenv.SoakOnly(t)
	removeSegmentsInCluster(t, (*site).Kill)
}

func removeSegmentsInCluster(t *testing.T, stop func(*site)) {
	t.Parallel()
	s := startSite(t)
	for _, topic := range []string{"everywhere", "once", "uneven", "middle", "newest", "crossed", "later"} {
		s.fillSegments(topic, "")
	}
	s.fillSegments("compacted", "--config cleanup.policy=compact --config min.compaction.lag.ms=3600000")
	s.run("config set topic later cleanup.policy=compact min.compaction.lag.ms=3600000 --yes", "")
	topics, err := kadm.NewClient(s.client()).ListTopics(t.Context())
	must(t, err)
	must(t, s.AwaitInSync(t.Context()))
	stop(s)
	next := map[string]int{}
	for _, n := range s.Nodes {
		files := func(topic string) []string { return segmentFiles(t, topic, n.DataDir) }
		next["everywhere"] = removeSegment(t, files("everywhere"), 0, ".log")
		next["compacted"] = removeSegment(t, files("compacted"), 0, ".*")
		next["middle"] = removeSegment(t, files("middle"), 1, ".*")
		removeSegment(t, files("newest"), 3, ".*")
		if n.ID == topics["once"].Partitions[0].Leader {
			removeSegment(t, files("once"), 0, ".*")
		}
		// Only the leader lacks the second segment of one, and only the followers that of the other.
		for topic, leaderLacks := range map[string]int{"crossed": 1, "later": 2} {
			before, lacks := files(topic), 3-leaderLacks
			if n.ID == topics[topic].Partitions[0].Leader {
				lacks = leaderLacks
			}
			removeSegment(t, before, lacks, ".*")
		}
		uneven := files("uneven")
		if end := removeSegment(t, uneven, 0, ".*"); n.ID == topics["uneven"].Partitions[0].Replicas[2] {
			next["uneven"] = end
		} else {
			removeSegment(t, uneven, 1, ".*")
		}
	}
	must(t, s.Start(t.Context()))

	for _, topic := range []string{"everywhere", "compacted", "uneven"} {
		s.acceptAsAdvised(topic, adminwire.Spans{{Last: int64(next[topic] - 1)}})
	}
	s.trimLost("middle", next["middle"])
	// Without its last segment a log has no known end. It stays offline, and some node keeps the other segments.
	_, _ = s.exec(s.argv("cluster elect newest --unclean"))
	next["once"], next["crossed"], next["later"] = 0, 0, 0
	for topic, start := range next {
		for _, n := range s.Nodes {
			must(t, devcluster.Await(t.Context(), "a whole copy of "+topic, func(context.Context) error {
				stored := 0
				for _, b := range storedBatches(t, segmentFiles(t, topic, n.DataDir)) {
					if b.BaseOffset() >= int64(start) {
						stored += int(b.RecordCount())
					}
				}
				if stored != fourSegments-start {
					return fmt.Errorf("broker %d has %d records", n.ID, stored)
				}
				return nil
			}))
		}
		s.expectRecords(topic, fourSegments-start)
	}
	s.eventually("salvage list middle", "trim")
	if !slices.ContainsFunc(s.Nodes, func(n *devcluster.Node) bool { return len(segmentFiles(t, "newest", n.DataDir)) >= 3 }) {
		s.eventually("salvage list newest", "refill")
	}
	s.run("topic delete newest --yes", "")
	s.eventually("cluster status", "is healthy")
}

// The removed range has an aborted transaction that goes on after it, and the only snapshots.
func TestSegmentsRemovedAfterAKill(t *testing.T) {
	t.Parallel()
	s, n, dirs := layOutBroker(t, 3, false)
	n.Argv = append(n.Argv, "--set", "offsets.topic.num.partitions=1", "--set", "offsets.topic.segment.bytes=1048576",
		"--set", "transaction.state.log.num.partitions=1", "--set", "log.cleaner.enable=false")
	must(t, n.Start(t.Context()))
	s.run("topic create orders -p 1 --config segment.bytes=1048576", "")
	producer := s.client(kgo.TransactionalID("t"))
	for _, commit := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
		must(t, producer.BeginTransaction())
		s.produceLarge(producer, "orders", 150)
		must(t, producer.EndTransaction(t.Context(), commit))
	}
	s.run("topic create wide -p 20", "")
	var offsets kadm.Offsets
	for p := range int32(20) {
		offsets.Add(kadm.Offset{Topic: "wide", Partition: p, LeaderEpoch: -1, Metadata: strings.Repeat("m", 4000)})
	}
	admin := kadm.NewClient(s.client())
	for range 16 {
		must(t, admin.CommitAllOffsets(t.Context(), "billing", offsets))
	}
	n.Kill()
	orders := segmentFiles(t, "orders", dirs...)
	start, offsetsStart := removeSegment(t, orders, 0, ".*"), removeSegment(t, segmentFiles(t, "__consumer_offsets", dirs...), 0, ".log")
	snapshots, _ := filepath.Glob(filepath.Join(filepath.Dir(orders[0]), "*.snapshot"))
	for _, snapshot := range snapshots {
		must(t, os.Remove(snapshot))
	}
	must(t, n.Start(t.Context()))

	s.trimLost("orders", start)
	s.acceptAsAdvised("__consumer_offsets", adminwire.Spans{{Last: int64(offsetsStart - 1)}})
	s.fails(s.argv(fmt.Sprint("topic trim __consumer_offsets --yes --to ", offsetsStart+1)), "POLICY_VIOLATION")
	must(t, producer.BeginTransaction())
	s.produceLarge(producer, "orders", 1)
	must(t, producer.EndTransaction(t.Context(), kgo.TryCommit))
	s.expectRecords("orders --isolation read_committed", 151)
	s.eventually("group describe billing", "wide")
	s.eventually("cluster status", "is healthy")
}

func TestTrimOnAStandaloneBrokerKeepsIntactRecords(t *testing.T) {
	t.Parallel()
	s, n, dirs := newBrokerWithDisks(t, 1, false)
	s.fillSegments("orders", "")
	must(t, n.Stop())
	start := removeSegment(t, segmentFiles(t, "orders", dirs...), 1, ".*")
	must(t, n.Start(t.Context()))
	s.trimLost("orders", start)
	s.eventually("salvage export orders", `"offset":0,`)
}

// The removed segment has the marker of an aborted transaction, and the producer's next one is committed.
func TestRemovedMarkerDecidesNoTransaction(t *testing.T) {
	t.Parallel()
	s, n, dirs := startBrokerWithDisks(t)
	s.createTopic("orders", 1, "segment.bytes=1048576")
	producer := s.client(kgo.TransactionalID("t"))
	for _, commit := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
		must(t, producer.BeginTransaction())
		s.produceLarge(producer, "orders", 160)
		must(t, producer.EndTransaction(t.Context(), commit))
	}
	s.expectRecords("orders --isolation read_committed", 160)
	files := segmentFiles(t, "orders", dirs...)
	startWithoutSecond := func() {
		n.Kill()
		snapshots, _ := filepath.Glob(filepath.Join(filepath.Dir(files[0]), "*.snapshot"))
		for _, snapshot := range snapshots {
			must(t, os.Remove(snapshot))
		}
		must(t, os.Rename(files[1], n.DataDir+".removed"))
		must(t, n.Start(t.Context()))
	}
	startWithoutSecond()
	if output, _ := s.exec(append(s.argv("consume orders --isolation read_committed --until end"), "--timeout", "1s")); strings.Contains(output, "xxx") {
		t.Error("aborted records are served")
	}
	s.produceLarge(s.client(), "orders", 30) // enough for a snapshot at the shutdown
	must(t, n.Stop())
	must(t, os.Rename(n.DataDir+".removed", files[1]))
	must(t, n.Start(t.Context()))
	s.expectRecords("orders --isolation read_committed", 190)

	startWithoutSecond()
	start, _ := strconv.Atoi(filepath.Base(files[2])[:20])
	s.trimLost("orders", start)
	s.expectRecords("orders --isolation read_committed", 351-start)
}

func TestRemovedSegmentIsReadFromTieredStorage(t *testing.T) {
	t.Parallel()
	s, n, dirs := layOutBroker(t, 3, false)
	n.Argv = append(n.Argv, "--set", "ringlog.remote.url=file://"+t.TempDir(), "--set", "remote.log.manager.task.interval.ms=50")
	must(t, n.Start(t.Context()))
	s.fillSegments("orders", "--config remote.storage.enable=true")
	must(t, devcluster.Await(t.Context(), "the uploads", func(ctx context.Context) error {
		offsets, err := kadm.NewClient(s.client()).ListLatestRemoteOffsets(ctx, "orders")
		if last, _ := offsets.Lookup("orders", 0); err == nil && last.Offset < fourSegments*2/3 {
			return fmt.Errorf("the last remote offset is %d", last.Offset)
		}
		return err
	}))
	must(t, n.Stop())
	removeSegment(t, segmentFiles(t, "orders", dirs...), 1, ".*")
	must(t, n.Start(t.Context()))
	s.eventually("cluster status", "is healthy")
	s.expectRecords("orders", fourSegments)
}

func TestMirroredTopicIsTrimmedAndGoesOn(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	source, _, _ := newBrokerWithDisks(t, 1, false)
	s, n, dirs := newBrokerWithDisks(t, 1, false)
	source.fillSegments("orders", "")
	s.run("mirror create east --topics orders --interval 1s --source "+source.Brokers()[0], "")
	s.eventually("consume orders --until end --json", fmt.Sprintf(`"offset":%d,`, fourSegments-1))
	must(t, n.Stop())
	start := removeSegment(t, segmentFiles(t, "orders", dirs...), 0, ".*")
	must(t, n.Start(t.Context()))
	s.trimLost("orders", start)
	source.produceLarge(source.client(), "orders", 1)
	s.eventually("consume orders --until end --json", fmt.Sprintf(`"offset":%d,`, fourSegments))
	s.expectRecords("orders", fourSegments+1-start)
	s.eventually("cluster status", "is healthy")
}
