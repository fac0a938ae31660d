package tiertest

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/broker/tier"
	"ringlog/broker/tier/objstore"
	"ringlog/test/kit/testenv"
)

func TestReadsReachRemoteRecords(t *testing.T) {
	eachStore(t, func(t *testing.T, store *store) {
		if store.core == nil {
			testenv.SoakOnly(t) // the s3 case covers the reads, and TestDeletionRemovesObjects reads from a directory
		}
		s := startSite(t, store, 1)
		s.produce(3 * perSegment)
		check(t, s.alter(tiered...))
		s.produce(3 * perSegment)
		p := s.awaitRemote()
		s.awaitCommand("the same status from the command", func(output string, _ error) bool {
			var rows []tier.Status
			return json.Unmarshal([]byte(output), &rows) == nil && len(rows) == 1 &&
				rows[0].LocalStart == p.LocalStart && rows[0].RemoteEnd == p.RemoteEnd && rows[0].RemoteSegments == p.RemoteSegments
		}, "tier", "status", topic, "--json")
		s.single.Kill()
		s.single.Restart()
		s.expectAll(0)
		s.expectAll(0, kgo.FetchMaxPartitionBytes(1))
		for timestamp, want := range map[int64]int64{0: 0, firstMillis + 237: 237, firstMillis + 599: 599, -2: 0, -3: 599, -4: p.LocalStart, -5: p.RemoteEnd - 1, -6: p.RemoteEnd} {
			if got := s.offset(timestamp); got != want {
				t.Errorf("ListOffsets(%d) = %d, want %d", timestamp, got, want)
			}
		}
		output, err := s.cli("consume", topic, "--protocol", "native", "--native-addr", s.native, "--until", "end")
		if !strings.HasPrefix(output, value(0)) || strings.Count(output, "\n") != 600 {
			t.Errorf("the native consumer read %d records: %v", strings.Count(output, "\n"), err)
		}
		output, _ = s.cli("topic", "describe", topic)
		s.contains(output, "LOCAL START")
		check(t, s.admin.CommitAllOffsets(s.ctx, "billing", kadm.OffsetsList{{Topic: topic, At: 10, LeaderEpoch: -1}}.Offsets()))
		output, _ = s.cli("lag", "--json")
		s.contains(output, ": 590")
	})
}

func TestLargestTimestampIsFoundRemotely(t *testing.T) {
	t.Parallel()
	s := startSite(t, startDirectory(t), 1, tiered...)
	s.produce(150)
	check(t, s.producer.ProduceSync(s.ctx, &kgo.Record{Timestamp: time.Now()}).FirstErr())
	s.produced++
	s.produce(3 * perSegment)
	s.awaitRemote()
	if largest, first := s.offset(-3), s.offset(firstMillis+450); largest != 150 || first != 150 {
		t.Errorf("offsets %d and %d, want 150", largest, first)
	}
}

func TestDeletionRemovesObjects(t *testing.T) {
	eachStore(t, func(t *testing.T, store *store) {
		if store.core != nil {
			testenv.SoakOnly(t) // the directory case covers what is deleted, and TestStoreKeepsWholeObjects deletes from S3
		}
		s := startSite(t, store, 1, tiered...)
		s.produce(7 * perSegment)
		before := s.awaitRemote()
		deleted, err := s.admin.DeleteRecords(s.ctx, kadm.OffsetsList{{Topic: topic, At: 155}}.Offsets())
		if low := deleted[topic][0].LowWatermark; low != 155 || s.offset(0) != 155 {
			t.Fatalf("start %d after DeleteRecords: %v", low, err)
		}
		s.expectAll(155)
		s.awaitStatus("one segment fewer", func(p tier.Status) bool { return p.RemoteSegments == before.RemoteSegments-1 })

		check(t, s.alter("retention.bytes=3000000"))
		start := s.awaitStatus("retention by size", func(p tier.Status) bool { return p.RemoteStart > 290 && p.RemoteStart <= 401 }).RemoteStart
		s.awaitRemote()
		s.expectAll(start)

		for _, change := range [][]string{{"retention.ms=1"}, {"remote.storage.enable=false", "remote.log.delete.on.disable=true"}} {
			check(t, s.alter(change...))
			s.awaitNoObjects()
			check(t, s.alter("retention.ms=-1", "retention.bytes=-1", "remote.storage.enable=true"))
			start = s.offset(-2)
			s.produce(2 * perSegment)
			s.awaitRemote()
			s.expectAll(start)
		}
		_, err = s.admin.DeleteTopic(s.ctx, topic)
		check(t, err)
		s.awaitNoObjects()
	})
}

