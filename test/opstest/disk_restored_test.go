package opstest

import (
	"errors"
	"fmt"
	"os"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/internal/base/fsinfo"
	"ringlog/test/kit/testenv"
)

func TestRunbookOlderCopyOfADiskNeedsAcceptance(t *testing.T) {
	t.Parallel()
	for name, cluster := range map[string]bool{"standalone": false, "cluster": true} {
		t.Run(name, func(t *testing.T) {
			if cluster {
				testenv.SoakOnly(t) // the standalone case and TestSnapshotFromJustBeforeACrash/cluster cover this
			}
			t.Parallel()
			s, n, dirs := newBrokerWithDisks(t, 2, cluster)
			disk := dirs[1]
			swap := func(out, in string) {
				must(t, errors.Join(n.Stop(), os.Rename(disk, disk+out), os.Rename(disk+in, disk), n.Start(t.Context())))
			}
			s.run("topic create orders -p 1", "")
			s.run("disk move orders --to "+disk, "")
			s.fill("orders", 10, 1)
			must(t, errors.Join(n.Stop(), os.CopyFS(disk+".older", os.DirFS(disk)), n.Start(t.Context())))
			s.fill("orders", 10, 1)

			swap(".right", ".older")
			s.awaitRemedy("logs-withheld", "mount the right disk")
			swap(".older", ".right")
			s.eventually("cluster status", "is healthy")
			s.expectRecords("orders", 20)

			swap(".right", ".older")
			s.awaitRemedy("logs-withheld", "`ringlog disk accept "+disk+"`")
			s.block("disks.md#restored-disks", n, "/mnt/disk1", disk).run("")
			for range 2 { // the acceptance lasts
				must(t, errors.Join(n.Stop(), n.Start(t.Context())))
				s.eventually("cluster status", "is healthy")
				s.expectRecords("orders", 10)
			}
		})
	}
}

func TestOlderCopyOfADiskInACluster(t *testing.T) {
	t.Parallel()
	for name, suffix := range map[string]string{"metadata": "", "data": "b"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t, "ringlog.disk.free.min.bytes=0")
			n := s.Nodes[0]
			disk := n.DataDir + suffix
			setDisks(n, n.DataDir, n.DataDir+"b")
			must(t, s.Start(t.Context()))
			swap := func(out, in string) { must(t, errors.Join(os.Rename(disk, disk+out), os.Rename(disk+in, disk))) }
			s.createOn("sole", n.ID)
			s.createOn("shared", n.ID, s.Nodes[1].ID)
			for _, topic := range []string{"sole", "shared"} {
				s.fill(topic, 10, 1)
				s.run(fmt.Sprintf("disk move %s --to %s --broker %d", topic, disk, n.ID), "")
			}
			must(t, errors.Join(n.Stop(), os.CopyFS(disk+".older", os.DirFS(disk)), n.Start(t.Context())))
			s.fill("sole", 10, 1)
			must(t, n.Stop())

			swap(".right", ".older")
			for range 2 { // the first startup must not erase the evidence
				if disk == n.DataDir {
					s.fails(n.Argv, "ringlog disk accept "+disk)
					continue
				}
				must(t, n.Start(t.Context()))
				s.awaitRemedy("logs-withheld", "keeps 2 log(s)")
				s.fill("shared", 1, 1)
				must(t, n.Stop())
			}
			swap(".older", ".right")
			must(t, n.Start(t.Context()))
			s.eventually("cluster status", "is healthy")
			s.expectRecords("sole", 20)

			// A copy whose logs all have other replicas needs no command.
			s.run("topic delete sole --yes", "")
			must(t, n.Stop())
			swap(".right", ".older")
			must(t, n.Start(t.Context()))
			s.fill("shared", 1, 1)
			s.eventually("cluster status", "(0 under-replicated, 0 offline)") // the deleted log may be back, unlisted
		})
	}
}

