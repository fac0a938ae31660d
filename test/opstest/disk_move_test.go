package opstest

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/disks"
	"ringlog/admin/drill/devcluster"
	"ringlog/internal/base/pacing"
	"ringlog/test/kit/testenv"
	"ringlog/test/kit/tracked"
)

const moveRate = "replica.alter.log.dirs.io.max.bytes.per.second"

func setDisks(n *devcluster.Node, dirs ...string) {
	n.Argv[slices.Index(n.Argv, "--data-dir")+1] = strings.Join(dirs, ",")
}

// startBrokerWithDisks starts a standalone broker. The first directory has the metadata.
func startBrokerWithDisks(t *testing.T) (s *site, n *devcluster.Node, dirs []string) {
	return newBrokerWithDisks(t, 3, false)
}

// newBrokerWithDisks starts a broker with up to three disks, standalone or as a cluster of one.
func newBrokerWithDisks(t *testing.T, disks int, cluster bool) (s *site, n *devcluster.Node, dirs []string) {
	s, n, dirs = layOutBroker(t, disks, cluster)
	must(t, s.Start(t.Context()))
	return s, n, dirs
}

// layOutBroker is newBrokerWithDisks without the first startup.
func layOutBroker(t *testing.T, disks int, cluster bool) (s *site, n *devcluster.Node, dirs []string) {
	c := newCluster(t, devcluster.Options{Nodes: 1, Settings: []string{"ringlog.disk.free.min.bytes=0"}})
	n = c.Nodes[0]
	for _, flag := range []string{"--peer-addr", "--peers"} {
		if at := slices.Index(n.Argv, flag); !cluster {
			n.Argv = slices.Delete(n.Argv, at, at+2)
		}
	}
	dirs = []string{n.DataDir, n.DataDir + "b", n.DataDir + "c"}[:disks]
	setDisks(n, dirs...)
	return &site{Cluster: c, t: t}, n, dirs
}

// replicasOn returns the replicas on one disk of a broker, such as "orders-0", or "orders-0?" for a future one.
func (s *site) replicasOn(client *kgo.Client, broker int32, dir string) (names []string) {
	s.t.Helper()
	found, err := disks.List(s.t.Context(), client, broker)
	must(s.t, err)
	for _, d := range found {
		for _, r := range d.Replicas {
			if name := fmt.Sprintf("%s-%d", r.Topic, r.Partition); filepath.Dir(d.Path) != dir {
				break
			} else if r.Future {
				names = append(names, name+"?")
			} else {
				names = append(names, name)
			}
		}
	}
	return names
}

func alterLogDir(ctx context.Context, client *kgo.Client, broker int32, dir, topic string, partitions ...int32) error {
	request := kmsg.AlterReplicaLogDirsRequest{Dirs: []kmsg.AlterReplicaLogDirsRequestDir{
		{Dir: dir, Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: topic, Partitions: partitions}}}}}
	response, err := request.RequestWith(ctx, client.Broker(int(broker)))
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(response.Topics[0].Partitions[0].ErrorCode)
}

// moveDirectories returns the directories of moves that are in a state, or in any for "*".
func moveDirectories(dirs []string, state string) (found []string) {
	for _, dir := range dirs {
		matches, _ := filepath.Glob(filepath.Join(dir, "logs", strings.Repeat("?", 32)+".*."+state))
		found = append(found, matches...)
	}
	return found
}

