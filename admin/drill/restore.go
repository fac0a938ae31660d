package drill

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"ringlog/admin/drill/devcluster"
	"ringlog/internal/base/pacing"
)

// CopyDirectory copies the data directory of a node that is not running, and fsyncs the copy.
func CopyDirectory(from, to string) error {
	if output, err := exec.Command("cp", "-Rp", from, to).CombinedOutput(); err != nil {
		return fmt.Errorf("copying %s: %w: %s", from, err, output)
	}
	return filepath.WalkDir(to, func(path string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		file, err := os.Open(path)
		if err != nil {
			return err
		}
		return errors.Join(file.Sync(), file.Close())
	})
}

// RestoreStale returns a step that copies a leader's disk, lets the cluster write on, stops nodes with cut, and puts
// the copy back. With all, every node is stopped, and they start in random order.
func RestoreStale(all bool, cut func(...*devcluster.Node) error) Step {
	return func(ctx context.Context, r *Run, random *rand.Rand) error {
		if err := r.Settle(); err != nil {
			return err
		}
		stale, err := r.Find(Leader, random.Int32N(r.options.Partitions))
		if err != nil {
			return err
		}
		saved := stale.DataDir + ".snapshot"
		err = r.Apply(Fault{"kill -9 and snapshot", Kill.Inject, Kill.Heal}, stale, func() error { return CopyDirectory(stale.DataDir, saved) })
		if err = errors.Join(err, r.Settle()); err != nil {
			return err
		}
		down := []*devcluster.Node{stale}
		if all {
			r.Log("all nodes: down")
			down = r.Nodes
		}
		r.Log(fmt.Sprintf("node %d: restored from its snapshot", stale.ID))
		if err := errors.Join(cut(down...), os.RemoveAll(stale.DataDir), os.Rename(saved, stale.DataDir)); err != nil {
			return err
		}
		for _, i := range random.Perm(len(down)) {
			if err := errors.Join(down[i].Launch(), pacing.Sleep(ctx, time.Duration(random.Int64N(int64(2*time.Second))))); err != nil {
				return err
			}
		}
		return errors.Join(r.Start(ctx), r.Settle())
	}
}

// restoreStaleNode is the drill: all nodes crash, and one returns from an older snapshot.
func restoreStaleNode(ctx context.Context, r *Run) error {
	kill := func(...*devcluster.Node) error { r.Kill(); return nil }
	return RestoreStale(true, kill)(ctx, r, rand.New(rand.NewPCG(rand.Uint64(), 0)))
}
