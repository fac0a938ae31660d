package extensiontest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/client"
	"ringlog/extension"
	"ringlog/server/servertest"
)

// electionTest has a topic t with two replicas. The fixture belongs to the third node, which stays up.
type electionTest struct {
	*fixture
	cluster *servertest.Cluster
	// first leads t in epoch 0, and second in epoch 1.
	first, second int
}

// startElectionTest returns after a clean election. The log has "kept" from epoch 0, and "lost" from epoch 1, which only
// the second leader has.
func startElectionTest(t *testing.T) electionTest {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	t.Cleanup(cancel)
	settings := map[string]string{"http-addr": "127.0.0.1:0", "offsets.topic.num.partitions": "1", "group.initial.rebalance.delay.ms": "0"}
	e := electionTest{cluster: servertest.Start(t, servertest.Options{Nodes: 3, Settings: settings})}
	creator := e.cluster.Server(1).Log()
	configs := map[string]string{"min.insync.replicas": "1", "unclean.leader.election.enable": "true"}
	check(creator.CreateTopic(ctx, "t", extension.TopicConfig{Partitions: 1, ReplicationFactor: 2, Configs: configs}))
	must(creator.Committed(ctx, "g", "t")) // creates the offsets topic while all nodes are up
	partition := must(creator.Partitions(ctx, "t"))[0]
	e.first = int(partition.Leader)
	e.second = int(partition.Replicas[0]+partition.Replicas[1]) - e.first
	s := e.cluster.Server(6 - e.first - e.second)
	e.fixture = &fixture{TB: t, ctx: ctx, server: s, log: s.Log(), url: "http://" + s.FrontendAddr("HTTP").String(), http: &http.Client{Transport: &http.Transport{}}}
	t.Cleanup(e.http.CloseIdleConnections)
	await(ctx, func() bool { partitions, _ := e.log.Partitions(ctx, "t"); return len(partitions) > 0 })
	e.put("kept")
	e.cluster.Stop(e.first)
	e.put("lost")
	return e
}

func (e electionTest) put(texts ...string) {
	await(e.ctx, func() bool { _, err := e.log.Append(e.ctx, "t", 0, values(texts...)...); return err == nil })
}

// replaceLostRecord holds an unclean election, after which the log grows past its old end.
func (e electionTest) replaceLostRecord() {
	e.cluster.Crash(e.second)
	e.cluster.Restart(e.first)
	await(e.ctx, func() bool { return int(must(e.log.Partitions(e.ctx, "t"))[0].Leader) == e.first })
	e.put("new", "newer", "newest")
}

func (e electionTest) read(log extension.Log, c extension.Cursor) (page extension.Page, err error) {
	err = log.Read(e.ctx, extension.ReadRequest{Topic: "t", Offset: c.Offset, Lineage: c.Lineage}, func(got extension.Page) error { page = got; return nil })
	return page, err
}

// committed returns a cursor without a lineage.
func (e electionTest) committed(log extension.Log, group string) extension.Cursor {
	return extension.Cursor{Topic: "t", Offset: must(log.Committed(e.ctx, group, "t"))[0].Offset}
}

func (e electionTest) commitWithKafka(group string, offset int64, leaderEpoch int32) {
	offsets := kadm.Offsets{"t": {0: {Topic: "t", At: offset, LeaderEpoch: leaderEpoch}}}
	check(kadm.NewClient(e.kafka()).CommitAllOffsets(e.ctx, group, offsets))
}

func (e electionTest) expectEpoch(group string, want int32) {
	e.Helper()
	if got := must(kadm.NewClient(e.kafka()).FetchOffsets(e.ctx, group))["t"][0].LeaderEpoch; got != want {
		e.Errorf("group %s has leader epoch %d, want %d", group, got, want)
	}
}