func TestInvalidSettingsAreExplained(t *testing.T) {
	store := startS3(t)
	s := startSite(t, store, 1, tiered...)
	s.contains(s.alter("cleanup.policy=compact,delete"), "compacted")
	s.contains(s.alter("retention.ms=1000", "local.retention.ms=2000"), "exceeds retention.ms")
	s.contains(s.alter("remote.storage.enable=false"), "remote.log.delete.on.disable")

	store.config.URL = ""
	s.contains(startSite(t, store, 1).alter(tiered...), "set ringlog.remote.url")
	store.config.URL = "s3://missing"
	s.contains(startSite(t, store, 1).alter(tiered...), "bucket does not exist")
	if *weed == "" {
		store.inject(reject(http.StatusForbidden, "SignatureDoesNotMatch")) // the in-process server checks no signatures
	}
	t.Setenv("AWS_SECRET_ACCESS_KEY", "wrong")
	s.contains(startSite(t, store, 1).alter(tiered...), "check the S3 credentials")
}

func TestHangingStoreDelaysNothingLocal(t *testing.T) {
	t.Parallel()
	s := startSite(t, startS3(t), 1, tiered...)
	s.produce(3 * perSegment)
	before, restored := s.awaitRemote(), make(chan struct{})
	restore := sync.OnceFunc(func() { close(restored) })
	defer restore()
	s.store.inject(func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		<-restored
		next.ServeHTTP(w, r)
	})
	s.produce(4 * perSegment)
	s.awaitStatus("a backlog", func(p tier.Status) bool { return p.BacklogBytes > 2<<20 && p.LocalStart == before.LocalStart })

	_, err := s.admin.CreateTopic(s.ctx, 1, 1, nil, "local")
	check(t, err)
	consumer := s.client(kgo.ConsumeTopics(topic, "local"), kgo.FetchMaxWait(time.Hour))
	for range 3 {
		check(t, s.producer.ProduceSync(s.ctx, &kgo.Record{Topic: "local"}).FirstErr())
		if records := consumer.PollFetches(s.ctx).Records(); len(records) != 1 || records[0].Topic != "local" {
			t.Fatalf("got %d records, want the local one", len(records))
		}
	}
	s.single.Stop()
	s.single.Restart()
	restore()
	s.awaitRemote()
	s.expectAll(0)
}

func TestCorruptObjectIsReportedAndNotServed(t *testing.T) {
	t.Parallel()
	s := startSite(t, startDirectory(t), 1, tiered...)
	s.produce(4 * perSegment)
	s.awaitRemote()
	var segments []objstore.Object
	for _, object := range s.list() {
		if strings.HasSuffix(object.Key, ".segment") {
			segments = append(segments, object)
		}
	}
	path := filepath.Join(strings.TrimPrefix(s.store.config.URL, "file://"), segments[0].Key)
	data, err := os.ReadFile(path)
	check(t, err)
	data[7] ^= 1 // the base offset, which the batch's own checksum omits
	check(t, errors.Join(os.WriteFile(path, data, 0o600), s.store.Delete(s.ctx, segments[1])))

	fetches := s.client(kgo.ConsumeTopics(topic), kgo.KeepRetryableFetchErrors()).PollFetches(s.ctx)
	if fetches.NumRecords() > 0 || !errors.Is(fetches.Err(), kerr.CorruptMessage) {
		t.Errorf("%d records, error %v", fetches.NumRecords(), fetches.Err())
	}
	s.await("the metric", func() (bool, any) { return s.single.Metric("ringlog_tier_corrupt_reads_total") > 0, nil })
	output, err := s.cli("tier", "verify")
	s.contains(err, "exit status 1")
	s.contains(output, segments[0].Key+": checksum mismatch")
	s.contains(output, segments[1].Key+": object is missing")
	s.expectAll(250, kgo.ConsumeResetOffset(kgo.NewOffset().At(250)))
	s.awaitProblem(segments[0].Key + " is corrupt")
	check(t, s.store.Delete(s.ctx, segments[0]))
	check(t, s.take("--accept-loss"))
	s.awaitProblem("is healthy")
}

const firstPart = "partNumber=1&"

