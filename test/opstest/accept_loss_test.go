package opstest

import (
	"context"
	"encoding/json"
	"errors"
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
	"ringlog/admin/health"
	"ringlog/internal/adminwire"
	"ringlog/replication/lostlogs"
	"ringlog/test/kit/testenv"
)

// awaitLossyFix returns the fix of a problem that gives up data.
func (s *site) awaitLossyFix(kind health.Kind) (fix adminwire.Fix) {
	s.t.Helper()
	s.awaitCommand(string(kind), func(ctx context.Context) error {
		output, _ := s.command(ctx, s.argv("cluster status --json")).Output()
		var status struct{ Findings []health.Problem }
		_ = json.Unmarshal(output, &status)
		for _, p := range status.Findings {
			if at := slices.IndexFunc(p.Fixes, func(f adminwire.Fix) bool { return f.LosesData }); p.Kind == kind && at >= 0 {
				fix = p.Fixes[at]
				return nil
			}
		}
		return fmt.Errorf("no such fix in %s", output)
	})
	return fix
}

// valuesFrom reads a topic from the given offsets up to the records with the value "last". Any reset is a failure.
func (s *site) valuesFrom(topic string, offsets map[int32]kgo.Offset, options ...kgo.Opt) (values []string) {
	s.t.Helper()
	client := s.client(append(options, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: offsets}), kgo.ConsumeResetOffset(kgo.NoResetOffset()))...)
	ctx, cancel := context.WithTimeout(s.t.Context(), devcluster.Timeout)
	defer cancel()
	for open := len(offsets); open > 0; {
		fetches := client.PollFetches(ctx)
		must(s.t, fetches.Err())
		for _, r := range fetches.Records() {
			if values = append(values, string(r.Value)); string(r.Value) == "last" {
				open--
			}
		}
	}
	return values
}

// produceToEach writes a value to each of the first partitions.
func (s *site) produceToEach(topic string, partitions int32, value string) {
	s.t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(s.Brokers()...), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))
	must(s.t, err)
	defer client.Close()
	for p := range partitions {
		must(s.t, client.ProduceSync(s.t.Context(), &kgo.Record{Topic: topic, Partition: p, Key: []byte(value), Value: []byte(value)}).FirstErr())
	}
}

func TestRunbookOneCommandAcceptsTheLossOfAStandaloneDisk(t *testing.T) {
	t.Parallel()
	const partitions, groups = 4, 12
	s, n, dirs := newBrokerWithDisks(t, 2, false)
	s.createTopic("orders", 4)
	s.fill("orders", 10*partitions, 10)
	admin, committed, from := kadm.NewClient(s.client()), kadm.Offsets{}, map[int32]kgo.Offset{}
	for p := range int32(partitions) {
		committed.AddOffset("orders", p, 10, -1)
		from[p] = kgo.NewOffset().At(10)
	}
	commitAll := func() {
		for group := range groups {
			must(t, admin.CommitAllOffsets(t.Context(), fmt.Sprint("g", group), committed))
		}
	}
	commitAll()
	must(t, n.Stop())
	must(t, errors.Join(os.Rename(dirs[1], dirs[1]+".lost"), os.Mkdir(dirs[1], 0o700)))
	must(t, s.Start(t.Context()))
	s.run("cluster accept-loss --yes", "No partition has lost") // the disk may only be unmounted
	must(t, n.Stop())
	s.block("disks.md#add-replace-and-remove", n).run("")
	must(t, s.Start(t.Context()))

	fix := s.awaitLossyFix("logs-lost")
	if len(fix.Steps) != 1 || !strings.Contains(fix.Loss, "all local group offsets of __consumer_offsets-") {
		t.Fatalf("the fix is %+v", fix)
	}
	s.fails(s.argv("cluster accept-loss"), "nothing was changed")
	s.run("cluster accept-loss --dry-run", "all from 0 on (at least 10)")
	s.awaitLossyFix("logs-lost")
	s.run(strings.Join(fix.Steps[0].Command[1:], " "), "Brought back")
	s.run("cluster status", "is healthy")
	commitAll()
	for range 15 { // more than were lost, so a reused offset would hide some
		s.produceToEach("orders", partitions, "new")
	}
	n.Kill()
	must(t, s.Start(t.Context()))
	s.produceToEach("orders", partitions, "last")
	if got := len(s.valuesFrom("orders", from)); got != 16*partitions {
		t.Errorf("a consumer at the committed offsets reads %d new records, want %d", got, 16*partitions)
	}

	must(t, n.Stop())
	setDisks(n, dirs[0], dirs[1], dirs[1]+".lost")
	must(t, s.Start(t.Context()))
	s.awaitRemedy("logs-unlisted", "")
	s.run("cluster logs adopt orders --as found", "Adopted")
	s.expectRecords("found", 20)
}