func (e electionTest) expectDivergence(name string, err error) {
	e.Helper()
	if failure, ok := errors.AsType[*extension.Error](err); !ok || failure.Code != extension.ErrOutOfRange || failure.Resume == nil {
		e.Errorf("%s misses the divergence: %v", name, err)
	}
}

func offsetsRoute(group string) string { return " /v1/groups/" + group + "/topics/t/offsets" }

// cursorQuery returns the query with which an HTTP client resumes a group.
func (e electionTest) cursorQuery(group string) string {
	response, _ := e.call("GET"+offsetsRoute(group)+"?format=cursor", "")
	var body struct{ Offsets []struct{ Cursor string } }
	check(json.Unmarshal([]byte(strings.TrimPrefix(response, "200 ")), &body))
	return "?cursor=" + body.Offsets[0].Cursor
}

func TestResumeFromACommitNoticesALaterTruncation(t *testing.T) {
	t.Parallel()
	e := startElectionTest(t)
	// The leader's node has the records, so it takes the epochs from its own replica.
	committer := e.cluster.Server(e.second).Log()
	commit := func(log extension.Log, group string, offset int64) error {
		return log.Commit(e.ctx, group, "t", extension.Position{Offset: offset})
	}
	check(commit(committer, "unread", 2))
	page := must(e.read(committer, extension.Cursor{}))
	check(committer.CommitCursors(e.ctx, "cursor", page.Cursor()))
	check(commit(committer, "read", 2))
	check(commit(committer, "within-page", 1))
	check(committer.CommitCursors(e.ctx, "zero", extension.Cursor{Topic: "t", Lineage: page.Lineage}))
	e.expect("200", "POST"+offsetsRoute("http"), `{"offsets":[{"partition":0,"offset":2}]}`)
	e.commitWithKafka("kafka", 2, 1)
	e.commitWithKafka("reset", 2, -1)
	e.commitWithKafka("other-cluster", 2, math.MaxInt32-1)
	native := must(client.Dial(e.ctx, client.Config{Brokers: []string{e.server.NativeAddr()}}))
	consumer := must(native.NewConsumer(e.ctx, client.ConsumerConfig{Group: "native", Topics: []string{"t"}}))
	for polled := 0; polled < 2; {
		polled += len(must(consumer.Poll(e.ctx)))
	}
	check(consumer.Commit(e.ctx))
	native.Close()

	affected := []string{"unread", "cursor", "read", "http", "kafka", "native"}
	for _, group := range affected {
		e.expectEpoch(group, 1)
	}
	e.expectEpoch("within-page", 0)
	e.expectEpoch("zero", -1)
	unaffected := []string{"within-page", "zero", "reset", "other-cluster"}
	expectResume := func(groups ...string) {
		t.Helper()
		for _, group := range groups {
			if _, err := e.read(e.log, e.committed(e.log, group)); err != nil {
				t.Errorf("group %s cannot resume: %v", group, err)
			}
		}
	}
	expectResume(affected...) // after a clean election, and at the end of the log
	expectResume(unaffected...)

	e.replaceLostRecord()
	log := e.cluster.Server(e.first).Log() // has read nothing
	read := func(c extension.Cursor) error { _, err := e.read(log, c); return err }
	for name, resume := range map[string]func(extension.Cursor) error{
		"Read":  read,
		"Await": func(c extension.Cursor) error { _, err := log.Await(e.ctx, patience, c); return err },
		"Follow": func(c extension.Cursor) error {
			_, err := first(e.ctx, must(log.Follow(e.ctx, extension.Selection{Topics: []string{"t"}, Cursors: []extension.Cursor{c}})))
			return err
		},
		"Subscribe": func(c extension.Cursor) (err error) {
			for _, err = range log.Subscribe(e.ctx, "t", 0, c.Offset) {
				break
			}
			return err
		},
	} {
		for _, group := range affected {
			at := e.committed(log, group)
			e.expectDivergence(name+" of group "+group, resume(at))
			if err := resume(at); err != nil {
				t.Errorf("%s of group %s fails twice: %v", name, group, err)
			}
		}
	}
	e.log = log
	expectResume(unaffected...)

	// Groups that start at the same time are each told.
	at := e.committed(log, "read")
	e.committed(log, "cursor")
	e.committed(log, "within-page")
	e.expectDivergence("the first of two groups", read(at))
	e.expectDivergence("the second of two groups", read(at))
	check(log.Commit(e.ctx, "cursor", "t", extension.Position{Offset: 1})) // drops the mark of that group

	at = e.committed(log, "read")
	e.expectDivergence("a repeated commit", commit(log, "read", at.Offset))
	e.expectEpoch("read", 1)
	check(commit(log, "another", at.Offset))
	e.commitWithKafka("read", at.Offset, -1) // an operator accepts the loss
	expectResume("read")

	// A group recovers by reading from Resume and committing, even if it commits the same offset.
	e.commitWithKafka("cursor", at.Offset, 1)
	at = e.committed(log, "cursor")
	failure, _ := errors.AsType[*extension.Error](read(must(log.CommittedCursors(e.ctx, "cursor", "t"))[0]))
	e.committed(log, "cursor")
	if failure.Resume.Offset > 1 {
		t.Errorf("the group skips a record at %+v", failure.Resume)
	}
	for page = must(e.read(log, *failure.Resume)); page.Next <= at.Offset; {
		page = must(e.read(log, page.Cursor()))
	}
	check(log.CommitCursors(e.ctx, "cursor", extension.Cursor{Topic: "t", Offset: at.Offset, Lineage: page.Lineage}))
	check(read(at))
	expectResume("cursor")

	readUpToCommit := func() {
		check(log.Read(e.ctx, extension.ReadRequest{Topic: "t", Offset: at.Offset - 1, RecordsMax: 1}, func(extension.Page) error { return nil }))
	}
	// A reader that gets to the offset through the new records is taken for the group only once.
	at = e.committed(log, "unread")
	readUpToCommit()
	e.expectDivergence("a group overtaken by another reader", read(at))
	readUpToCommit()
	check(read(at))
	// The group is still told if it starts after such a reader.
	readUpToCommit()
	e.expectDivergence("a group behind another reader", read(e.committed(log, "unread")))

	e.expect(`200 {"offsets":[{"partition":0,"offset":2}]}`, "GET"+offsetsRoute("http"), "")
	e.expect(failureOutOfRange, consume+e.cursorQuery("http"), "")
	e.expect(failureOutOfRange, tailRoute+e.cursorQuery("http"), "")
	e.firstEventID(tailRoute+e.cursorQuery("within-page"), "new")
	e.firstEventID(tailRoute+e.cursorQuery("zero"), "kept")
	e.expect("200", "POST"+offsetsRoute("http"), commitOf(e.expect("200", consume, "").Get("Ringlog-Next-Cursor")))
	e.expect("200", consume+e.cursorQuery("http"), "")
	e.expect("400", "GET"+offsetsRoute("http")+"?format=json", "")

	// franz-go validates the epoch that the gateway has stored, and returns to the first replaced record.
	member := e.kafka(kgo.ConsumerGroup("unread"), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit())
	var records []*kgo.Record
	for len(records) == 0 {
		check(e.ctx.Err())
		records = member.PollRecords(e.ctx, 1).Records()
	}
	if got := string(records[0].Value); got != "new" {
		t.Errorf("a Kafka member continues with %q", got)
	}
}

