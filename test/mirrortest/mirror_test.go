package mirrortest

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/drill"
	"ringlog/admin/drill/devcluster"
	"ringlog/broker/mirror"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

func TestMain(m *testing.M) {
	os.Setenv("GOTMPDIR", testenv.TempRoot())
	ringlogtest.QuickMain(m)
}

var quickSettings = []string{"offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1", "group.initial.rebalance.delay.ms=0", "log.cleaner.backoff.ms=" + testenv.Volume("250", "50"),
	"group.streams.session.timeout.ms=600000", "group.streams.max.session.timeout.ms=600000"} // the tests' streams members send no heartbeats

// smallBroker are the flags of a broker that starts and idles cheaply. The test that kills brokers keeps several shards.
var smallBroker = testenv.Volume([]string{"--set", "shards=1"}, nil)

func standalone(t *testing.T, settings ...string) (*ringlogtest.Broker, *Site) {
	flags := append([]string{"--journal-bytes", testenv.Volume("1MiB", "4MiB")}, smallBroker...)
	for _, setting := range slices.Concat(quickSettings, settings) {
		flags = append(flags, "--set", setting)
	}
	b := ringlogtest.Start(t, ringlogtest.Options{Flags: flags})
	return b, NewSite(t, ringlogtest.Binary(t), b.Address)
}

// write sends values to partition 0, one batch each.
func write(s *Site, client *kgo.Client, topic string, values ...string) {
	s.Helper()
	for _, value := range values {
		s.Check(client.ProduceSync(s.Ctx, &kgo.Record{Topic: topic, Value: []byte(value)}).FirstErr())
	}
}

// expect checks the committed records of partition 0, as offset:value.
func expect(s *Site, topic, want string) {
	s.Helper()
	var got []string
	for _, r := range s.Read(topic)[0] {
		if !r.Attrs.IsControl() {
			got = append(got, fmt.Sprintf("%d:%s", r.Offset, r.Value))
		}
	}
	if strings.Join(got, " ") != want {
		s.Fatalf("%s has %v, want %s", topic, got, want)
	}
}

func TestCopyIsIdenticalAfterBrokersAreKilledOnBothSides(t *testing.T) {
	t.Parallel()
	// Each pass of compaction rewrites segments on every replica.
	settings := append(slices.Clone(quickSettings), fmt.Sprint("log.cleaner.backoff.ms=", testenv.Volume(1000, 50)))
	from := ringlogtest.StartCluster(t, testenv.Volume(1, 3), settings...)
	east := NewSite(t, ringlogtest.Binary(t), from.Brokers()...)
	w := NewWorkload(east)
	to := ringlogtest.StartCluster(t, 3, settings...)
	west := NewSite(t, ringlogtest.Binary(t), to.Brokers()...)
	west.Copy(east)
	for round := range testenv.Volume(1, 9) {
		source, target := from.Nodes[round%len(from.Nodes)], to.Nodes[round%len(to.Nodes)]
		west.AwaitState(plain, mirror.StateMirroring)
		w.Write()
		source.Kill()
		target.Kill()
		east.Check(source.Start(east.Ctx))
		w.Write()
		west.Check(target.Start(west.Ctx))
		east.Check(errors.Join(from.AwaitInSync(east.Ctx), to.AwaitInSync(west.Ctx)))
	}
	w.AwaitStart(west)
	west.Mirror("promote")
	w.Compare(west)
}

