package opstest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/drill/devcluster"
	"ringlog/test/kit/faultfs"
	"ringlog/test/kit/testenv"
)

// leaderEpoch returns that of partition 0.
func (s *site) leaderEpoch(topic string) int32 {
	s.t.Helper()
	topics, err := kadm.NewClient(s.client()).ListTopics(s.t.Context(), topic)
	must(s.t, err)
	return topics[topic].Partitions[0].LeaderEpoch
}

// sendOnce produces one record without retries.
func (s *site) sendOnce(topic string) error {
	client := s.client(kgo.DisableIdempotentWrite(), kgo.RecordRetries(0))
	return client.ProduceSync(s.t.Context(), &kgo.Record{Topic: topic, Value: []byte("x")}).FirstErr()
}

func TestOnlyDiskRecoversFromAFailedFsync(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		cluster bool
		pattern string
		bytes   int
	}{
		"journal, standalone": {false, "*.journal", 1},
		"journal, cluster":    {true, "*.journal", 1},
		"segment, standalone": {false, "*.log", 512 << 10}, // too large for the journal, whose fsync would make it durable
	} {
		t.Run(name, func(t *testing.T) {
			if name != "journal, standalone" {
				testenv.SoakOnly(t)
			}
			t.Parallel()
			faulty := faultfs.New(t)
			s, n, _ := layOutBroker(t, 1, c.cluster)
			setDisks(n, faulty.Path)
			must(t, n.Start(t.Context()))
			s.createTopic("orders", 1)
			s.createTopic("relaxed", 1, "flush.messages=1000")
			s.fill("orders", 10, 1)
			s.fill("relaxed", 10, 1)
			s.run("consume orders --group readers --until end", "")
			epoch := s.leaderEpoch("orders")

			faulty.Fail(faultfs.Flush, c.pattern, syscall.EIO)
			client := s.client(kgo.DisableIdempotentWrite(), kgo.RecordRetries(0), kgo.ProducerBatchMaxBytes(1<<20))
			if client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: make([]byte, c.bytes)}).FirstErr() == nil {
				t.Fatal("a record was acknowledged without an fsync")
			}
			if faulty.Met() == 0 {
				t.Fatal("the record was rejected although no fsync has failed")
			}
			s.awaitRemedy("logs-failed", "without a restart")
			faulty.Heal()
			s.eventually("cluster status", "is healthy")
			must(t, s.sendOnce("orders"))
			s.expectRecords("relaxed", 10)
			// The record that was not acknowledged may have reached the device.
			if got := strings.Count(s.run("consume orders --group readers --until end", ""), "\n"); got != 1 && got != 2 {
				t.Errorf("the group reads %d more records", got)
			}
			if now := s.leaderEpoch("orders"); now <= epoch {
				t.Errorf("the leader epoch is %d, and was %d", now, epoch)
			}
		})
	}
}

// The disk goes offline after a minute.
func TestHungDiskReturnsWhenItThaws(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	hung := faultfs.New(t)
	s := newSite(t, "ringlog.disk.free.min.bytes=0")
	t.Cleanup(hung.Heal)
	n := s.Nodes[0]
	setDisks(n, n.DataDir, hung.Path)
	must(t, s.Start(t.Context()))
	s.createOn("orders", n.ID, s.Nodes[1].ID, s.Nodes[2].ID)
	s.run(fmt.Sprintf("disk move orders --to %s --broker %d", hung.Path, n.ID), "")
	verify := s.load("orders")
	hung.Hang(faultfs.Write, "*")
	s.eventually("cluster status", "has not responded")
	s.eventually("disk list", "it is closed once the device")
	hung.Heal()
	s.eventually("cluster status", "is healthy")
	verify()
	if on := s.replicasOn(s.client(), n.ID, hung.Path); !slices.Contains(on, "orders-0") {
		t.Errorf("the disk has %v", on)
	}
}

func TestOnlyTheSameDiskReturns(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s, n, dirs := newBrokerWithDisks(t, 2, false)
	disk := dirs[1]
	s.run("topic create orders -p 1", "")
	s.run("disk move orders --to "+disk, "")
	s.fill("orders", 10, 1)
	must(t, n.Stop())
	must(t, os.CopyFS(disk+".backup", os.DirFS(disk)))
	must(t, n.Start(t.Context()))
	n.Pause()
	must(t, os.CopyFS(disk+".snapshot", os.DirFS(disk)))
	n.Resume()
	s.fill("orders", 10, 1)

	mount := unmount(t, disk)
	s.awaitRemedy("disk-offline", "without a restart")
	s.eventually("disk list", "the directory is empty or missing")
	for _, older := range []struct{ suffix, want string }{{".backup", "restored from an older copy"}, {".snapshot", "lacks records that it had"}} {
		must(t, errors.Join(os.Remove(disk), os.Rename(disk+older.suffix, disk)))
		s.eventually("disk list", older.want)
		s.awaitRemedy("disk-offline", "which loses")
		must(t, errors.Join(os.Rename(disk, disk+older.suffix), os.Mkdir(disk, 0o700)))
	}
	mount()
	s.eventually("cluster status", "is healthy")
	s.fill("orders", 10, 1)
	s.expectRecords("orders", 30)
}