// The broker is killed while it copies, while it commits and while it cleans up.
func TestKillsDuringDiskMoves(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s, n, dirs := startBrokerWithDisks(t)
	s.run("topic create orders -p 4 --config segment.bytes=1048576", "")
	client := s.client(kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }), tracked.Partitioner())
	ctx, stop := context.WithCancel(t.Context())
	orders := tracked.NewTopic("orders")
	loaded := make(chan error, 1)
	go func() {
		var err error
		for err == nil && pacing.Sleep(ctx, 10*time.Millisecond) == nil {
			records := make([]*kgo.Record, 8)
			for i := range records {
				records[i] = orders.NewRecord("load", i%4, make([]byte, 4000))
			}
			err = orders.Produce(t.Context(), client, records...)
		}
		loaded <- err
	}()

	moves, poll := 0, time.NewTicker(200*time.Microsecond)
	defer poll.Stop()
	for round := range testenv.Volume(6, 120) {
		before := orders.Acknowledged()
		must(t, devcluster.Await(ctx, "acknowledgements", func(context.Context) error {
			if orders.Acknowledged() < before+16 {
				return fmt.Errorf("%d records", orders.Acknowledged())
			}
			return nil
		}))
		state := []string{"future", "moved", "stale"}[round%3]
		for began, asked := time.Now(), (time.Time{}); asked.IsZero() || len(moveDirectories(dirs, state)) == 0; <-poll.C {
			if time.Since(began) > devcluster.Timeout {
				t.Fatalf("no move reaches the state %s", state)
			}
			if time.Since(asked) > 100*time.Millisecond && len(moveDirectories(dirs, "future")) == 0 {
				asked, moves = time.Now(), moves+1
				must(t, alterLogDir(ctx, client, n.ID, dirs[moves%len(dirs)], "orders", 0, 1, 2, 3))
			}
		}
		n.Kill()
		t.Logf("killed with %d records and %d future, %d moved and %d stale directories", orders.Acknowledged(),
			len(moveDirectories(dirs, "future")), len(moveDirectories(dirs, "moved")), len(moveDirectories(dirs, "stale")))
		must(t, n.Start(ctx))
	}

	// A drain that a restart has interrupted is run again. Then its disk is removed, although it has the metadata.
	s.run("disk move orders --to "+dirs[0], "moved")
	s.run("config set broker 1 "+moveRate+"=0", "")
	must(t, alterLogDir(ctx, client, n.ID, dirs[1], "orders", 0))
	n.Kill()
	must(t, n.Start(ctx))
	s.run("config set broker 1 --unset "+moveRate, "")
	s.run("disk drain "+dirs[0], "is drained") // the resumed move may have finished by now
	must(t, devcluster.Await(ctx, "the removal of old copies", func(context.Context) error {
		if left := moveDirectories(dirs, "*"); len(left) > 0 {
			return fmt.Errorf("left are %v", left)
		}
		return nil
	}))
	n.Kill()
	setDisks(n, dirs[1:]...)
	n.Argv = append(n.Argv, "--set", "metadata.log.dir="+dirs[0])
	must(t, n.Start(ctx))
	if listed := s.run("disk list", ""); strings.Count(listed, "online") != 2 || strings.Contains(listed, "offline") {
		t.Errorf("after the removal:\n%s", listed)
	}

	stop()
	must(t, <-loaded)
	reading, cancel := context.WithTimeout(t.Context(), devcluster.Timeout)
	defer cancel()
	must(t, orders.Verify(reading, s.client(kgo.ConsumeTopics(orders.Name))))
}

