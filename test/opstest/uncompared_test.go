package opstest

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"ringlog/admin/drill/devcluster"
)

func TestIncompleteLogsAreMarkedUntilTheOtherReplicasAreInSync(t *testing.T) {
	t.Parallel()
	s := newSite(t, "ringlog.disk.free.min.bytes=0")
	n, other := s.Nodes[0], s.spare
	disk, mark := n.DataDir+"b", filepath.Join(n.DataDir, "uncompared-logs")
	setDisks(n, n.DataDir, disk)
	must(t, errors.Join(s.Start(t.Context()), other.Start(t.Context())))
	s.createOn("orders", n.ID, other.ID)
	s.run("config set topic orders min.insync.replicas=2", "")
	s.produceBatches(s.client(), "orders", 3, 10)
	must(t, other.Stop())

	for _, c := range []struct {
		name   string
		event  func() error
		marked bool
	}{
		{"a copied disk", func() error {
			return errors.Join(os.Rename(n.DataDir, n.DataDir+".old"), os.CopyFS(n.DataDir, os.DirFS(n.DataDir+".old")))
		}, true},
		{"a missing disk", func() error { return os.Rename(disk, disk+".away") }, true},
		{"intact disks", func() error { return os.Rename(disk+".away", disk) }, false},
		{"a missing segment", func() error { return os.Remove(segmentFiles(t, "orders", n.DataDir, disk)[0]) }, true},
		{"a stored mark", func() error { return os.WriteFile(mark, nil, 0o600) }, true},
	} {
		must(t, errors.Join(n.Stop(), os.RemoveAll(mark), c.event(), n.Start(t.Context())))
		if content, err := os.ReadFile(mark); (err == nil) != c.marked || len(content) > 0 {
			t.Errorf("after %s the mark is %q, %v", c.name, content, err)
		}
	}
	must(t, other.Start(t.Context()))
	must(t, devcluster.Await(t.Context(), "the removal of the mark", func(context.Context) error {
		if _, err := os.Stat(mark); err == nil {
			return os.ErrExist
		}
		return nil
	}))
}
