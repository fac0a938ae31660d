package opstest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sys/unix"

	"ringlog/admin/drill/devcluster"
	"ringlog/test/kit/faultfs"
	"ringlog/test/kit/testenv"
)

// newBrokerOnFaultyDisk starts a standalone broker whose topic "orders" has 10 records.
func newBrokerOnFaultyDisk(t *testing.T) (*site, *devcluster.Node, *faultfs.FileSystem) {
	faulty := faultfs.New(t)
	s, n, _ := newBrokerWithDisks(t, 1, false)
	must(t, n.Stop())
	setDisks(n, faulty.Path)
	must(t, n.Start(t.Context()))
	s.run("topic create orders -p 1", "")
	s.fill("orders", 10, 1)
	return s, n, faulty
}

// A test file can be written, but a recovery would fail.
func TestOnlyDiskStaysReadableWhileItsJournalFails(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s, n, faulty := newBrokerOnFaultyDisk(t)
	faulty.Fail(faultfs.Flush, "*.journal", syscall.EIO)
	if s.sendOnce("orders") == nil {
		t.Fatal("a record was acknowledged without an fsync")
	}
	met := faulty.Met()
	must(t, devcluster.Await(t.Context(), "two more fsyncs of the journal", func(context.Context) error {
		if faulty.Met() < met+2 {
			return errors.New("the broker has not tried it again")
		}
		return nil
	}))
	if text, err := os.ReadFile(n.Log); err != nil || strings.Contains(string(text), "disk is offline") {
		t.Fatalf("the disk was suspended (%v):\n%s", err, n.LogTail(10))
	}
	s.expectRecords("orders", 10)
	faulty.Heal()
	s.eventually("cluster status", "is healthy")
	must(t, s.sendOnce("orders"))
}

// A write to this file system blocks the thread of the shard, and with it the leader's read for its follower.
func TestBlockedShardStopsNoReplicationFromOtherDisks(t *testing.T) {
	replicateWhileBlocked(t, 0, 1)
}

// The frames for the blocked shard of a follower fill the window of its link.
func TestBlockedShardStopsNoReplicationToOtherDisks(t *testing.T) {
	replicateWhileBlocked(t, 1, 0)
}

// replicateWhileBlocked hangs a disk of node 0. leader and follower are indexes of nodes.
func replicateWhileBlocked(t *testing.T, leader, follower int) {
	testenv.SoakOnly(t)
	t.Parallel()
	hung := faultfs.New(t)
	s := newSite(t, "ringlog.disk.free.min.bytes=0")
	t.Cleanup(hung.Heal)
	n := s.Nodes[0]
	setDisks(n, n.DataDir, hung.Path)
	must(t, s.Start(t.Context()))
	for topic, dir := range map[string]string{"good": n.DataDir, "hung": hung.Path} {
		s.createOn(topic, s.Nodes[leader].ID, s.Nodes[follower].ID)
		s.run(fmt.Sprintf("disk move %s --to %s --broker %d", topic, dir, n.ID), "")
		s.run("config set topic "+topic+" min.insync.replicas=2", "")
		s.fill(topic, 1, 1)
	}
	hung.Hang(faultfs.Write, "*")
	s.client().Produce(t.Context(), &kgo.Record{Topic: "hung", Value: []byte("x")}, nil)
	s.awaitMet(hung)
	if follower == 0 {
		client := s.client(kgo.DisableIdempotentWrite(), kgo.RequiredAcks(kgo.LeaderAck()))
		for range 256 {
			must(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "hung", Value: make([]byte, 64<<10)}).FirstErr())
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), 40*time.Second)
	defer cancel()
	client := s.client()
	for range 3 {
		done := make(chan error, 1)
		client.Produce(ctx, &kgo.Record{Topic: "good", Value: []byte("x")}, func(_ *kgo.Record, err error) { done <- err })
		select {
		case err := <-done:
			must(t, err)
		case <-ctx.Done():
			t.Fatalf("the partition on the good disk takes no writes:\n%s", n.LogTail(10))
		}
	}
	hung.Heal()
	s.eventually("cluster status", "is healthy")
	s.fill("hung", 1, 1)
}

const needsEviction = "needs a temporary directory on ext4 or XFS, which evict cached pages on request"