func TestAcceptedLossKeepsIntactRecordsAndDecidesNoTransaction(t *testing.T) {
	t.Parallel()
	s, n, _ := newBrokerWithDisks(t, 1, false)
	s.createTopic("t", 1, "segment.bytes=1048576")
	producer := s.client(kgo.TransactionalID("p"))
	transact := func(value string, end kgo.TransactionEndTry, between int) {
		must(t, producer.BeginTransaction())
		must(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte(value)}).FirstErr())
		s.produceLarge(s.client(), "t", between)
		must(t, producer.EndTransaction(t.Context(), end))
	}
	transact("committed", kgo.TryCommit, 1)
	transact("aborted", kgo.TryAbort, 150) // its marker is in the second segment
	s.produceLarge(s.client(), "t", 100)
	transact("committed", kgo.TryCommit, 1)
	s.produceLarge(s.client(), "t", 100)
	must(t, n.Stop())
	files := segmentFiles(t, "t", n.DataDir)
	removeSegment(t, files, 1, ".log")
	removeSegment(t, files, 3, ".log")
	must(t, s.Start(t.Context()))

	s.awaitLossyFix("logs-lost")
	if status, _ := s.exec(s.argv("cluster status")); strings.Contains(status, "reject appends") {
		t.Errorf("the lost log is also reported as one that a restart repairs:\n%s", status)
	}
	plan := runJSON[struct{ Partitions []lostlogs.Partition }](s, "cluster accept-loss t --yes --next-offset 5000000000").Partitions[0]
	if len(files) != 4 || len(plan.Gaps) != 1 || plan.Transactions != 1 || plan.NextOffset != 5e9 {
		t.Fatalf("the plan for %d segments is %+v", len(files), plan)
	}
	check := func() {
		s.run("cluster status", "1 left-over log")
		values := s.valuesFrom("t", map[int32]kgo.Offset{0: kgo.NewOffset().At(0)}, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
		const markers, undecided, last = 2, 1, 1
		if want := plan.Kept() - markers - undecided + last; int64(len(values)) != want || slices.Contains(values, "aborted") {
			t.Errorf("read %d records, want %d; with the aborted one: %t", len(values), want, slices.Contains(values, "aborted"))
		}
	}
	s.produceToEach("t", 1, "last")
	check()
	n.Kill()
	must(t, s.Start(t.Context()))
	check()
	if _, err := os.Stat(files[0]); err != nil {
		t.Errorf("the damaged log is not kept: %v", err)
	}
	s.run("cluster logs drop --all --yes", "Deleted 1 log")
}

func TestReplacedLogCanBeAdoptedWithoutARestart(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s, n, _ := newBrokerWithDisks(t, 1, false)
	s.fillSegments("t", "")
	must(t, n.Stop())
	files := segmentFiles(t, "t", n.DataDir)
	last := files[len(files)-1]
	must(t, os.Rename(last, last+".lost"))
	must(t, s.Start(t.Context()))
	s.eventually("cluster accept-loss --yes", "Brought back")
	must(t, os.Rename(last+".lost", last))
	s.run("cluster logs adopt t --as found", "Adopted")
	s.expectRecords("found", fourSegments)
}

func TestSecondLossUsesNoOffsetAgain(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s, n, _ := newBrokerWithDisks(t, 1, false)
	s.run("topic create t -p 1", "")
	s.run("config set group q share.auto.offset.reset=earliest", "")
	lose := func(listed string) lostlogs.Partition {
		must(t, n.Stop())
		must(t, os.RemoveAll(filepath.Dir(segmentFiles(t, "t", n.DataDir)[0])))
		must(t, s.Start(t.Context()))
		s.eventually("cluster accept-loss --dry-run", listed)
		return runJSON[struct{ Partitions []lostlogs.Partition }](s, "cluster accept-loss --yes").Partitions[0]
	}
	s.produceToEach("t", 1, "first")
	s.run("consume t --queue q --until end", "first")
	if plan := lose("(at least 1)"); plan.NextOffset != 1e9 || !slices.Equal(plan.Groups, []string{"q"}) {
		t.Errorf("the first plan is %+v", plan)
	}
	s.produceToEach("t", 1, "second")
	if plan := lose("t-0"); plan.NextOffset != 2e9 {
		t.Errorf("the second plan is %+v", plan)
	}
}