func TestRestartDoesNotAcceptARejectedDisk(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	for name, c := range map[string]struct {
		replicas, want        int // no replicas: standalone
		olderLabel, rightDisk bool
		unmarked              bool // as another snapshot, or one that could not be written
		swappedWhileStopped   bool
	}{
		"standalone":            {want: 10},
		"older label":           {want: 10, olderLabel: true},
		"right disk":            {want: 20, rightDisk: true},
		"right disk at startup": {want: 20, swappedWhileStopped: true},
		"unmarked":              {want: 10, unmarked: true},
		"unmarked then right":   {want: 20, unmarked: true, rightDisk: true},
		"unmarked in a cluster": {replicas: 1, want: 10, unmarked: true},
		"one replica":           {replicas: 1, want: 10},
		"three replicas":        {replicas: 3, want: 20},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var s *site
			disk := t.TempDir() + "/disk"
			if c.replicas == 0 {
				var dirs []string
				s, _, dirs = newBrokerWithDisks(t, 2, false)
				disk = dirs[1]
				s.run("topic create orders -p 1", "")
			} else {
				s = newSite(t)
				setDisks(s.Nodes[0], s.Nodes[0].DataDir, disk)
				must(t, s.Start(t.Context()))
				s.createOn("orders", []int32{s.Nodes[0].ID, s.Nodes[1].ID, s.Nodes[2].ID}[:c.replicas]...)
			}
			n := s.Nodes[0]
			s.run(fmt.Sprintf("disk move orders --to %s --broker %d", disk, n.ID), "")
			s.fill("orders", 10, 1)
			n.Pause()
			must(t, os.CopyFS(disk+".snapshot", os.DirFS(disk)))
			n.Resume()
			if c.olderLabel {
				must(t, errors.Join(n.Stop(), n.Start(t.Context())))
			}
			s.fill("orders", 10, 1)
			mount := unmount(t, disk)
			s.eventually("disk list", "the directory is empty or missing")
			must(t, errors.Join(os.Remove(disk), os.Rename(disk+".snapshot", disk)))
			s.awaitRemedy("disk-offline", "which loses")

			n.Kill()
			if c.swappedWhileStopped {
				must(t, errors.Join(os.Rename(disk, disk+".snapshot"), os.Mkdir(disk, 0o700)))
				mount()
				must(t, n.Start(t.Context()))
				s.eventually("cluster status", "is healthy")
				s.expectRecords("orders", c.want)
				return
			}
			if c.unmarked {
				must(t, os.Remove(disk+"/ringlog.rejected"))
				hideCopy(t, disk)
				if n.Start(t.Context()) == nil {
					t.Fatal("the broker has started on an older copy")
				}
			}
			must(t, n.Start(t.Context()))
			s.eventually("disk list", "cannot reopen it")
			s.awaitRemedy("disk-offline", "which loses")
			if c.rightDisk {
				must(t, errors.Join(os.Rename(disk, disk+".snapshot"), os.Mkdir(disk, 0o700)))
				mount()
			} else {
				s.onHost("disk", "accept", disk)
				must(t, errors.Join(n.Stop(), n.Start(t.Context())))
			}
			s.eventually("cluster status", "is healthy")
			must(t, errors.Join(n.Stop(), n.Start(t.Context())))
			s.eventually("cluster status", "is healthy")
			s.expectRecords("orders", c.want)
		})
	}
}

func TestLateDiskReleasesWithheldLogs(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s, n, dirs := newBrokerWithDisks(t, 2, false)
	for i, topic := range []string{"first", "second"} {
		s.run("topic create "+topic+" -p 1", "")
		s.run("disk move "+topic+" --to "+dirs[i], "")
		s.fill(topic, 10, 1)
	}
	must(t, n.Stop())
	must(t, os.CopyFS(dirs[1]+".backup", os.DirFS(dirs[1])))
	mount := unmount(t, dirs[1])
	forgetMedium(t, dirs[0])
	must(t, n.Start(t.Context()))
	if remedy := s.awaitRemedy("logs-withheld", "Mount "+dirs[1]); !strings.Contains(remedy, "needs no restart") {
		t.Errorf("the remedy is %q", remedy)
	}
	mount()
	s.eventually("cluster status", "is healthy")
	for _, topic := range []string{"first", "second"} {
		s.fill(topic, 10, 1)
		s.expectRecords(topic, 20)
	}

	// The return counts as a run of the disk, also after a crash.
	n.Kill()
	must(t, errors.Join(os.RemoveAll(dirs[1]), os.Rename(dirs[1]+".backup", dirs[1])))
	must(t, n.Start(t.Context()))
	if text, err := os.ReadFile(n.Log); err != nil || !strings.Contains(string(text), "disk was restored from an older copy") {
		t.Errorf("the restore is not recognized (%v):\n%s", err, n.LogTail(30))
	}
}