// killDuringUpload kills the leader when the store has taken a PUT with this text in its URL and has not yet responded.
func (s *site) killDuringUpload(text string, segmentMiB int, faults fault) {
	check(s, s.alter(fmt.Sprint("segment.bytes=", segmentMiB<<20)))
	stored, killed := make(chan struct{}, 1), make(chan struct{})
	s.store.inject(func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		if r.Method != http.MethodPut || !strings.Contains(r.RequestURI, text) {
			faults(w, r, next)
			return
		}
		next.ServeHTTP(httptest.NewRecorder(), r)
		select {
		case stored <- struct{}{}:
		default:
		}
		select {
		case <-killed:
		case <-s.ctx.Done():
		}
		w.WriteHeader(http.StatusBadGateway)
	})
	s.produce((segmentMiB + 2) * perSegment)
	s.await("an upload", func() (bool, any) {
		s.produce(1) // the leader may have learned of the segment size late
		return len(stored) > 0, nil
	})
	if text == firstPart && !slices.ContainsFunc(s.list(), func(o objstore.Object) bool { return o.Upload != "" }) {
		s.Fatalf("no multipart upload is in progress: %v", s.list())
	}
	leader := s.leader()
	leader.Kill()
	s.store.inject(faults)
	close(killed)
	s.produce(2 * perSegment)
	s.revive(leader)
}

func TestLeadersKilledDuringUploads(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	// Each round has its own cluster: no commit survives these kills, and every new leader reads all interrupted uploads.
	for round := range uint64(4) {
		seed := testenv.Seed() + round
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { killLeadersDuringUploads(t, unreliable(seed)) })
	}
}

func killLeadersDuringUploads(t *testing.T, faults fault) {
	s := startSite(t, startS3(t), 3, tiered...)
	s.killDuringUpload(".segment", 1, faults)
	s.killDuringUpload(firstPart, 9, faults)
	s.killDuringUpload(".catalogue", 1, faults)
	s.expectAll(0)
	s.store.inject(healthy)
	s.awaitRemote()
	s.expectAll(0)
	s.await("a clean verification", func() (bool, any) {
		output, err := s.cli("tier", "verify")
		check(t, err)
		return strings.Contains(output, " 0 problems, 0 orphans"), output
	})
	_, err := s.admin.DeleteTopic(s.ctx, topic)
	check(t, err)
	s.awaitNoObjects()
}

func (s *site) moveTo(node int32) {
	_, err := s.admin.AlterPartitionAssignments(s.ctx, kadm.AlterPartitionAssignmentsReq{topic: {0: {node}}})
	check(s, err)
	s.awaitStatus(fmt.Sprint("leader ", node), func(p tier.Status) bool { return p.Leader == node && p.LocalStart >= 0 })
}

func TestNewReplicaCopiesOnlyTheLocalPart(t *testing.T) {
	t.Parallel()
	s := startSite(t, startDirectory(t), 3, tiered...)
	s.moveTo(1)
	s.produce(1)
	s.producer = s.client()
	s.produce(4 * perSegment)
	before := s.awaitRemote()
	s.moveTo(2)
	if after := s.awaitRemote(); after.LocalStart != before.LocalStart || after.LocalBytes > 1<<20 {
		t.Errorf("before %+v, after %+v", before, after)
	}
	described, err := kadm.NewClient(s.client()).DescribeProducers(s.ctx, kadm.TopicsSet{topic: {0: {}}})
	if producers := described.SortedProducers(); len(producers) != 2 {
		t.Errorf("the new replica knows producers %v, want also the one whose batch is remote: %v", producers, err)
	}
	s.expectAll(0)
}

// The leader clears a disabled remote log in its next round, which here comes too late.
func TestRecordsDeletedWhileDisabledStayDeleted(t *testing.T) {
	t.Parallel()
	store := startDirectory(t)
	store.flags = []string{"--set", "remote.log.manager.task.interval.ms=1000"}
	s := startSite(t, store, 1, tiered...)
	s.produce(2 * perSegment)
	s.awaitRemote()
	check(t, s.alter("remote.storage.enable=false", "remote.log.delete.on.disable=true"))
	_, err := s.admin.DeleteRecords(s.ctx, kadm.OffsetsList{{Topic: topic, At: s.produced}}.Offsets())
	check(t, errors.Join(err, s.alter("remote.storage.enable=true")))
	if start := s.offset(-2); start != s.produced {
		t.Errorf("the log starts at %d, want %d", start, s.produced)
	}
}