var failureOutOfRange = failure(416, "out_of_range")

func TestResumeFromACommitPassesTrimsAndRestarts(t *testing.T) {
	t.Parallel()
	e := startElectionTest(t)
	resume := func(when string) {
		t.Helper()
		if _, err := e.read(e.log, must(e.log.CommittedCursors(e.ctx, "g", "t"))[0]); err != nil {
			t.Errorf("%s: %v", when, err)
		}
	}
	check(e.log.Commit(e.ctx, "g", "t", extension.Position{Offset: 1}))
	must(e.log.Trim(e.ctx, "t", 0, 1))
	resume("after the last record of the stored epoch was deleted")
	check(e.log.Commit(e.ctx, "g", "t", extension.Position{Offset: 2}))
	e.cluster.Restart(e.first)
	await(e.ctx, func() bool { return len(must(e.log.Partitions(e.ctx, "t"))[0].InSync) == 2 })
	e.cluster.Stop(e.second)
	resume("after a restart and a clean election")
	check(e.log.Commit(e.ctx, "g", "t", extension.Position{Offset: 2}))
	e.expectEpoch("g", 1) // that of the record, not that of the leader
	must(e.log.Trim(e.ctx, "t", 0, 2))
	resume("in an empty log")
}

func TestCommitDoesNotDependOnTheLeader(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	cluster := servertest.Start(t, servertest.Options{Nodes: 3, Settings: map[string]string{"offsets.topic.num.partitions": "1"}})
	log := cluster.Server(1).Log()
	check(log.CreateTopic(ctx, "solo", extension.TopicConfig{Partitions: 3, ReplicationFactor: 1}))
	check(log.CreateTopic(ctx, "t", extension.TopicConfig{Partitions: 3, ReplicationFactor: 3}))
	must(log.Committed(ctx, "g", "t")) // creates the offsets topic
	// The node that crashes is neither the coordinator nor the committer.
	coordinator := int(must(log.Partitions(ctx, "__consumer_offsets"))[0].Leader)
	crashed := coordinator%3 + 1
	s := cluster.Server(coordinator)
	e := electionTest{fixture: &fixture{TB: t, ctx: ctx, server: s, log: s.Log()}}
	ledByCrashed := map[string]int32{}
	for _, topic := range []string{"solo", "t"} {
		await(ctx, func() bool { partitions, _ := e.log.Partitions(ctx, topic); return len(partitions) > 0 })
		partition := slices.IndexFunc(must(e.log.Partitions(ctx, topic)), func(p extension.Partition) bool { return int(p.Leader) == crashed })
		ledByCrashed[topic] = int32(partition)
		for range 2 { // the second append takes the high watermark of the first to the followers
			must(e.log.Append(ctx, topic, int32(partition), values("a")...))
		}
	}
	commit := func(topic string, timeout time.Duration, wantEpoch int32) time.Duration {
		t.Helper()
		began := time.Now()
		limited, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		if err := e.log.Commit(limited, "g", topic, extension.Position{Partition: ledByCrashed[topic], Offset: 1}); err != nil {
			t.Errorf("commit in %s: %v", topic, err)
			return 0
		}
		elapsed := time.Since(began)
		if got := must(e.log.CommittedCursors(ctx, "g", topic))[0].Lineage.Epoch; got != wantEpoch {
			t.Errorf("the commit in %s has lineage epoch %d, want %d", topic, got, wantEpoch)
		}
		return elapsed
	}
	cluster.Crash(crashed)
	commit("t", 2*time.Second, 1)    // from the follower's replica
	commit("solo", 4*time.Second, 0) // the lookup leaves time for the coordinator
	await(ctx, func() bool { return must(e.log.Partitions(ctx, "solo"))[ledByCrashed["solo"]].Leader < 0 })
	if elapsed := commit("solo", patience, 0); elapsed >= 4*time.Second {
		t.Errorf("a commit waits %v for a partition without a leader", elapsed)
	}
}