func TestAlterReplicaLogDirs(t *testing.T) {
	t.Parallel()
	s, n, dirs := startBrokerWithDisks(t)
	client := s.client()
	alter := func(dir, topic string, partition int32, want error) {
		t.Helper()
		if err := alterLogDir(t.Context(), client, n.ID, dir, topic, partition); err != want {
			t.Fatalf("%s-%d to %s: got %v, want %v", topic, partition, dir, err, want)
		}
	}
	expect := func(dir string, want ...string) {
		t.Helper()
		if got := s.replicasOn(client, n.ID, dir); !slices.Equal(got, want) {
			t.Fatalf("%s has %v, want %v", dir, got, want)
		}
	}
	for partition := range int32(3) {
		alter(dirs[2]+"/logs", "orders", partition, kerr.UnknownTopicOrPartition)
	}
	s.createTopic("orders", 3)
	s.fill("orders", 30, 100)
	expect(dirs[2], "orders-0", "orders-1", "orders-2")
	alter("/elsewhere", "orders", 0, kerr.LogDirNotFound)

	s.run("config set broker 1 "+moveRate+"=0", "")
	alter(dirs[0], "orders", 0, nil)
	expect(dirs[0], "orders-0?")
	s.run("disk list", "10 offsets behind")
	alter(dirs[1], "orders", 0, nil)
	expect(dirs[0])
	expect(dirs[1], "orders-0?")
	alter(dirs[2], "orders", 0, nil)
	expect(dirs[1])
	alter(dirs[1], "orders", 1, nil)
	s.run("disk move orders --cancel", "orders-1")
	expect(dirs[1])
	s.run("config set broker 1 --unset "+moveRate, "")

	s.fails(s.argv("config set broker 1 cordoned.log.dirs=/elsewhere"), "not in log.dirs")
	s.run("config set broker 1 cordoned.log.dirs="+dirs[0], "")
	alter(dirs[0], "orders", 0, kerr.InvalidReplicaAssignment)
	s.fails(s.argv("disk move orders --to "+dirs[0]), "cordoned")
	s.fails(s.argv("disk move orders -p 7 --to "+dirs[1]), "orders-7 not found")
	s.run("disk drain --dry-run "+dirs[2], "3 replicas")
	expect(dirs[1])
	if report := runJSON[struct{ Moves []disks.Move }](s, "disk drain "+dirs[2]); len(report.Moves) != 3 {
		t.Errorf("the drain reports %+v", report)
	}
	s.createTopic("later", 2)
	expect(dirs[1], "later-0", "later-1", "orders-0", "orders-1", "orders-2")
	s.fails(s.argv("disk drain "+dirs[1]), "no other disk")
	s.run("disk drain --cancel "+dirs[2], "")
	s.run("disk move later -p 1 --to "+dirs[2], "1 replica")
	expect(dirs[2], "later-1")
}

// Leaders and followers move under load without an election or a change of an ISR.
func TestDrainInCluster(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s := newSite(t, "ringlog.disk.free.min.bytes=0", "replica.lag.time.max.ms=120000", "broker.session.timeout.ms=120000")
	for _, n := range s.Nodes {
		setDisks(n, n.DataDir, n.DataDir+"b")
	}
	must(t, s.Start(t.Context()))
	s.run("topic create orders -p 6", "")
	client := s.client()
	partitions := func() string {
		topics, err := kadm.NewClient(s.client()).ListTopics(t.Context(), "orders")
		must(t, err)
		return fmt.Sprint(topics["orders"].Partitions.Sorted())
	}
	verify := s.load("orders")
	s.eventually("consume orders --until end", "00000012")
	before := partitions()
	s.fails(s.argv("disk drain /a"), "--broker")
	s.run("topic create single -p 1 --replication-factor 1", "")
	var other *devcluster.Node
	must(t, devcluster.Await(t.Context(), "the topic", func(ctx context.Context) error {
		topics, err := kadm.NewClient(client).ListTopics(ctx, "single")
		if err != nil || len(topics["single"].Partitions) == 0 {
			return fmt.Errorf("%v, %v", topics, err)
		}
		other = s.Nodes[topics["single"].Partitions[0].Replicas[0]%3]
		if err := alterLogDir(ctx, client, other.ID, other.DataDir+"b", "single", 0); err != kerr.ReplicaNotAvailable {
			return fmt.Errorf("a replica that does not exist yet: %v", err)
		}
		return nil
	}))
	s.assign("single", other.ID)
	s.eventually(fmt.Sprint("disk list --replicas ", other.ID), "single")
	if got := s.replicasOn(client, other.ID, other.DataDir+"b"); !slices.Contains(got, "single-0") {
		t.Errorf("the preferred disk has %v", got)
	}
	for _, n := range s.Nodes {
		s.run(fmt.Sprintf("disk drain %sb --broker %d", n.DataDir, n.ID), "is drained")
		if got := s.replicasOn(client, n.ID, n.DataDir); len(got) < 6 {
			t.Errorf("the first disk of broker %d has %v", n.ID, got)
		}
	}
	if after := partitions(); after != before {
		t.Errorf("the partitions changed from\n%s to\n%s", before, after)
	}
	n := s.Nodes[0]
	must(t, n.Stop())
	setDisks(n, n.DataDir)
	must(t, n.Start(t.Context()))
	s.eventually("cluster status", "is healthy")
	verify()
}
