package opstest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/drill/devcluster"
	"ringlog/test/kit/faultfs"
	"ringlog/test/kit/testenv"
)

// failingLeader is a site whose topic orders has five records on brokers 1 and 2. Broker 1 leads, and keeps its logs on
// a disk that can fail and its metadata on another.
type failingLeader struct {
	*site
	disk *faultfs.FileSystem
}

func startFailingLeader(t *testing.T, secondDisk bool, topicFlags string) failingLeader {
	disk := faultfs.New(t) // unmounted after the brokers are killed
	s := failingLeader{newSite(t), disk}
	t.Cleanup(disk.Heal)
	n := s.Nodes[0]
	dirs, other := filepath.Join(disk.Path, "data"), t.TempDir()
	if secondDisk {
		dirs += "," + other
	}
	n.Argv = append(without(n.Argv, "--data-dir"), "--set", "log.dirs="+dirs, "--set", "metadata.log.dir="+n.DataDir)
	must(t, s.Start(t.Context()))
	s.run("topic create orders --replication-factor 2 "+topicFlags, "")
	s.assign("orders", 1, 2)
	must(t, s.AwaitInSync(t.Context()))
	s.awaitLeader(1)
	if secondDisk {
		s.run(fmt.Sprintf("disk drain %s --broker 1", other), "")
	}
	s.fill("orders", 5, 1)
	return s
}

// without removes a flag and its value.
func without(argv []string, flag string) (rest []string) {
	for i := 0; i < len(argv); i++ {
		if argv[i] == flag {
			i++
		} else {
			rest = append(rest, argv[i])
		}
	}
	return rest
}

func (s failingLeader) awaitLeader(id int32) {
	s.t.Helper()
	admin := kadm.NewClient(s.only(s.Nodes[2]).client())
	must(s.t, devcluster.Await(s.t.Context(), fmt.Sprint("broker ", id, " to lead"), func(ctx context.Context) error {
		topics, err := admin.ListTopics(ctx, "orders")
		if p := topics["orders"].Partitions[0]; err == nil && p.Leader != id {
			return fmt.Errorf("%+v", p)
		}
		return err
	}))
}

// produceAlone sends a record with acks=1, once.
func (s failingLeader) produceAlone() error {
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Second)
	defer cancel()
	client := s.client(kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite(), kgo.RecordRetries(1))
	defer client.Close()
	result := make(chan error, 1)
	client.Produce(ctx, &kgo.Record{Topic: "orders", Value: []byte("x")}, func(_ *kgo.Record, err error) { result <- err })
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// failDisk fails every operation, and writes until the broker has noticed.
func (s failingLeader) failDisk() {
	s.t.Helper()
	for _, operation := range []faultfs.Operation{faultfs.Open, faultfs.Read, faultfs.Write, faultfs.Flush, faultfs.Allocate, faultfs.Rename} {
		s.disk.Fail(operation, "*", syscall.EIO)
	}
	s.writeUntilRejected()
}

func (s failingLeader) writeUntilRejected() {
	s.t.Helper()
	must(s.t, devcluster.Await(s.t.Context(), "a write to fail", func(context.Context) error {
		if s.produceAlone() == nil || s.disk.Met() == 0 {
			return fmt.Errorf("%d operations have failed", s.disk.Met())
		}
		return nil
	}))
}

