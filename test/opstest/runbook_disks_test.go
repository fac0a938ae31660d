package opstest

import (
	"errors"
	"testing"

	"ringlog/test/kit/testenv"
)

func TestRunbookDiskFailsAndReturns(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s := newSite(t)
	n := s.Nodes[0]
	s = s.only(n)
	s.block("disks.md#several-disks", n).serve(n)
	must(t, n.Start(t.Context()))
	s.run("topic create orders -p 3", "")
	s.fill("orders", 30, 1)
	s.block("disks.md#inspect", n).run("orders").run("is healthy")
	must(t, n.Stop())
	mount := unmount(t, n.DataDir+"b")
	must(t, n.Start(t.Context()))
	s.awaitRemedy("disk-offline", "")
	s.block("disks.md#when-a-disk-fails", n).run("offline")
	mount()
	s.eventually("cluster status", "is healthy")
	s.expectRecords("orders", 30)
}

func TestRunbookMoveAndDrain(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s := newSite(t, "ringlog.disk.free.min.bytes=0")
	n := s.Nodes[1]
	must(t, s.Start(t.Context()))
	s.run("topic create orders -p 4", "")
	s.fill("orders", 4, 0)
	verify := s.load("orders")
	must(t, n.Stop())
	setDisks(n, n.DataDir, n.DataDir+"b")
	must(t, errors.Join(n.Start(t.Context()), s.AwaitInSync(t.Context())))
	b := s.block("disks.md#move-and-drain", n).run("").run("")
	s.awaitReplicasOn(n, n.DataDir+"b", "orders-3")
	b.run("")
	s.run("topic create later -p 2", "") // it avoids the cordoned disk
	s.fill("later", 2, 1)
	s.awaitReplicasOn(n, n.DataDir)
	verify()
}

func TestRunbookAcceptGap(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s, n, dirs := newBrokerWithDisks(t, 1, false)
	s.run("topic create orders -p 1", "")
	s.produceBatches(s.client(), "orders", 230, 8)
	must(t, n.Stop())
	for _, batch := range storedBatches(t, segmentFiles(t, "orders", dirs...)) {
		if offset := batch.BaseOffset(); offset >= 2100 && offset < 2200 {
			flipBit(t, "orders", offset, dirs...)
		}
	}
	s.block("troubleshooting.md#dump", n).run("00000009").exits("lost", 6)
	must(t, n.Start(t.Context()))
	s.awaitRemedy("records-unreadable", "2100-2199")
	s.block("disks.md#missing-and-corrupt-records", n).run("Would give up").run("")
	s.expectRecords("orders", 2200)
	s.eventually("cluster status", "is healthy")
}

// The target is emptied after the move, as an emptyDir is.
func TestRunbookLostTargetOfAMetadataMove(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	for name, cluster := range map[string]bool{"standalone": false, "cluster": true} {
		t.Run(name, func(t *testing.T) {
			s, n, _ := newBrokerWithDisks(t, 1, cluster)
			target := n.DataDir + "m"
			s.run("topic create orders -p 1 -c retention.ms=1234567891", "")
			s.fill("orders", 5, 1)
			n.Argv = argvWith(n, "metadata.log.dir="+target)
			must(t, errors.Join(n.Stop(), n.Start(t.Context())))
			s.run("topic create later -p 1", "")
			s.fill("later", 2, 1)
			s.fill("orders", 5, 1)
			n.Kill()
			unmount(t, target)
			s.fails(n.Argv, "ringlog.before-move")

			b := s.block("disks.md#move-the-metadata", n, "/mnt/metadata", target).run("")
			if cluster {
				s.refuses(n, "ringlog disk accept "+n.DataDir)
			}
			b.run("")
			must(t, n.Start(t.Context()))
			s.run("topic describe orders --json", "1234567891")
			s.fill("orders", 5, 1)
			s.expectRecords("orders", 15)
			s.run("cluster logs adopt later", "Adopted")
			s.expectRecords("later", 2)
			s.eventually("cluster status", "is healthy")
		})
	}
}