func TestTopicsAndGroupsFollowUntilPromotion(t *testing.T) {
	t.Parallel()
	_, east := standalone(t)
	_, west := standalone(t)
	east.CreateTopic("orders", 1, "retention.ms=-1", "flush.messages=1000")
	write(east, east.Client(), "orders", "a", "b", "c")
	west.rejects("the source is this cluster", "create", "--source", west.Brokers, "--topics", ".*")
	west.CreateTopic("later", 1)
	east.CreateTopic("later", 1)
	west.rejects("topic later already exists", "create", "--source", east.Brokers, "--topics", ".*")
	west.Copy(east, "--topics", "orders|fresh")
	west.AwaitEnd("orders", 3)

	err := west.Client().ProduceSync(west.Ctx, &kgo.Record{Topic: "orders"}).FirstErr()
	grown, _ := west.Admin.UpdatePartitions(west.Ctx, 2, "orders")
	deleted, _ := west.Admin.DeleteRecords(west.Ctx, offsetOf("orders", 1))
	for _, err := range []error{err, grown.Error(), deleted.Error()} {
		if !errors.Is(err, kerr.PolicyViolation) {
			t.Errorf("a write to a mirrored topic: %v", err)
		}
	}
	if message := grown["orders"].ErrMessage; !strings.Contains(message, "mirror east") {
		t.Errorf("the error does not name the mirror: %s", message)
	}

	east.CreateTopic("fresh", 2)
	_, err = east.Admin.UpdatePartitions(east.Ctx, 2, "orders")
	east.Check(err)
	_, err = east.Admin.AlterTopicConfigs(east.Ctx, []kadm.AlterConfig{{Name: "retention.bytes", Value: new("123456789")}}, "orders")
	east.Check(err)
	west.Check(west.Admin.CommitAllOffsets(west.Ctx, "moved", offsetOf("orders", 1)))
	for group, offset := range map[string]int64{"billing": 2, "ahead": 99, "moved": 3} {
		east.Check(east.Admin.CommitAllOffsets(east.Ctx, group, offsetOf("orders", offset)))
	}
	committed := func(want map[string]int64) error {
		for group, offset := range want {
			if got, err := west.Admin.FetchOffsets(west.Ctx, group); err != nil || got["orders"][0].At != offset || got["orders"][0].LeaderEpoch != -1 {
				return fmt.Errorf("group %s has %+v: %v", group, got, err)
			}
		}
		return nil
	}
	west.Until("group offsets", func() error { return committed(map[string]int64{"billing": 2, "ahead": 3, "moved": 1}) })

	member := east.Client(kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"))
	member.PollFetches(east.Ctx)
	open := east.Client(kgo.TransactionalID("open"), kgo.TransactionTimeout(5*time.Minute))
	east.Check(open.BeginTransaction())
	write(east, open, "orders", "d")
	west.rejects("orders-0 has an open transaction at offset 3", "promote", "--give-up-after", "0")
	east.Check(open.EndTransaction(east.Ctx, kgo.TryCommit))
	west.rejects("group billing still has members", "promote", "--give-up-after", "0")
	west.rejects("--discard", "delete")
	member.Close()
	east.Check(east.Admin.CommitAllOffsets(east.Ctx, "billing", offsetOf("orders", 4)))

	response := west.Mirror("promote")
	west.Check(committed(map[string]int64{"billing": 4, "ahead": 5, "moved": 1}))
	if topics := response.Mirrors[0].Topics; len(topics) != 2 || len(topics[1].Partitions) != 2 || !strings.Contains(fmt.Sprint(response.Notes), "group moved keeps") {
		t.Errorf("promoted %+v", response)
	}
	configs, err := west.Admin.DescribeTopicConfigs(west.Ctx, "orders")
	west.Check(err)
	for _, c := range configs[0].Configs {
		if want, ok := map[string]string{"retention.ms": "-1", "retention.bytes": "123456789", "flush.messages": "1"}[c.Key]; ok && c.MaybeValue() != want {
			t.Errorf("%s is %s, want %s", c.Key, c.MaybeValue(), want)
		}
	}
	write(east, east.Client(), "orders", "late")
	west.rejects("orders-0 lacks the source's offsets 5 to 5", "promote")
	west.Mirror("delete")
	write(west, west.Client(), "orders", "e")
	expect(west, "orders", "0:a 1:b 2:c 3:d 5:e")
}

// Each local producer repeats the id, epoch and sequences of a mirrored one. Ringlog starts at a random producer id, so a
// proxy shifts the source's ids to those that the target will issue.
func TestCollidingProducerIDsLoseNothingAfterFailover(t *testing.T) {
	t.Parallel()
	source, east := standalone(t)
	target, west := standalone(t)
	east.CreateTopic("t", 1)
	transact := func(s *Site, client *kgo.Client, value string, ends bool) {
		s.Check(client.BeginTransaction())
		if write(s, client, "t", value); ends {
			s.Check(client.EndTransaction(s.Ctx, kgo.TryCommit))
		}
	}
	clients := func(s *Site) (all []*kgo.Client, ids []int64) {
		for _, options := range [][]kgo.Opt{nil, nil, {kgo.TransactionalID("x")}, {kgo.TransactionalID("y"), kgo.TransactionTimeout(5 * time.Minute)}} {
			client := s.Client(options...)
			id, _, err := client.ProducerID(s.Ctx)
			s.Check(err)
			all, ids = append(all, client), append(ids, id)
		}
		return all, ids
	}
	nextID := func(s *Site) int64 {
		id, _, err := s.Client().ProducerID(s.Ctx)
		s.Check(err)
		return id
	}
	shift := nextID(west) - nextID(east)
	old, oldIDs := clients(east)
	for i := range oldIDs {
		oldIDs[i] += shift
	}
	write(east, old[0], "t", "a")
	write(east, old[1], "t", "b")
	transact(east, old[2], "c", true)
	transact(east, old[2], "d", true)
	transact(east, old[3], "open", false)
	west.Copy(proxy(east, func(response kmsg.Response) { shiftProducerIDs(response, shift) }))
	west.AwaitEnd("t", 7)
	source.Kill()
	if status := west.AwaitState("t", mirror.StateUnreachable); status.LagRecords != nil || status.LagSeconds != nil {
		t.Errorf("the lag behind an unreachable source is known: %+v", status)
	}
	if p := west.Mirror("failover").Mirrors[0].Topics[0].Partitions[0]; p.End != 7 || p.Aborted != 1 || p.LastKnownLag == nil {
		t.Errorf("failover reports %+v", p)
	}
	local, ids := clients(west)
	if !slices.Equal(ids, oldIDs) {
		t.Fatalf("the producer ids %v and %v do not collide", ids, oldIDs)
	}
	write(west, local[0], "t", "A")
	transact(west, local[2], "C", true)
	expect(west, "t", "0:a 1:b 2:c 4:d 8:A 9:C")
	west.Mirror("delete")
	target.Kill()
	target.Restart()
	write(west, local[1], "t", "B")
	transact(west, local[3], "D", true)
	expect(west, "t", "0:a 1:b 2:c 4:d 8:A 9:C 11:B 12:D")
}

func TestSourceFaultsKeepTheMirroredRecords(t *testing.T) {
	t.Parallel()
	source, east := standalone(t)
	_, west := standalone(t)
	topics := []string{"gap", "marker", "recreated", "deleted", "shorter", "rewritten", "healthy"}
	client := east.Client(kgo.DisableIdempotentWrite())
	for _, topic := range topics {
		east.CreateTopic(topic, 1)
		write(east, client, topic, "a")
	}
	backup := filepath.Join(t.TempDir(), "backup")
	source.Stop()
	east.Check(drill.CopyDirectory(source.DataDirectory, backup))
	source.Restart()
	write(east, client, "shorter", "b")
	write(east, client, "rewritten", "b")
	abort := openTwo(east, "marker")
	west.Copy(east)
	for topic, end := range map[string]int64{"gap": 1, "marker": 3, "recreated": 1, "deleted": 1, "shorter": 2, "rewritten": 2, "healthy": 1} {
		west.AwaitEnd(topic, end)
	}

	west.Mirror("pause")
	abort()
	east.Read("marker")
	for topic, start := range map[string]int64{"gap": 3, "marker": 4} {
		write(east, client, topic, "b", "c", "d")
		_, err := east.Admin.DeleteRecords(east.Ctx, offsetOf(topic, start))
		east.Check(err)
	}
	_, err := east.Admin.DeleteTopics(east.Ctx, "recreated", "deleted")
	east.Check(err)
	east.CreateTopic("recreated", 1, "retention.ms=1")
	write(east, east.Client(), "recreated", "x", "y")
	west.Mirror("resume")
	if p := west.AwaitEnd("gap", 4).Partitions[0]; p.LostRecords != 2 || p.LostFrom != 1 || p.LostTo != 2 {
		t.Errorf("the gap is reported as %+v", p)
	}
	west.AwaitState("marker", mirror.StateOverrun)
	west.AwaitState("recreated", mirror.StateRecreated)
	west.AwaitState("deleted", mirror.StateDeleted)
	west.rejects("--accept-gaps", "promote", "--topics", "gap", "--give-up-after", "0")
	west.Mirror("promote", "--topics", "gap", "--accept-gaps")
	expect(west, "gap", "0:a 3:d")
	expect(west, "recreated", "0:a")
	west.rejects("could not be copied again", "resync", "--topics", "deleted", "--discard")
	west.rejects("--discard", "resync")
	west.Mirror("resync", "--discard")
	west.AwaitEnd("recreated", 2)
	west.AwaitEnd("marker", 8)
	expect(west, "deleted", "0:a")

	source.Kill() // another cluster takes the address
	east.Check(os.RemoveAll(source.DataDirectory))
	source.Restart()
	west.AwaitState("healthy", mirror.StateOtherCluster)
	west.Mirror("pause")

	source.Kill() // the restored source uses its last leader epoch again
	east.Check(errors.Join(os.RemoveAll(source.DataDirectory), os.Rename(backup, source.DataDirectory)))
	source.Restart()
	client = east.Client()
	write(east, client, "rewritten", "x", "y")
	write(east, client, "healthy", "b")
	west.Mirror("resume")
	west.AwaitEnd("healthy", 2)
	for _, topic := range []string{"shorter", "rewritten"} {
		west.AwaitState(topic, mirror.StateDiverged)
		expect(west, topic, "0:a 1:b")
	}
	west.rejects("rewritten-0 is diverged", "promote", "--topics", "rewritten", "--give-up-after", "0")
	west.Mirror("failover", "--topics", "shorter")
	write(west, west.Client(), "shorter", "c")
	expect(west, "shorter", "0:a 1:b 2:c")
}

func TestCredentialsStayInTheirFile(t *testing.T) {
	t.Parallel()
	cluster, err := devcluster.New(devcluster.Options{
		Binary: ringlogtest.Binary(t), Dir: ringlogtest.KeptOnFailure(t), Nodes: 1, BasePort: ringlogtest.ClusterPorts(t), Secure: true, Settings: []string{"ringlog.journal.bytes=4MiB"},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Kill)
	east := NewSite(t, ringlogtest.Binary(t), cluster.Brokers()...)
	east.Check(cluster.Start(east.Ctx))
	east.Check(exec.Command(ringlogtest.Binary(t), "topic", "create", "t", "-b", east.Brokers, "--timeout", "60s", "--command-config", cluster.ClientConfig).Run())
	good, err := os.ReadFile(cluster.ClientConfig)
	east.Check(err)
	const wrong = "wrong-horse-battery"
	file := filepath.Join(t.TempDir(), "east.properties")
	save := func(more string) {
		east.Check(os.WriteFile(file+".new", fmt.Appendf(nil, "%s\nbootstrap.servers=%s\n%s", good, east.Brokers, more), 0o600))
		east.Check(os.Rename(file+".new", file))
	}
	save("sasl.password=" + wrong)
	target, west := standalone(t, mirror.FilesSetting+"="+file)
	west.rejects("SASL_AUTHENTICATION_FAILED", "create", "--source", east.Brokers, "--topics", "t")
	west.rejects("lacks "+west.Brokers, "create", "--source", east.Brokers+","+west.Brokers, "--topics", "t")
	save("")
	west.Copy(east)
	west.AwaitEnd("t", 0)
	save("sasl.password=" + wrong)
	status, _ := json.Marshal(west.AwaitState("t", mirror.StateDenied))
	target.Stop()
	stored, err := os.ReadFile(filepath.Join(target.DataDirectory, "metadata.db"))
	east.Check(err)
	if strings.Contains(string(status)+target.Log()+string(stored), wrong) {
		t.Error("the password appears in the status, the log or the metadata")
	}
	target.Restart()
	save("")
	west.AwaitEnd("t", 0)
}

func TestRegionFailoverDrill(t *testing.T) {
	t.Parallel()
	command := exec.CommandContext(t.Context(), ringlogtest.Binary(t), "drill", "region-failover", "--json", "--partitions", testenv.Volume("3", "6"), "--set", "ringlog.journal.bytes=4MiB",
		"--base-port", fmt.Sprint(ringlogtest.ClusterPorts(t)), "--data-dir", t.TempDir())
	command.Args = append(command.Args, smallBroker...)
	command.Stderr = t.Output()
	output, err := command.Output()
	var report drill.Report
	if err != nil || json.Unmarshal(output, &report) != nil || report.Repeated == nil || report.UnavailableSeconds <= 0 || report.Acknowledged <= report.Lost {
		t.Fatalf("%v: %s", err, output)
	}
	t.Logf("%s", output)
}