func TestIntactReplicaLeadsAfterTheLeadersDiskFails(t *testing.T) {
	hang := func(s failingLeader) {
		s.disk.Hang(faultfs.Write, "*")
		s.writeUntilRejected()
	}
	for name, c := range map[string]struct {
		secondDisk bool
		topicFlags string
		fail       func(failingLeader)
	}{
		"its only log disk":   {fail: failingLeader.failDisk},
		"a minimum of 1":      {topicFlags: "--config min.insync.replicas=1", fail: failingLeader.failDisk},
		"a relaxed topic":     {topicFlags: "--config flush.messages=1000", fail: failingLeader.failDisk},
		"one of its disks":    {secondDisk: true, fail: failingLeader.failDisk},
		"its only disk hangs": {fail: hang},
		"one disk hangs":      {secondDisk: true, fail: hang},
		"it is read-only": {fail: func(s failingLeader) {
			s.disk.Fail(faultfs.Write, "*", syscall.EROFS)
			s.writeUntilRejected()
		}},
	} {
		t.Run(name, func(t *testing.T) {
			if name != "its only log disk" {
				testenv.SoakOnly(t)
			}
			t.Parallel()
			s := startFailingLeader(t, c.secondDisk, c.topicFlags)
			must(t, s.Nodes[1].Stop())
			c.fail(s)
			must(t, s.Nodes[1].Start(t.Context()))
			s.awaitLeader(2)
			s.assign("orders", 2, 3)
			s.fill("orders", 1, 1)
			s.run("consume orders --until end --json", `"offset":5`)
		})
	}
}

// The leader has committed records alone and can no longer read them, so no replica may take over by itself.
func TestElectionIsNeededWhenTheLastInSyncLogFails(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s := startFailingLeader(t, false, "--config min.insync.replicas=1")
	must(t, s.Nodes[1].Stop())
	s.fill("orders", 5, 1)
	must(t, s.Nodes[0].Stop()) // empties its cache
	must(t, s.Nodes[0].Start(t.Context()))
	s.awaitLeader(1)
	s.failDisk()
	for _, flag := range []string{"", " --unclean"} {
		if output, err := s.exec(s.argv("cluster elect orders" + flag)); err == nil {
			t.Fatalf("elect%s succeeds without another replica: %s", flag, output)
		}
	}
	must(t, s.Nodes[1].Start(t.Context()))
	s.eventually("cluster elect orders --unclean", "broker 2 leads; records from offset")
	s.fill("orders", 1, 1)
}

// Broker 2 returns from a copy that lacks five committed records, while the leader's disk hangs.
func TestRestoredReplicaReplacesAHungLeaderOnlyUncleanly(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s := startFailingLeader(t, false, "")
	n, backup := s.Nodes[1], filepath.Join(t.TempDir(), "backup")
	must(t, n.Stop())
	must(t, os.CopyFS(backup, os.DirFS(n.DataDir)))
	must(t, n.Start(t.Context()))
	must(t, s.AwaitInSync(t.Context()))
	s.awaitLeader(1)
	s.fill("orders", 5, 1)
	must(t, n.Stop())
	must(t, os.RemoveAll(n.DataDir))
	must(t, os.CopyFS(n.DataDir, os.DirFS(backup)))
	s.disk.Hang(faultfs.Write, "*")
	s.writeUntilRejected()
	must(t, n.Start(t.Context()))
	must(t, devcluster.Await(t.Context(), "the objection", func(context.Context) error {
		if log := s.Nodes[0].LogTail(1000); !strings.Contains(log, "a replica lacks committed records and is not elected") {
			return errors.New(log)
		}
		return nil
	}))
	s.awaitLeader(-1)
	s.awaitRemedy("partitions-offline", "elect --unclean orders")
	s.run("topic alter orders --set unclean.leader.election.enable=true", "")
	s.awaitLeader(2)
	s.disk.Heal()
	s.eventually("salvage list", "unclean-election")
}

func TestElectNamesThePoisonedLogOfAStandaloneBroker(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	disk := faultfs.New(t)
	site, n, _ := newBrokerWithDisks(t, 1, false)
	must(t, n.Stop())
	n.Argv = append(without(n.Argv, "--data-dir"), "--set", "log.dirs="+filepath.Join(disk.Path, "data"))
	must(t, n.Start(t.Context()))
	s := failingLeader{site, disk}
	s.run("topic create orders", "")
	s.run("cluster elect orders", "No election is needed")
	disk.Fail(faultfs.Write, "*.journal*", syscall.EIO)
	s.writeUntilRejected()
	s.fails(s.argv("cluster elect orders"), "broker 1 leads but cannot store")
}
