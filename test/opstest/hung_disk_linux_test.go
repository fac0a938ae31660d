package opstest

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/disks"
	"ringlog/admin/drill/devcluster"
	"ringlog/internal/adminwire"
	"ringlog/test/kit/faultfs"
	"ringlog/test/kit/testenv"
)

// The disk hangs until the test ends, and goes offline only after a minute.
func TestHungDiskDelaysNoMetadataChange(t *testing.T) {
	t.Parallel()
	changeMetadataWhileHung(t, faultfs.Flush)
}

// A write to this file system blocks the thread of the shard.
func TestBlockedShardDelaysNoMetadataChange(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	changeMetadataWhileHung(t, faultfs.Write)
}

func changeMetadataWhileHung(t *testing.T, operation faultfs.Operation) {
	hung := faultfs.New(t)
	s := newSite(t, "ringlog.disk.free.min.bytes=0")
	t.Cleanup(hung.Heal)
	n, leaving := s.Nodes[0], s.Nodes[1]
	setDisks(n, n.DataDir, hung.Path)
	must(t, s.Start(t.Context()))
	s.createOn("orders", leaving.ID, n.ID)
	s.run(fmt.Sprintf("disk move orders --to %s --broker %d", n.DataDir, n.ID), "")
	s.fill("orders", 10, 1)

	hung.Hang(operation, "*")
	create := s.argv("topic create late -p 100 --replication-factor 3")
	creating := exec.CommandContext(t.Context(), create[0], create[1:]...)
	must(t, creating.Start())
	t.Cleanup(func() { _ = creating.Wait() })
	s.awaitMet(hung)

	must(t, leaving.Stop())
	ctx, cancel := context.WithTimeout(t.Context(), 40*time.Second)
	defer cancel()
	must(t, s.client().ProduceSync(ctx, &kgo.Record{Topic: "orders", Value: []byte("after")}).FirstErr())
	s.run("config set topic orders retention.ms=3600000", "")
	for i := range 4 {
		topic := fmt.Sprint("new", i)
		s.createOn(topic, n.ID)
		s.fill(topic, 1, 1)
	}
	found, err := disks.Describe(t.Context(), s.client().Broker(int(n.ID)), n.ID, true)
	if must(t, err); found[1].State != adminwire.DiskOnline {
		t.Fatalf("the changes waited until the disk was offline: %s", found[1].Error)
	}

	hung.Heal()
	must(t, leaving.Start(t.Context()))
	s.eventually("cluster status", "is healthy")
	s.fill("late", 100, 1)
}

// awaitMet waits until an operation has met a fault of the file system.
func (s *site) awaitMet(faulty *faultfs.FileSystem) {
	s.t.Helper()
	must(s.t, devcluster.Await(s.t.Context(), "the fault", func(context.Context) error {
		if faulty.Met() == 0 {
			return errors.New("no operation has met it")
		}
		return nil
	}))
}