func TestLostLogThatNoGroupReadUsesNoOffsetAgain(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s, n, _ := newBrokerWithDisks(t, 1, false)
	s.run("topic create t -p 1", "")
	takeAway := func(topic string) (putBack func()) {
		must(t, n.Stop())
		dir, aside := filepath.Dir(segmentFiles(t, topic, n.DataDir)[0]), n.DataDir+".aside"
		must(t, errors.Join(os.RemoveAll(aside), os.Rename(dir, aside), s.Start(t.Context())))
		return func() { must(t, errors.Join(n.Stop(), os.Rename(aside, dir), s.Start(t.Context()))) }
	}
	s.produceToEach("t", 1, "first")
	takeAway("t")
	s.run("cluster accept-loss --yes --next-offset 7000000000", "Brought back")
	putBack := takeAway("t")
	s.run("cluster accept-loss --yes", "Brought back")
	putBack()
	s.run("cluster logs adopt t --as long", "7000000000") // only the log knows how long it is
	must(t, devcluster.Await(t.Context(), "the offset in the metadata", func(context.Context) error {
		if output := s.onHost("dump", "--live", filepath.Join(n.DataDir, "metadata.db")); !strings.Contains(output, "RecordReached") {
			return errors.New(output)
		}
		return nil
	}))
	must(t, n.Stop())
	logs, _ := filepath.Glob(filepath.Join(n.DataDir, "logs", strings.Repeat("?", 32)))
	for _, log := range logs {
		must(t, os.RemoveAll(log))
	}
	must(t, s.Start(t.Context()))
	if plan := runJSON[struct{ Partitions []lostlogs.Partition }](s, "cluster accept-loss long --yes").Partitions[0]; plan.NextOffset != 8e9 {
		t.Errorf("the plan is %+v", plan)
	}
}

func TestAcceptedLossOfEveryReplicaSetsTheirOtherRecordsAside(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s := startSite(t)
	s.fillSegments("t", "")
	s.fillSegments("single", "--replication-factor 1")
	must(t, s.AwaitInSync(t.Context()))
	must(t, s.Stop())
	intact := 0
	for i, n := range s.Nodes {
		files := segmentFiles(t, "t", n.DataDir)
		removeSegment(t, files, i%2, ".log")
		intact, _ = strconv.Atoi(filepath.Base(files[len(files)-1])[:20])
		removeSegment(t, files, len(files)-1, ".log")
		if files := segmentFiles(t, "single", n.DataDir); len(files) > 0 {
			must(t, os.RemoveAll(filepath.Dir(files[0])))
		}
	}
	must(t, s.Start(t.Context()))
	s.awaitLossyFix("logs-lost")
	must(t, devcluster.Await(t.Context(), "a status that advises no restart", func(context.Context) error {
		if status, _ := s.exec(s.argv("cluster status")); strings.Contains(status, "reject appends") || !strings.Contains(status, "missing or corrupt") {
			return errors.New(status)
		}
		return nil
	}))
	must(t, s.Nodes[2].Stop())
	s.eventually("cluster accept-loss t --yes", "cannot be inspected")
	must(t, s.Start(t.Context()))
	s.eventually("cluster accept-loss t --yes", "Brought back 1 partition")
	s.eventually("cluster accept-loss single --yes", "Brought back 1 partition")
	must(t, s.AwaitInSync(t.Context()))
	s.eventually("cluster status --json", "broker 2 keeps")
	s.eventually("cluster status --json", "broker 3 keeps")
	s.fails(s.argv("salvage replay --all --execute"), "corrupt records were left out") // each entry lacks a segment
	s.eventually("cluster status", "is healthy")
	s.produceToEach("t", 1, "last")
	s.produceToEach("single", 1, "last")
	start := map[int32]kgo.Offset{0: kgo.NewOffset().At(0)}
	if got := len(s.valuesFrom("t", start)); got != intact+1 {
		t.Errorf("read %d records, and %d are intact on some replica", got, intact)
	}
	if got := s.valuesFrom("single", map[int32]kgo.Offset{0: kgo.NewOffset().At(fourSegments)}); len(got) != 1 {
		t.Errorf("read %d records after the lost ones, want 1", len(got))
	}
}

