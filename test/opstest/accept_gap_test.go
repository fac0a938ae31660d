package opstest

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/drill/devcluster"
	"ringlog/internal/adminwire"
	"ringlog/record"
	"ringlog/test/kit/testenv"
)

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
	lost := adminwire.Spans{flipBit(t, "orders", inSecond[len(inSecond)-2].BaseOffset(), s.Nodes[2].DataDir)}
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
	lost := adminwire.Spans{flipBit(t, "orders", 150, first.DataDir)}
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
	s.createTopic("orders", 1)
	s.produceBatches(s.client(), "orders", 9, 8)
	must(t, n.Stop())
	lost := adminwire.Spans{flipBit(t, "orders", 25, dirs...), flipBit(t, "orders", 89, dirs...)}
	must(t, n.Start(t.Context()))

	s.awaitRemedy("records-unreadable", "--offsets "+lost.String())
	type report struct {
		Executed bool
		Count    int64 `json:"lost_offsets"`
		Lost     adminwire.Spans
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

// The lost segment has the marker of the first transaction. The second one has the other outcome.
func TestGapKeepsTheOutcomeOfTransactions(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		first      kgo.TransactionEndTry
		remembered bool
	}{"aborted": {kgo.TryAbort, true}, "committed": {kgo.TryCommit, true}, "aborted and forgotten": {kgo.TryAbort, false}, "committed and forgotten": {kgo.TryCommit, false}} {
		t.Run(name, func(t *testing.T) {
			if c.remembered || c.first == kgo.TryCommit {
				testenv.SoakOnly(t)
			}
			t.Parallel()
			s, n, dirs := newBrokerWithDisks(t, 1, false)
			s.createTopic("orders", 1, "segment.bytes=1048576")
			producer := s.client(kgo.TransactionalID("t"))
			for _, commit := range []kgo.TransactionEndTry{c.first, !c.first} {
				must(t, producer.BeginTransaction())
				s.produceLarge(producer, "orders", 160)
				must(t, producer.EndTransaction(t.Context(), commit))
			}
			s.expectRecords("orders --isolation read_committed", 160)
			must(t, n.Stop())
			files := segmentFiles(t, "orders", dirs...)
			forget := func() {
				snapshots, _ := filepath.Glob(filepath.Join(filepath.Dir(files[0]), "*.snapshot"))
				for _, snapshot := range snapshots {
					must(t, os.Remove(snapshot))
				}
			}
			from := storedBatches(t, files[1:2])[0].BaseOffset()
			to := removeSegment(t, files, 1, ".*")
			if !c.remembered {
				forget()
			}
			must(t, n.Start(t.Context()))

			output := s.acceptAsAdvised("orders", adminwire.Spans{{First: from, Last: int64(to - 1)}})
			if strings.Contains(output, fmt.Sprintf("offsets 0-%d is unknown", from-1)) == c.remembered {
				t.Errorf("accept-gap: %s", output)
			}
			want := 0
			if c.first == kgo.TryAbort {
				want = 321 - to
			} else if c.remembered {
				want = int(from)
			}
			for range 2 { // the second time, the log alone must lead to the same result
				must(t, producer.BeginTransaction())
				s.produceLarge(producer, "orders", 1)
				must(t, producer.EndTransaction(t.Context(), kgo.TryCommit))
				want++
				s.eventually("cluster status", "is healthy")
				s.expectRecords("orders --isolation read_committed", want)
				must(t, n.Stop())
				forget()
				must(t, n.Start(t.Context()))
			}
		})
	}
}

func TestQueueAndTieredReadsPassAGap(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s, n, dirs := newBrokerWithDisks(t, 1, false)
	s.fillSegments("orders", "")
	must(t, n.Stop())
	lost := adminwire.Spans{flipBit(t, "orders", 0, dirs...), flipBit(t, "orders", 150, dirs...)}
	n.Argv = append(n.Argv, "--set", "ringlog.remote.url=file://"+t.TempDir(), "--set", "remote.log.manager.task.interval.ms=50")
	must(t, n.Start(t.Context()))
	for _, span := range lost {
		_, _ = s.exec(append(s.argv(fmt.Sprint("consume orders --until end --from ", span.First)), "--timeout", "300ms"))
	}
	s.acceptAsAdvised("orders", lost)
	want := fourSegments - int(lost.Count())
	s.run("config set group workers share.auto.offset.reset=earliest", "")
	if got := strings.Count(s.run(fmt.Sprint("consume orders --queue workers -n ", want), ""), "x\n"); got != want {
		t.Errorf("the queue has %d records, want %d", got, want)
	}

	s.run("config set topic orders remote.storage.enable=true local.retention.bytes=1", "")
	must(t, devcluster.Await(t.Context(), "the deletion of local segments", func(ctx context.Context) error {
		offsets, err := kadm.NewClient(s.client()).ListLocalLogStartOffsets(ctx, "orders")
		if start, _ := offsets.Lookup("orders", 0); err == nil && start.Offset <= lost[1].Last {
			return fmt.Errorf("the local log starts at %d", start.Offset)
		}
		return err
	}))
	s.expectRecords("orders", want)
	request := kmsg.NewPtrFetchRequest()
	topics, err := kadm.NewClient(s.client()).ListTopics(t.Context(), "orders")
	must(t, err)
	for _, offset := range []int64{0, lost[1].First - 1} {
		request.MaxWaitMillis, request.MinBytes = 30_000, 1
		request.Topics = []kmsg.FetchRequestTopic{{Topic: "orders", TopicID: topics["orders"].ID,
			Partitions: []kmsg.FetchRequestTopicPartition{{FetchOffset: offset, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1, PartitionMaxBytes: 4 << 20}}}}
		response, err := request.RequestWith(t.Context(), s.client().Broker(int(n.ID)))
		must(t, err)
		for rest, first := response.Topics[0].Partitions[0].RecordBatches, true; first || len(rest) > 0; first = false {
			var batch record.Batch
			if batch, rest, err = record.Next(rest); err != nil || batch.RecordCount() == 0 || batch.Control() {
				t.Fatalf("a fetch at %d has no batch, or one without records: %v", offset, err)
			}
		}
	}
}