func TestGroupsThatShareASessionAreEachTold(t *testing.T) {
	t.Parallel()
	e := startElectionTest(t)
	e.replaceLostRecord()
	log := e.cluster.Server(e.first).Log()
	at := extension.Cursor{Topic: "t", Offset: 2}
	read := func() error { _, err := e.read(log, at); return err }
	commit := func(group string, offset int64) error {
		return log.Commit(e.ctx, group, "t", extension.Position{Offset: offset})
	}
	readUpToCommit := func() {
		check(log.Read(e.ctx, extension.ReadRequest{Topic: "t", Offset: 1, RecordsMax: 1}, func(extension.Page) error { return nil }))
	}
	start := func() {
		must(e.read(log, extension.Cursor{})) // the last page ends elsewhere
		for _, group := range []string{"a", "b"} {
			e.commitWithKafka(group, at.Offset, 1)
			e.committed(log, group)
		}
		e.expectDivergence("group b", read())
	}

	start()
	check(commit("b", 4))
	e.expectDivergence("group a after b has committed", read())
	check(read())

	start()
	readUpToCommit()
	e.expectDivergence("group a after a page of b has ended at the offset", read())

	// Group b reads record by record, and group a does nothing meanwhile.
	start()
	readUpToCommit()
	e.expectDivergence("the first commit of group b", commit("b", at.Offset))
	readUpToCommit()
	check(commit("b", at.Offset))
	e.expectDivergence("the read that may be that of group a", read())
	readUpToCommit()
	check(read())
	e.expectDivergence("group a after b has passed", read())

	// A reader insists on the offset, and no group commits.
	start()
	for attempt := 0; read() != nil; attempt++ {
		if attempt == 100 {
			t.Fatal("the reader is stuck")
		}
	}
}