func TestReplicaThatMissedAPartialAcceptanceSetsItsRecordsAside(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s := startSite(t, shortSession)
	s.fillSegments("t", "--config min.insync.replicas=1")
	must(t, s.AwaitInSync(t.Context()))
	must(t, s.Nodes[2].Stop()) // it has all records, and is no longer eligible
	must(t, s.Stop())
	for _, n := range s.Nodes[:2] {
		files := segmentFiles(t, "t", n.DataDir)
		removeSegment(t, files, len(files)-1, ".log")
	}
	must(t, (&devcluster.Cluster{Nodes: s.Nodes[:2]}).Start(t.Context()))
	s.eventually("cluster accept-loss t --yes --partial", "Brought back 1 partition")
	must(t, s.Start(t.Context()))
	must(t, s.AwaitInSync(t.Context()))
	s.eventually("cluster status --json", "broker 3 keeps")
	s.run("salvage replay --all --execute", "")
	s.produceToEach("t", 1, "last")
	if got := len(s.valuesFrom("t", map[int32]kgo.Offset{0: kgo.NewOffset().At(0)})); got != fourSegments+1 {
		t.Errorf("read %d records, want %d", got, fourSegments+1)
	}
}

func TestAcceptedLossUsesLogsThatWereGivenUp(t *testing.T) {
	t.Parallel()
	for _, partial := range []bool{false, true} {
		t.Run(fmt.Sprint("partial=", partial), func(t *testing.T) {
			testenv.SoakOnly(t)
			t.Parallel()
			s := startSite(t, shortSession)
			s.fillSegments("t", "")
			must(t, s.AwaitInSync(t.Context()))
			must(t, errors.Join(s.Nodes[0].Stop(), s.Nodes[1].Stop())) // so that the third stays eligible
			s.Nodes[2].Kill()
			intact, givenUp := 0, ""
			for _, n := range s.Nodes[:2] {
				files := segmentFiles(t, "t", n.DataDir)
				givenUp = filepath.Dir(files[0])
				intact, _ = strconv.Atoi(filepath.Base(files[len(files)-1])[:20])
				removeSegment(t, files, len(files)-1, ".log")
			}
			first := &devcluster.Cluster{Nodes: s.Nodes[:2]}
			must(t, first.Start(t.Context()))
			s.eventually("cluster accept-loss t --dry-run --partial --json", "no leader has filled")
			s.eventually("cluster accept-loss t --yes", "cannot be inspected")
			must(t, errors.Join(os.Rename(givenUp, givenUp+".away"), os.Symlink(givenUp, givenUp))) // a loop cannot be read
			s.eventually("cluster accept-loss t --dry-run --json", "brokers [2 3] cannot be inspected")
			must(t, errors.Join(os.Remove(givenUp), os.Rename(givenUp+".away", givenUp)))
			if partial {
				if plan := runJSON[struct{ Partitions []lostlogs.Partition }](s, "cluster accept-loss t --dry-run --partial").Partitions[0]; plan.HasFiles {
					t.Error("the plan promises to keep files that are deleted after their comparison")
				}
				s.eventually("cluster accept-loss t --yes --partial", "Brought back 1 partition")
				must(t, s.Start(t.Context()))
			} else {
				must(t, os.RemoveAll(filepath.Dir(segmentFiles(t, "t", s.Nodes[2].DataDir)[0])))
				must(t, errors.Join(first.Stop(), s.Start(t.Context())))
				s.awaitLossyFix("logs-lost")
				s.eventually("cluster accept-loss t --yes", "Brought back 1 partition")
			}
			must(t, s.AwaitInSync(t.Context()))
			s.eventually("cluster status", "is healthy")
			s.produceToEach("t", 1, "last")
			s.Kill()
			must(t, s.Start(t.Context()))
			s.eventually("cluster status", "is healthy")
			if got := len(s.valuesFrom("t", map[int32]kgo.Offset{0: kgo.NewOffset().At(0)})); got != intact+1 {
				t.Errorf("read %d records, and %d are intact on some replica", got, intact)
			}
			if partial {
				s.eventually("cluster status --json", "broker 3 keeps")
			}
		})
	}
}
