package main

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
)

const unmountedSuffix = ".unmounted"

// destroy applies a storage fault to each node, and excuses the entries whose last copy it took.
func (r *run) destroy(nodes []*node, fault func(*node) error) (err error) {
	before := r.copies(nodes)
	for _, n := range nodes {
		r.ledger.faulty[n.ID] = true
		err = errors.Join(err, fault(n))
	}
	r.ledger.destroyed(before, r.copies(r.members()))
	return err
}

// changeDisks kills the nodes that still run, and applies a fault to the disk, or to all of them.
func (r *run) changeDisks(nodes []*node, disk string, fault func(n *node, path string) error) error {
	r.halt(nodes, (*node).kill)
	return r.destroy(nodes, func(n *node) (err error) {
		for _, path := range n.paths(disk) {
			err = errors.Join(err, fault(n, path))
		}
		return err
	})
}

func snapshotPath(disk, name string) string { return disk + "." + name }

// snapshot copies disks as of one moment, by freezing their nodes.
func (r *run) snapshot(nodes []*node, s Step) (err error) {
	for _, n := range nodes {
		defer n.suspend(r.ctx)()
	}
	for _, n := range nodes {
		for _, path := range n.paths(s.Disk) {
			err = errors.Join(err, copyTree(path, snapshotPath(path, s.What)))
		}
	}
	return err
}

func restore(path, name string) error {
	if !exists(snapshotPath(path, name)) {
		return nil
	}
	return errors.Join(os.RemoveAll(path), os.Rename(snapshotPath(path, name), path))
}

func wipe(_ *node, path string) error { return emptyDir(path) }

// unmount leaves an empty mount point.
func unmount(_ *node, path string) error {
	if exists(path + unmountedSuffix) {
		return nil
	}
	return errors.Join(os.Rename(path, path+unmountedSuffix), emptyDir(path))
}

// mount hides whatever was written to the mount point.
func mount(_ *node, path string) error {
	if !exists(path + unmountedSuffix) {
		return nil
	}
	return errors.Join(os.RemoveAll(path), os.Rename(path+unmountedSuffix, path))
}

// swap exchanges the mount points of a node's two disks, unless one of them is unmounted.
func swap(n *node, a string) error {
	b := filepath.Join(n.dir, "b")
	if !exists(b) || len(glob(n.dir, "*"+unmountedSuffix)) > 0 {
		return nil
	}
	return errors.Join(os.Rename(a, a+".swap"), os.Rename(b, a), os.Rename(a+".swap", b))
}

// damage removes a file, or flips a bit in it.
func (r *run) damage(n *node, s Step) (err error) {
	active := r.plan.topic(s.Topic).active()
	for i, index := range active {
		if i == s.Pick%len(active) || s.Whole && s.What != checkpoint { // a second flip would undo the first
			err = errors.Join(err, r.damagePartition(n, s, partition{s.Topic, index}))
		}
	}
	return err
}

func (r *run) damagePartition(n *node, s Step, p partition) (err error) {
	for _, disk := range n.paths("") {
		for _, path := range filesOf(disk, p, s.What) {
			position := 20 + s.Pick
			if s.What == oldestSegment || s.What == newestSegment {
				position = recordPosition(path, s.Pick)
			}
			if s.Action == Remove {
				err = errors.Join(err, os.RemoveAll(path))
			} else if position > 0 {
				err = errors.Join(err, flipBit(path, position))
			}
		}
	}
	// A journal cannot be relied on to fill a damaged log, and without a checkpoint it cannot be replayed.
	for m, e := range r.ledger.entries {
		n.spoiled[mark(m)] = n.spoiled[mark(m)] || e.partition == p || s.What == checkpoint
	}
	return err
}

func filesOf(disk string, p partition, what string) (paths []string) {
	switch what {
	case metadataFile:
		return glob(disk, what)
	case checkpoint, journalFile:
		return glob(disk, "logs", what)
	}
	for _, dir := range logsOf(disk, p) {
		segments := glob(dir, "*.log")
		switch what {
		case logDirectory:
			paths = append(paths, dir)
		case manifestFile:
			paths = append(paths, filepath.Join(dir, what))
		case indexFile:
			paths = append(paths, glob(dir, "*.index")...)
		case newestSegment:
			slices.Reverse(segments)
			fallthrough
		case oldestSegment:
			paths = append(paths, segments[:min(1, len(segments))]...)
		}
	}
	return paths
}

// recordPosition returns a position in a record of an intact batch, just after its mark, or 0 if there is none.
func recordPosition(segment string, pick int) int {
	var positions []int
	eachBatch(segment, func(batch []byte, position int, intact bool) {
		eachMark(batch, func(_ mark, end int) {
			if intact {
				positions = append(positions, position+end)
			}
		})
	})
	if len(positions) == 0 {
		return 0
	}
	return positions[pick%len(positions)]
}
