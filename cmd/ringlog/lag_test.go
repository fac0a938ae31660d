package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/clusterview"
	"ringlog/admin/lagverdict"
	"ringlog/group/lag"
	"ringlog/test/kit/ringlogtest"
)

// lagReports says what the last of the samples means.
func lagReports(samples ...lagSample) []lagReport {
	histories := lagHistories{}
	for _, sample := range samples {
		histories.add(sample)
	}
	return histories.reports(samples[len(samples)-1])
}

// A group without members stands still in one partition while records come, keeps up in another, and has lost the first of a third.
// Two looks around that tell each apart, and seconds come from the records' own timestamps, compressed or not.
func TestLagIsSeenFromOutside(t *testing.T) {
	t.Parallel()
	broker := ringlogtest.Start(t, ringlogtest.Options{})
	ask := script{variables: map[string]string{"RINGLOG_BROKERS": broker.Address}}
	command := func(arguments ...string) string {
		t.Helper()
		output, complaint, code := ask.execute(t, strings.NewReader(""), arguments...)
		if code != exitOK {
			t.Fatalf("ringlog %s: exit code %d, %s", strings.Join(arguments, " "), code, complaint)
		}
		return output
	}
	command("topic", "create", "orders", "--partitions", "3", "--config", "retention.ms=3600000", "--config", "ringlog.retention.timestamp=record")
	client, err := kgo.NewClient(kgo.SeedBrokers(broker.Address), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.ZstdCompression()), kgo.ProducerLinger(0))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	// Timestamps are as far in the past as their offset is from 2700: three quarters of retention for the first.
	started := time.Now()
	produced := map[int32]int{}
	produce := func(partition int32, count int) {
		t.Helper()
		var records []*kgo.Record
		for range count {
			age := time.Duration(2700-produced[partition]) * time.Second
			records = append(records, &kgo.Record{Topic: "orders", Partition: partition, Value: fmt.Append(nil, produced[partition]), Timestamp: started.Add(-age)})
			produced[partition]++
		}
		if err := client.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	admin := kadm.NewClient(client)
	commit := func(offsets map[int32]int64) {
		t.Helper()
		all := kadm.Offsets{}
		for partition, offset := range offsets {
			all.AddOffset("orders", partition, offset, -1)
		}
		if err := admin.CommitAllOffsets(t.Context(), "billing", all); err != nil {
			t.Fatal(err)
		}
	}
	for partition := range int32(3) {
		produce(partition, 100)
	}
	commit(map[int32]int64{0: 40, 1: 100, 2: 10})
	sampler := lagSampler{client: client, admin: admin, groups: []string{"billing"}}
	before, err := sampler.sample(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	produce(0, 20)
	produce(1, 20)
	commit(map[int32]int64{1: 120})
	deletion := kadm.Offsets{}
	deletion.AddOffset("orders", 2, 30, -1)
	deleted, err := admin.DeleteRecords(t.Context(), deletion)
	if err == nil {
		err = deleted.Error()
	}
	if err != nil {
		t.Fatal(err)
	}
	now, err := sampler.sample(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, seen := range before {
		seen.observation.At = seen.observation.At.Add(-time.Minute) // longer than any commit interval
	}
	reports := lagReports(before, now)
	if len(reports) != 3 || reports[0].Partition != 2 || reports[1].Partition != 0 || reports[2].Partition != 1 {
		t.Fatalf("the worst is not first: %+v", reports)
	}
	lost, still, fine := reports[0], reports[1], reports[2]
	if lost.Level != "lost" || *lost.LostFrom != 10 || *lost.LostUntil != 30 || *lost.Lag != 70 || lagverdict.Partition(&lost.Standing) != "lost 20: offsets 10 to 29, no members" {
		t.Errorf("lost: %+v", lost)
	}
	if still.Stuck || still.Level != "warning" || *still.Lag != 80 || !still.NeverDrains || *still.Consumed != 0 || *still.Change <= 0 || lagverdict.Partition(&still.Standing) != "warning, no members" {
		t.Errorf("still: %+v", still)
	}
	if fine.Level != "none" || *fine.Lag != 0 || *fine.Seconds != 0 || *fine.Consumed <= 0 || *fine.Change != 0 || lagverdict.Partition(&fine.Standing) != "no members" {
		t.Errorf("fine: %+v", fine)
	}
	// Offset 40 is from 2660 seconds before the start, 30 from 2670.
	for partition, offset := range map[int32]int{0: 40, 2: 30} {
		seen := now[lag.Place{Group: "billing", Topic: "orders", Partition: partition}].observation
		if want := started.Add(-time.Duration(2700-offset) * time.Second).Truncate(time.Millisecond); !seen.NextTimestamp.Equal(want) {
			t.Errorf("offset %d of partition %d is from %s, want %s", offset, partition, seen.NextTimestamp, want)
		}
		if seen.Retention != time.Hour || seen.LogBytes <= 0 {
			t.Errorf("%+v", seen)
		}
	}
	if want := started.Add(-2660 * time.Second).Add(time.Hour); still.LossAt == nil || still.LossAt.Sub(want).Abs() > time.Second {
		t.Errorf("it is to lose at %v, want %s", still.LossAt, want)
	}
	var printed []lagReport
	if err := json.Unmarshal([]byte(command("lag", "--interval", "10ms", "--json")), &printed); err != nil || len(printed) != 3 || *printed[0].LostUntil != 30 {
		t.Errorf("%+v: %v", printed, err)
	}
	table := command("lag", "billing", "--interval", "10ms")
	for _, part := range []string{"RETENTION", "lost 20: offsets 10 to 29", "warning, cannot tell yet"} {
		if !strings.Contains(table, part) {
			t.Errorf("%q is not in\n%s", part, table)
		}
	}
	if _, complaint, code := ask.execute(t, strings.NewReader(""), "lag", "nobody", "--interval", "10ms"); code != exitNotFound {
		t.Errorf("exit code %d, %s", code, complaint)
	}
}

// A group that committed in one partition of a topic, and has no member now, is behind in the others too: they are shown,
// and the total says that it does not have them. Where nothing is to read, nothing is unknown.
func TestPartitionsWithoutACommitAreShown(t *testing.T) {
	t.Parallel()
	broker := ringlogtest.Start(t, ringlogtest.Options{})
	ask := script{variables: map[string]string{"RINGLOG_BROKERS": broker.Address}}
	succeed(t, ask, "", "topic", "create", "orders", "--partitions", "3")
	client, err := kgo.NewClient(kgo.SeedBrokers(broker.Address), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for _, partition := range []int32{0, 0, 0, 1, 1} {
		if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Partition: partition, Value: []byte("a")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	commit := kadm.Offsets{}
	commit.AddOffset("orders", 0, 2, -1)
	if err := kadm.NewClient(client).CommitAllOffsets(t.Context(), "billing", commit); err != nil {
		t.Fatal(err)
	}

	var groups []groupReport
	if err := json.Unmarshal([]byte(succeed(t, ask, "", "group", "describe", "--json")), &groups); err != nil || len(groups) != 1 || len(groups[0].Partitions) != 3 {
		t.Fatalf("%+v: %v", groups, err)
	}
	var rows []lagReport
	if err := json.Unmarshal([]byte(succeed(t, ask, "", "lag", "--interval", "10ms", "--json")), &rows); err != nil || len(rows) != 3 {
		t.Fatalf("%+v: %v", rows, err)
	}
	slices.SortFunc(rows, func(a, b lagReport) int { return cmp.Compare(a.Partition, b.Partition) })
	for partition, want := range []string{"2 1", "- -", "- 0"} {
		described, sampled := groups[0].Partitions[partition], rows[partition]
		if got := known(described.Committed) + " " + known(described.Lag); got != want || described.Error != "" {
			t.Errorf("group describe has committed and lag %s of partition %d, want %s", got, partition, want)
		}
		if got := known(sampled.Committed) + " " + known(sampled.Lag); got != want || sampled.Error != "" {
			t.Errorf("lag has committed and lag %s of partition %d, want %s", got, partition, want)
		}
	}
	if *groups[0].Lag != 1 || groups[0].Uncommitted != 2 {
		t.Errorf("%+v", groups[0])
	}
	if output := succeed(t, ask, "", "group", "describe"); !strings.Contains(output, "lag 1, and up to 2 more in 1 partition without a commit\n") {
		t.Errorf("the total does not say that it is not all:\n%s", output)
	}
	if output := succeed(t, ask, "", "lag", "--interval", "10ms"); !strings.Contains(output, "no commit: auto.offset.reset=earliest reads 2, latest none") {
		t.Errorf("the state does not say why there is no lag:\n%s", output)
	}
}

// Who asks for the offsets of a topic that is gone gets an error for partition -1: that is no partition to read.
func TestATopicThatIsGoneHasNoPartitionsWithoutACommit(t *testing.T) {
	ends := kadm.ListedOffsets{"orders": {-1: {Topic: "orders", Partition: -1, Err: errors.New("unknown topic")}}}
	sample := lagSample{{Group: "billing", Topic: "orders", Partition: 2}: &lagSeen{}}
	sample.addUncommitted(ends, []lag.Place{{Group: "billing", Topic: "orders"}})
	if len(sample) != 1 {
		t.Errorf("%v", sample)
	}
}

// What people read of each state, without a broker.
func TestLagRowsSayWhatIsKnown(t *testing.T) {
	noon := time.Date(2026, 5, 1, 12, 0, 0, 0, time.Local)
	at := func(after time.Duration, o lag.Observation) *lagSeen {
		o.At = noon.Add(after)
		return &lagSeen{observation: o}
	}
	place := func(group string) lag.Place { return lag.Place{Group: group, Topic: "orders"} }
	fromDisk := true
	before := lagSample{
		place("drains"): at(-30*time.Second, lag.Observation{Committed: 100, End: 700}),
		place("slow"):   at(-30*time.Second, lag.Observation{Committed: 100, End: 700}),
		place("stuck"):  at(-30*time.Second, lag.Observation{Committed: 0, End: 700}),
	}
	between := lagSample{
		place("drains"): at(0, lag.Observation{Committed: 700, CommittedAt: noon, End: 1000}),
		place("slow"):   at(0, lag.Observation{Committed: 250, CommittedAt: noon, End: 1000}),
		place("stuck"):  at(-time.Second, lag.Observation{Committed: 0, End: 990}),
	}
	now := lagSample{
		place("drains"): at(10*time.Second, lag.Observation{Committed: 900, CommittedAt: noon.Add(10 * time.Second), End: 1100, NextTimestamp: noon.Add(-200 * time.Second)}),
		place("stuck"):  at(10*time.Second, lag.Observation{Committed: 0, End: 1100, NextTimestamp: noon.Add(-48 * time.Minute), Retention: time.Hour}),
		place("slow"):   at(10*time.Second, lag.Observation{Committed: 300, CommittedAt: noon.Add(10 * time.Second), End: 1100}),
		place("new"):    at(10*time.Second, lag.Observation{Committed: 5, End: 7, NextTimestamp: noon.Add(9 * time.Second)}),
		place("ahead"):  at(10*time.Second, lag.Observation{Committed: 50, End: 7}),
		place("left"):   at(10*time.Second, lag.Observation{Committed: 5, End: 7, NextTimestamp: noon.Add(9 * time.Second), FromDisk: &fromDisk, NoMembers: true}),
		place("gone"):   {lag.Observation{Committed: 3}, errors.New("the partition is not there")},
	}
	var screen strings.Builder
	(&application{environment: environment{output: &screen}}).printLag(lagReports(before, between, now), &watchedGroups{}, false)
	want := `GROUP   TOPIC   PARTITION  LAG   SECONDS  CHANGE/S  DRAIN  RETENTION  LOSS-AT              STATE
stuck   orders  0          1100  2890.0   +10.0     never  80.3%      2026-05-01T12:12:00  critical, stuck
slow    orders  0          800   -        +5.0      never  -          -                    not catching up
drains  orders  0          200   210.0    -10.0     20s    -          -                    ok
left    orders  0          2     1.0      -         -      -          -                    cannot tell yet, no members
new     orders  0          2     1.0      -         -      -          -                    cannot tell yet
ahead   orders  0          0     0.0      -         -      -          -                    ahead of the log
gone    orders  0          -     -        -         -      -          -                    the partition is not there
`
	got := strings.ReplaceAll(screen.String(), noon.Format("Z07:00"), "")
	if strings.Join(strings.Fields(got), " ") != strings.Join(strings.Fields(want), " ") {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

// Two samples between commits have no rate. The broker's history has, as long as it fits what the samples show.
func TestLagTakesRatesFromTheBroker(t *testing.T) {
	place := lag.Place{Group: "billing", Topic: "orders"}
	for _, c := range []struct {
		committed int64
		consumed  float64 // in the broker's history, where 1000 is committed
		want      string
	}{{1000, 160, "3m15s ok"}, {1500, 100, "never not catching up"}, {1000, 0, "never stuck"}, {1500, 0, "- cannot tell yet"}, {5, 160, "- cannot tell yet"}} {
		seen := lag.Standing{Place: place, Committed: new(int64(1000)), Lag: new(int64(7800)), Produced: new(120.0), Consumed: &c.consumed, NeverDrains: c.consumed < 120, Stuck: c.consumed == 0}
		if !seen.NeverDrains {
			seen.Drain = new(195.0)
		}
		watched := watchedGroups{byID: map[string]*lag.GroupStanding{"billing": {}}, byPlace: map[lag.Place]*lag.Standing{place: &seen}}
		now := time.Now()
		report := lagReports(lagSample{place: {observation: lag.Observation{At: now, Committed: c.committed, End: 8800}}},
			lagSample{place: {observation: lag.Observation{At: now.Add(2 * time.Second), Committed: c.committed, End: 9040}}})[0]
		report.add(&watched)
		if row := report.row(); row[6]+" "+row[9] != c.want {
			t.Errorf("%+v: %q", c, row)
		}
	}
}

// The broker once read the record's offset and timestamp from a request buffer that the next request had taken over.
func TestAppendTimesOfConcurrentRequestsAreTheirOwn(t *testing.T) {
	t.Parallel()
	broker := ringlogtest.Start(t, ringlogtest.Options{})
	ask := script{variables: map[string]string{"RINGLOG_BROKERS": broker.Address}}
	succeed(t, ask, "", "topic", "create", "orders", "--config", "ringlog.retention.timestamp=record")
	client, err := kgo.NewClient(kgo.SeedBrokers(broker.Address))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	var asking sync.WaitGroup
	for n := range int64(lagFetchesMax) {
		asking.Go(func() {
			want := time.UnixMilli(1_700_000_000_000 + n)
			for range 100 {
				if got := retainedSince(t.Context(), client.SeedBrokers()[0], "orders", lagRecord{}, want); !got.Equal(want) {
					t.Errorf("retention counts from %s, want %s", got, want)
					return
				}
			}
		})
	}
	asking.Wait()
}

// The broker itself tells what nobody sees from outside, if it is of the cluster that the command asks.
func TestTheBrokerAddsWhatOnlyItKnows(t *testing.T) {
	t.Parallel()
	broker := ringlogtest.Start(t, ringlogtest.Options{Flags: []string{"--lag-interval-ms", "20", "--set", "group.initial.rebalance.delay.ms=0"}})
	ask := script{variables: map[string]string{"RINGLOG_BROKERS": broker.Address, "RINGLOG_ADMIN": broker.AdminAddress}}
	member, err := kgo.NewClient(kgo.SeedBrokers(broker.Address), kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"), kgo.DefaultProduceTopic("orders"),
		kgo.AllowAutoTopicCreation(), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.DisableAutoCommit())
	if err != nil {
		t.Fatal(err)
	}
	defer member.Close()
	if err := member.ProduceSync(t.Context(), kgo.StringRecord("a"), kgo.StringRecord("b")).FirstErr(); err != nil {
		t.Fatal(err)
	}
	records := member.PollRecords(t.Context(), 1).Records()
	if err := member.CommitRecords(t.Context(), records...); err != nil || len(records) != 1 {
		t.Fatal(records, err)
	}
	for deadline := time.Now().Add(patience); ; { // until the broker has looked
		var printed []lagReport
		output, complaint, code := ask.execute(t, strings.NewReader(""), "lag", "--interval", "10ms", "--json")
		if err := json.Unmarshal([]byte(output), &printed); err != nil || code != exitOK {
			t.Fatalf("exit code %d, %s: %v", code, complaint, err)
		}
		if len(printed) == 1 && printed[0].FromDisk != nil {
			if *printed[0].FromDisk || printed[0].Storm {
				t.Errorf("%s", output)
			}
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("the broker adds nothing: %s", output)
		}
	}
	for _, command := range []string{"lag", "group describe"} {
		if output, _, _ := ask.execute(t, strings.NewReader(""), strings.Fields(command)...); !strings.Contains(output, "1 rebalance in the last hour: member joined 1") {
			t.Errorf("%s does not tell of rebalances:\n%s", command, output)
		}
	}
	if output, _, _ := ask.execute(t, strings.NewReader(""), "group", "describe", "billing"); !strings.Contains(output, "REBALANCED") || !strings.Contains(output, " member joined  kgo ") {
		t.Errorf("the last rebalances are not shown:\n%s", output)
	}
	other := ringlogtest.Start(t, ringlogtest.Options{})
	ask.variables["RINGLOG_ADMIN"] = other.AdminAddress
	if output, _, code := ask.execute(t, strings.NewReader(""), "group", "describe"); code != exitOK || strings.Contains(output, "rebalance") {
		t.Errorf("with the address of another cluster: exit code %d,\n%s", code, output)
	}
}

// Operators read what ends a storm, and what duplicates cost.
func TestNotesOnAGroup(t *testing.T) {
	seconds, safe := 0.01, int64(15_000)
	g := &lag.GroupStanding{
		Group: "billing", Members: 10, Generation: 12, Overruns: 3, Storm: true, PollInterval: 300, SecondsPerRecord: &seconds, RecordsPerPollMax: &safe,
		RebalancesLastHour: []lag.CauseCount{{Cause: "member joined", Count: 3}, {Cause: "poll overrun", Count: 3}},
		Duplicates: &lag.Duplicates{CommitPrice: lag.CommitPrice{CommitInterval: 5, CommitsPerSecond: 2, PerSecond: 0.42}, PerRestart: 500, RestartsPerDay: 72,
			Shorter: lag.CommitPrice{CommitInterval: 1, CommitsPerSecond: 10, PerSecond: 0.08}},
	}
	want := `generation 12, 6 rebalances in the last hour: member joined 3, poll overrun 3
rebalance storm: in the last hour members were removed 3 times because they polled more records than they could process in 5m0s; lower max.poll.records (librdkafka: the records processed between two polls)
max.poll.records is safe up to 15000: a record takes 10ms, and a poll should use at most half of a member's 5m0s
commits every 5s: when a member dies, up to 500 records are read twice; member failures in the last hour caused 0.42 records/s. With a commit every 1s it would be 0.08, at 10.0 commits/s instead of 2.0`
	if got := strings.Join(groupNotes(g, time.Now()), "\n"); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}

	seen := &lag.GroupStanding{SeenAt: time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC), Generation: 1, RebalancesLastHour: []lag.CauseCount{{Cause: "member joined", Count: 1}},
		Duplicates: &lag.Duplicates{CommitPrice: lag.CommitPrice{CommitInterval: 5, CommitsPerSecond: 0.2}}}
	want = "generation 1, 1 rebalance in the last hour: member joined 1 (as the broker saw it 3s ago)"
	if got := strings.Join(groupNotes(seen, seen.SeenAt.Add(3*time.Second)), "\n"); got != want {
		t.Errorf("of a group that reads nothing: got\n%s\nwant\n%s", got, want)
	}

	healthy := &lag.GroupStanding{Duplicates: &lag.Duplicates{CommitPrice: lag.CommitPrice{CommitInterval: 5, CommitsPerSecond: 0.2}, PerRestart: 500,
		Shorter: lag.CommitPrice{CommitInterval: 1, CommitsPerSecond: 1}}}
	want = "commits every 5s: when a member dies, up to 500 records are read twice"
	if got := strings.Join(groupNotes(healthy, time.Now()), "\n"); got != want {
		t.Errorf("of a group whose members live: got\n%s\nwant\n%s", got, want)
	}
}

// The broker looks at its groups every few seconds, and the history under its notes is of now: both tell the same.
func TestNotesOnAGroupKnowTheRebalancesBelowThem(t *testing.T) {
	now := time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)
	left := clusterview.Rebalance{At: now.Add(-time.Second), Cause: "member left", Generation: 2}
	joined := clusterview.Rebalance{At: now.Add(-5 * time.Second), Cause: "member joined", Generation: 1}
	yesterday := clusterview.Rebalance{At: now.Add(-24 * time.Hour), Cause: "member joined", Generation: 1}
	while := &lag.GroupStanding{RebalancesLastHour: []lag.CauseCount{{Cause: "member joined", Count: 1}}}
	busy := &lag.GroupStanding{Generation: 90, RebalancesLastHour: []lag.CauseCount{{Cause: "poll overrun", Count: 90}}}
	for _, c := range []struct {
		seen       *lag.GroupStanding
		rebalances []clusterview.Rebalance
		want       string
	}{
		{while, []clusterview.Rebalance{left, joined}, "generation 2, 2 rebalances in the last hour: member joined 1, member left 1"},
		{while, []clusterview.Rebalance{joined}, "generation 1, 1 rebalance in the last hour: member joined 1"},
		{&lag.GroupStanding{}, []clusterview.Rebalance{yesterday}, ""},
		{busy, []clusterview.Rebalance{left, joined}, "generation 90, 90 rebalances in the last hour: poll overrun 90"},
		{nil, nil, ""},
	} {
		if got := strings.Join(groupNotes(caughtUp(c.seen, c.rebalances, now), now), "\n"); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}

// Members that have committed nothing anywhere, because they are new, or never get past their first records, are behind all the
// same: the command, the broker's own watch and its metrics show the topics that they are subscribed to.
func TestTopicsInWhichAGroupHasCommittedNothingAreShown(t *testing.T) {
	t.Parallel()
	broker := ringlogtest.Start(t, ringlogtest.Options{Flags: []string{"--lag-interval-ms", "20", "--set", "group.initial.rebalance.delay.ms=0"}})
	ask := script{variables: map[string]string{"RINGLOG_BROKERS": broker.Address, "RINGLOG_ADMIN": broker.AdminAddress}}
	succeed(t, ask, "", "topic", "create", "orders", "--partitions", "2")
	succeed(t, ask, "a\nb\nc\n", "produce", "orders", "--partition", "1")
	groups := map[string][]kgo.Opt{"classic": {kgo.ConsumeTopics("orders")}, "consumer": {kgo.ServerSideBalancer(), kgo.ConsumeRegex(), kgo.ConsumeTopics("^ord.*")}}
	for group, options := range groups {
		member, err := kgo.NewClient(append(options, kgo.SeedBrokers(broker.Address), kgo.ConsumerGroup(group),
			kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.DisableAutoCommit())...)
		if err != nil {
			t.Fatal(err)
		}
		defer member.Close()
		if records := member.PollRecords(t.Context(), 3).Records(); len(records) != 3 {
			t.Fatalf("%s reads %v", group, records)
		}
	}

	var rows []lagReport
	if err := json.Unmarshal([]byte(succeed(t, ask, "", "lag", "--interval", "10ms", "--json")), &rows); err != nil {
		t.Fatal(err)
	}
	var got []string
	for i := range rows {
		got = append(got, fmt.Sprintf("%s %d %s %s: %s", rows[i].Group, rows[i].Partition, known(rows[i].Committed), known(rows[i].Lag), lagverdict.Partition(&rows[i].Standing)))
	}
	want := []string{
		"classic 1 - -: no commit: auto.offset.reset=earliest reads 3, latest none", "consumer 1 - -: no commit: auto.offset.reset=earliest reads 3, latest none",
		"classic 0 - 0: no commit, nothing to read", "consumer 0 - 0: no commit, nothing to read",
	}
	if !slices.Equal(got, want) {
		t.Errorf("ringlog lag has\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}

	for group := range groups {
		if output := succeed(t, ask, "", "group", "describe", group); !strings.Contains(output, "Note: group "+group+" has no commit for up to 3 record(s)") {
			t.Errorf("group describe gives no verdict:\n%s", output)
		}
		for deadline := time.Now().Add(time.Minute); ; { // until the broker has looked
			var page struct{ Groups []lag.GroupStanding }
			err := (&application{admin: broker.AdminAddress}).askAdmin(t.Context(), "lag", url.Values{"group": {group}}, &page)
			if err == nil && len(page.Groups) == 1 && len(page.Groups[0].Topics) == 1 {
				seen := page.Groups[0].Topics[0]
				if seen.Topic != "orders" || seen.Uncommitted != 3 || *seen.Lag != 0 || len(seen.Partitions) != 2 || seen.Partitions[1].Committed != nil || seen.Partitions[1].Lag != nil {
					t.Errorf("/v1/lag of %s: %+v", group, seen)
				}
				break
			}
			if time.Now().After(deadline) {
				t.Fatalf("the broker does not watch what %s reads: %+v, %v", group, page, err)
			}
		}
	}
	response, err := http.Get("http://" + broker.AdminAddress + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	metrics, err := io.ReadAll(response.Body)
	if line := `ringlog_group_uncommitted_records{group="classic",topic="orders"} 3` + "\n"; err != nil || !strings.Contains(string(metrics), line) {
		t.Errorf("/metrics has no %s: %v", line, err)
	}
}