// awaitReplicasOn waits until a disk has exactly these replicas.
func (s *site) awaitReplicasOn(n *devcluster.Node, dir string, want ...string) {
	s.t.Helper()
	client := s.client()
	must(s.t, devcluster.Await(s.t.Context(), "the replicas of "+dir, func(context.Context) error {
		if got := s.replicasOn(client, n.ID, dir); !slices.Equal(got, want) {
			return fmt.Errorf("%v, want %v", got, want)
		}
		return nil
	}))
}

func TestInterruptedMovesResume(t *testing.T) {
	t.Parallel()
	s, n, dirs := newBrokerWithDisks(t, 2, false)
	s.createTopic("orders", 3)
	s.run("disk move orders --to "+dirs[0], "")
	s.fill("orders", 30, 20<<10)
	s.run("config set broker 1 "+moveRate+"=1", "")
	must(t, alterLogDir(t.Context(), s.client(), n.ID, dirs[1], "orders", 0, 1, 2))
	s.run("disk move orders --partition 2 --cancel", "")
	n.Kill()
	must(t, n.Start(t.Context()))
	s.awaitReplicasOn(n, dirs[1], "orders-0?", "orders-1?") // they are still throttled

	mount := unmount(t, dirs[1])
	s.awaitRemedy("disk-offline", "")
	s.run("disk move orders --partition 1 --cancel", "")
	mount()
	s.eventually("cluster status", "is healthy")
	s.awaitReplicasOn(n, dirs[1], "orders-0?")

	s.run("config set broker 1 --unset "+moveRate, "")
	s.awaitReplicasOn(n, dirs[1], "orders-0")
	s.expectRecords("orders", 30)
	s.awaitNoRecordedMove(n)
}

func TestInterruptedDrainResumesUnlessCanceled(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	for _, canceled := range []bool{false, true} {
		s, n, dirs := newBrokerWithDisks(t, 2, true)
		s.run("topic create orders -p 1", "")
		s.run("disk move orders --to "+dirs[1], "")
		s.fill("orders", 10, 20<<10)
		s.run("config set broker 1 "+moveRate+"=1 cordoned.log.dirs="+dirs[1], "")
		must(t, alterLogDir(t.Context(), s.client(), n.ID, dirs[0], "orders", 0))
		mount := unmount(t, dirs[1])
		s.awaitRemedy("disk-offline", "")
		s.fails(s.argv("disk move orders --cancel"), "when that disk is back")
		if canceled {
			s.run("disk drain "+dirs[1]+" --cancel", "")
		}
		s.run("config set broker 1 --unset "+moveRate, "")
		mount()
		s.eventually("cluster status", "is healthy")
		s.awaitNoRecordedMove(n)
		s.awaitReplicasOn(n, dirs[map[bool]int{false: 0, true: 1}[canceled]], "orders-0")
		s.expectRecords("orders", 10)
	}
}

func (s *site) awaitNoRecordedMove(n *devcluster.Node) {
	s.t.Helper()
	must(s.t, devcluster.Await(s.t.Context(), "the end of the moves", func(context.Context) error {
		if _, err := os.Stat(filepath.Join(n.DataDir, "ringlog.moves")); err == nil {
			return errors.New("ringlog.moves exists")
		}
		return nil
	}))
}

func TestLateDiskThatContradictsALogInUseNeedsARestart(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s, n, dirs := newBrokerWithDisks(t, 3, false)
	s.run("topic create orders -p 1", "")
	s.run("disk move orders --to "+dirs[0], "")
	s.fill("orders", 10, 1)
	n.Pause()
	for _, dir := range dirs[:2] {
		must(t, os.CopyFS(dir+".snapshot", os.DirFS(dir)))
	}
	n.Resume()
	s.run("disk move orders --to "+dirs[1], "")
	n.Kill()
	for _, dir := range dirs[:2] {
		must(t, errors.Join(os.RemoveAll(dir), os.Rename(dir+".snapshot", dir), os.WriteFile(filepath.Join(dir, "ringlog.accept"), nil, 0o600)))
	}
	mount := unmount(t, dirs[2])
	must(t, n.Start(t.Context()))
	s.expectRecords("orders", 10)
	mount()
	s.awaitRemedy("disk-offline", "needs a restart")
	s.eventually("disk list", "may be outdated")
}

func TestLateDiskOfAnotherHistoryKeepsItsDeletedLogs(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s, n, dirs := newBrokerWithDisks(t, 2, true)
	s.run("topic create orders -p 1", "")
	s.run("disk move orders --to "+dirs[1], "")
	s.fill("orders", 10, 1)
	must(t, n.Stop())
	must(t, os.WriteFile(filepath.Join(dirs[1], "ringlog.history"), []byte("12345 0\n"), 0o600))
	mount := unmount(t, dirs[1])
	must(t, n.Start(t.Context()))
	s.run("topic delete orders --yes", "")
	mount()
	s.eventually("disk list", "another metadata history")
	if logs, err := filepath.Glob(filepath.Join(dirs[1], "logs", strings.Repeat("?", 32))); err != nil || len(logs) != 1 {
		t.Errorf("the disk has the logs %v: %v", logs, err)
	}
}