// One marker is corrupt, and the replica has forgotten the transactions that reach across it.
func TestStatusStatesWhatAGapDoesToTransactions(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		producers  int
		verb, loss string
	}{"aborted": {1, "accept-gap", "earlier records of 1 transaction"}, "no room for markers": {2, "trim", "all records of orders-0 below offset 3"}} {
		t.Run(name, func(t *testing.T) {
			if c.producers == 1 {
				testenv.SoakOnly(t)
			}
			t.Parallel()
			s, n, dirs := newBrokerWithDisks(t, 1, false)
			s.createTopic("orders", 1)
			var producers []*kgo.Client
			for i := range c.producers {
				p := s.client(kgo.TransactionalID(fmt.Sprint("t", i)))
				must(t, p.BeginTransaction())
				s.produceLarge(p, "orders", 1)
				producers = append(producers, p)
			}
			must(t, producers[0].EndTransaction(t.Context(), kgo.TryCommit))
			s.eventually("consume orders --isolation read_committed -n 1", "x")
			s.produceLarge(s.client(), "orders", 1)
			must(t, n.Stop())
			flipBit(t, "orders", int64(c.producers), dirs...)
			snapshots, _ := filepath.Glob(filepath.Join(filepath.Dir(segmentFiles(t, "orders", dirs...)[0]), "*.snapshot"))
			for _, snapshot := range snapshots {
				must(t, os.Remove(snapshot))
			}
			must(t, n.Start(t.Context()))

			remedy := s.awaitRemedy("records-unreadable", "--yes")
			if output, _ := s.exec(s.argv("cluster status --json")); !strings.Contains(output, c.loss) || strings.Contains(output, "lost_offsets") {
				t.Errorf("the loss is not %q: %s", c.loss, output)
			}
			command := regexp.MustCompile("`ringlog (topic ([a-z-]+) .*?)`").FindStringSubmatch(remedy)
			if s.run(command[1], ""); command[2] != c.verb {
				t.Errorf("the remedy: %s", remedy)
			}
			for _, p := range producers[1:] {
				must(t, p.EndTransaction(t.Context(), kgo.TryCommit))
			}
			s.eventually("cluster status", "is healthy")
			s.expectRecords("orders --isolation read_committed", 1)
		})
	}
}

// One replica is restored from before a compaction, so neither may patch the other.
func TestGapSetsAsideWhatAReplicaCannotSupply(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s, n := siteWithARestoredLog(t)
	must(t, s.Stop())
	flipBit(t, "orders", 1, n.DataDir)
	for _, other := range s.Nodes[1:] {
		flipBit(t, "orders", 2, other.DataDir)
	}
	must(t, s.Start(t.Context()))
	_, _ = s.exec(append(s.argv("consume orders --until end"), "--timeout", "1s"))

	const holder = "Broker 1 may have records there that cannot be used safely"
	s.awaitRemedy("records-unreadable", "accept-gap")
	if remedy, _ := s.exec(s.argv("cluster status")); !strings.Contains(remedy, holder) {
		t.Errorf("the remedy: %s", remedy)
	}
	if output, _ := s.exec(s.argv("cluster status --json")); strings.Contains(strings.ToLower(output), "no copy has offsets 2") {
		t.Errorf("status denies the copy: %s", output)
	}
	s.run("topic accept-gap orders -p 0 --dry-run", holder)
	s.acceptAsAdvised("orders", adminwire.Spans{{First: 2, Last: 2}})
	s.eventually("cluster status", "is healthy")
	s.eventually("salvage export orders", `"key":"kept"`)
	s.expectRecords("orders", fourSegments)
}