func TestOlderCopyOfTheLastInSyncReplica(t *testing.T) {
	t.Parallel()
	s := newSite(t, "ringlog.disk.free.min.bytes=0")
	n, follower := s.Nodes[0], s.Nodes[1]
	disk := n.DataDir + "b"
	setDisks(n, n.DataDir, disk)
	must(t, s.Start(t.Context()))
	swap := func(out, in string) { must(t, errors.Join(os.Rename(disk, disk+out), os.Rename(disk+in, disk))) }
	s.createOn("orders", n.ID, follower.ID)
	s.fill("orders", 10, 1)
	s.run(fmt.Sprintf("disk move orders --to %s --broker %d", disk, n.ID), "")
	must(t, errors.Join(n.Stop(), os.CopyFS(disk+".older", os.DirFS(disk)), n.Start(t.Context())))
	s.eventually("cluster status", "is healthy")
	must(t, follower.Stop())
	s.fill("orders", 10, 1)
	must(t, errors.Join(n.Stop(), follower.Start(t.Context())))

	swap(".right", ".older")
	for range 2 {
		must(t, n.Start(t.Context()))
		s.awaitRemedy("logs-withheld", "mount the right disk")
		must(t, n.Stop())
	}
	swap(".older", ".right")
	must(t, n.Start(t.Context()))
	s.eventually("cluster status", "is healthy")
	s.expectRecords("orders", 20)
}

// hideCopy makes a copy of a disk as hard to recognize as a rollback in place.
func hideCopy(t *testing.T, dir string) { must(t, os.Remove(dir+"/ringlog.medium")) }

// No label tells such a snapshot from a disk that got no further writes before the crash.
func TestSnapshotFromJustBeforeACrash(t *testing.T) {
	t.Parallel()
	for name, cluster := range map[string]bool{"standalone": false, "cluster": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, n, dirs := newBrokerWithDisks(t, 2, cluster)
			disk := dirs[1]
			s.createTopic("orders", 1)
			s.run("disk move orders --to "+disk, "")
			s.fill("orders", 5, 1)
			n.Pause()
			must(t, os.CopyFS(disk+".snapshot", os.DirFS(disk)))
			n.Resume()
			s.fill("orders", 5, 1)
			last := s.pollOrders(t, kgo.NewOffset().At(9))
			must(t, last.Err())
			n.Kill()
			label, err := os.ReadFile(disk + "/ringlog.disk") // it may have been renewed on a slow machine
			must(t, errors.Join(err, os.WriteFile(disk+".snapshot/ringlog.disk", label, 0o600)))
			must(t, errors.Join(os.Rename(disk, disk+".right"), os.Rename(disk+".snapshot", disk), n.Start(t.Context())))
			if fsinfo.MediumOf(disk) != "" {
				s.awaitRemedy("logs-withheld", "a copy that may be older")
				s.onHost("disk", "accept", disk)
				must(t, errors.Join(n.Stop(), n.Start(t.Context())))
			}

			s.fill("orders", 10, 1)
			err = s.pollOrders(t, kgo.NewOffset().At(10).WithEpoch(last.Records()[0].LeaderEpoch)).Err()
			if loss, ok := errors.AsType[*kgo.ErrDataLoss](err); !ok || loss.ResetTo != 5 {
				t.Fatalf("error %v, want a truncation at offset 5", err)
			}

			// Each copy now has records that the other lacks, so going back needs consent.
			must(t, errors.Join(n.Stop(), os.Rename(disk, disk+".snapshot"), os.Rename(disk+".right", disk), n.Start(t.Context())))
			s.awaitRemedy("logs-withheld", "`ringlog disk accept "+disk+"`")
			_, err = s.exec(append(s.argv("")[:1], "disk", "accept", disk))
			must(t, errors.Join(err, n.Stop(), n.Start(t.Context())))
			s.expectRecords("orders", 10)
		})
	}
}