// An elected node knows that it leads a moment before its logs do. Requests start all through the election to meet it.
func TestCommitsAndReadsDuringAnElectionHaveTheEpoch(t *testing.T) {
	t.Parallel()
	const partitions, rounds = 30, 200
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	cluster := servertest.Start(t, servertest.Options{Nodes: 3, Settings: map[string]string{"offsets.topic.num.partitions": "1"}})
	log := cluster.Server(1).Log()
	check(log.CreateTopic(ctx, "t", extension.TopicConfig{Partitions: partitions, ReplicationFactor: 3}))
	must(log.Committed(ctx, "g", "t")) // creates the offsets topic
	coordinator := int(must(log.Partitions(ctx, "__consumer_offsets"))[0].Leader)
	crashed := coordinator%3 + 1
	var positions []extension.Position
	for index, p := range must(log.Partitions(ctx, "t")) {
		if int(p.Leader) == crashed {
			positions = append(positions, extension.Position{Partition: int32(index), Offset: 1})
			for range 2 { // the second append takes the high watermark of the first to the followers
				must(log.Append(ctx, "t", int32(index), values("a")...))
			}
		}
	}
	log = cluster.Server(coordinator).Log()
	var requests sync.WaitGroup
	defer requests.Wait()
	cluster.Crash(crashed)
	pace := time.NewTicker(200 * time.Microsecond)
	defer pace.Stop()
	for i := range rounds {
		<-pace.C
		requests.Go(func() {
			end := extension.ReadRequest{Topic: "t", Partition: positions[i/2%len(positions)].Partition, Offset: []int64{2, extension.Latest}[i%2]}
			err := log.Read(ctx, end, func(page extension.Page) error {
				if page.Lineage.Epoch != 1 {
					t.Errorf("the end of partition %d has lineage epoch %d, want 1", page.Partition, page.Lineage.Epoch)
				}
				return nil
			})
			if err != nil {
				t.Errorf("read of partition %d: %v", end.Partition, err)
			}
		})
		requests.Go(func() {
			group := fmt.Sprint("g", i)
			if err := log.Commit(ctx, group, "t", positions...); err != nil {
				t.Errorf("commit of %s: %v", group, err)
				return
			}
			for _, cursor := range must(log.CommittedCursors(ctx, group, "t")) {
				if cursor.Offset == 1 && cursor.Lineage.Epoch != 1 {
					t.Errorf("%s has lineage epoch %d in partition %d, want 1", group, cursor.Lineage.Epoch, cursor.Partition)
				}
			}
		})
	}
}