func TestReturnedDiskIsReadFromItsDevice(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s, _, dirs := newBrokerWithDisks(t, 2, false)
	var status unix.Statfs_t
	if unix.Statfs(dirs[1], &status) != nil || status.Type != unix.EXT4_SUPER_MAGIC && status.Type != unix.XFS_SUPER_MAGIC {
		t.Skip(needsEviction)
	}
	file, err := os.Create(filepath.Join(dirs[1], "logs", "cached"))
	must(t, err)
	defer file.Close()
	_, err = file.Write(make([]byte, 1<<16))
	must(t, err)
	mount := unmount(t, dirs[1])
	s.awaitRemedy("disk-offline", "without a restart")
	mount()
	s.eventually("cluster status", "is healthy")
	if _, err := unix.Preadv2(int(file.Fd()), [][]byte{make([]byte, 1)}, 0, unix.RWF_NOWAIT); !errors.Is(err, unix.EAGAIN) {
		t.Errorf("a page from before the failure is still cached: %v", err)
	}
}

// Both probes pass, because only writes to the journal fail.
func TestStatusSaysWhyARecoveryFails(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s, _, faulty := newBrokerOnFaultyDisk(t)
	faulty.Fail(faultfs.Write, "*.journal", syscall.EIO)
	faulty.Fail(faultfs.Write, "*.checkpoint*", syscall.EIO)
	if s.sendOnce("orders") == nil {
		t.Fatal("a record was acknowledged without a write")
	}
	s.awaitRemedy("disk-offline", "cannot reopen it")
	s.awaitRemedy("disk-offline", ".checkpoint")
	faulty.Heal()
	s.eventually("cluster status", "is healthy")
	must(t, s.sendOnce("orders"))
}

func TestMoveResumesAfterAFailedRename(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	for name, clustered := range map[string]bool{"standalone": false, "cluster": true} {
		for side, pattern := range []string{"*.moved", "*.future"} {
			t.Run(name+pattern, func(t *testing.T) {
				t.Parallel()
				faulty := faultfs.New(t)
				s, n, _ := newBrokerWithDisks(t, 1, clustered)
				must(t, n.Stop())
				setDisks(n, n.DataDir, faulty.Path)
				must(t, n.Start(t.Context()))
				dirs := []string{faulty.Path, n.DataDir}
				move := func(dir string) string { return fmt.Sprintf("disk move orders --to %s --broker %d", dir, n.ID) }
				s.run("topic create orders -p 1", "")
				s.run(move(dirs[side]), "")
				s.fill("orders", 10, 1)
				faulty.Fail(faultfs.Rename, pattern, syscall.EIO)
				argv := s.argv(move(dirs[1-side]))
				moving := exec.CommandContext(t.Context(), argv[0], argv[1:]...)
				must(t, moving.Start())
				s.awaitRemedy("logs-failed", "without a restart")
				_ = moving.Process.Kill()
				_ = moving.Wait()
				faulty.Heal()
				s.eventually("cluster status", "is healthy")
				client := s.client()
				must(t, devcluster.Await(t.Context(), "the move", func(context.Context) error {
					if found := s.replicasOn(client, n.ID, dirs[1-side]); !slices.Contains(found, "orders-0") {
						return fmt.Errorf("the target has %v", found)
					}
					return nil
				}))
				s.expectRecords("orders", 10)
				must(t, s.sendOnce("orders"))
			})
		}
	}
}

// The consumer's fetch is parked when a write blocks the thread of one of its shards. Its client never gives up on a request.
func TestBlockedShardStopsNoFetchFromOtherDisks(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	hung := faultfs.New(t)
	s, n, _ := newBrokerWithDisks(t, 1, false)
	t.Cleanup(hung.Heal)
	must(t, n.Stop())
	setDisks(n, n.DataDir, hung.Path)
	must(t, n.Start(t.Context()))
	for topic, dir := range map[string]string{"good": n.DataDir, "hung": hung.Path} {
		s.run("topic create "+topic+" -p 1", "")
		s.run(fmt.Sprintf("disk move %s --to %s --broker %d", topic, dir, n.ID), "")
		s.fill(topic, 1, 1)
	}
	consumer := s.client(kgo.ConsumeTopics("good", "hung"), kgo.RequestTimeoutOverhead(10*time.Minute))
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Second) // before the disk is offline
	defer cancel()
	seen := make(map[string]int)
	consume := func(topic string, count int) {
		t.Helper()
		for seen[topic] < count {
			if consumer.PollFetches(ctx).EachRecord(func(r *kgo.Record) { seen[r.Topic]++ }); ctx.Err() != nil {
				t.Fatalf("consumed %v, want %d of %s", seen, count, topic)
			}
		}
	}
	consume("good", 1)
	consume("hung", 1)
	hung.Hang(faultfs.Write, "*")
	s.client().Produce(t.Context(), &kgo.Record{Topic: "hung", Value: []byte("x")}, nil)
	s.awaitMet(hung)
	for i := range 3 {
		must(t, s.sendOnce("good"))
		consume("good", 2+i)
	}
	hung.Heal()
	consume("hung", 2)
}
