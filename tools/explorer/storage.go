package main

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"time"

	"ringlog/internal/base/pacing"
)

const unmountedSuffix = ".unmounted"

// destroy applies a storage fault to each node, and excuses the entries whose last copy it took.
func (r *run) destroy(nodes []*node, fault func(*node) error) (err error) {
	before := r.copies(nodes)
	if slices.ContainsFunc(r.plan.Topics, func(t Topic) bool { return t.Compacted }) {
		r.ledger.noteCompacted(r.mountedCopies(r.members()))
	}
	for _, n := range nodes {
		r.ledger.faulty[n.ID], r.ledger.damaged[n.ID] = true, true
		err = errors.Join(err, fault(n))
	}
	after := r.copies(r.members())
	if !slices.ContainsFunc(r.members(), (*node).knowsCluster) {
		before.addTree(r.dir, remoteDir) // the next cluster has another id, and so another part of the store
	}
	r.ledger.destroyed(before, after)
	r.ledger.forgetCompacted(after, func(p partition) bool {
		return !slices.ContainsFunc(r.members(), func(n *node) bool {
			return !slices.Contains(nodes, n) && len(logsOf(filepath.Join(n.dir, "*"), p)) > 0
		})
	})
	return err
}

// knowsCluster is false for a node that has only begun to join.
func (n *node) knowsCluster() bool {
	return slices.ContainsFunc(glob(n.dir, "*", "ringlog.properties"), func(path string) bool {
		text, _ := os.ReadFile(path)
		return !bytes.Contains(text, []byte("state=formatting")) || bytes.Contains(text, []byte("reset="))
	})
}

// clusterID returns the one on the node's disks, or "".
func (n *node) clusterID() string {
	for _, path := range glob(n.dir, "*", "ringlog.properties") {
		text, _ := os.ReadFile(path)
		if _, rest, found := bytes.Cut(text, []byte("cluster.id=")); found {
			id, _, _ := bytes.Cut(rest, []byte("\n"))
			return string(id)
		}
	}
	return ""
}

// changeDisks kills the nodes that still run, and applies a fault to the disk, or to all of them.
func (r *run) changeDisks(nodes []*node, disk string, fault func(n *node, path string) error) error {
	r.halt(nodes, (*node).kill)
	return r.changeLiveDisks(nodes, disk, fault)
}

// changeLiveDisks freezes the nodes meanwhile, so that their files do not change while the copies are counted.
func (r *run) changeLiveDisks(nodes []*node, disk string, fault func(n *node, path string) error) error {
	for _, n := range nodes {
		if n.Running() {
			defer n.suspend(r.ctx)()
		}
	}
	return r.destroy(nodes, func(n *node) (err error) {
		for _, path := range n.paths(disk) {
			err = errors.Join(err, fault(n, path))
		}
		return err
	})
}

// mountLive kills the nodes that run without their metadata disk: they are new nodes, which use every mount point.
func (r *run) mountLive(nodes []*node, disk string) error {
	r.halt(slices.DeleteFunc(slices.Clone(nodes), func(n *node) bool { return !exists(n.paths("")[0] + unmountedSuffix) }), (*node).kill)
	return r.changeLiveDisks(nodes, disk, mount)
}

func snapshotPath(disk, name string) string { return disk + "." + name }

// snapshot copies disks as of one moment, by freezing their nodes.
func (r *run) snapshot(nodes []*node, s step) (err error) {
	for _, n := range nodes {
		defer n.suspend(r.ctx)()
	}
	if r.uploaded == nil {
		r.uploaded = map[string]marks{}
	}
	r.uploaded[s.What] = marks{}
	r.uploaded[s.What].addTree(r.dir, remoteDir)
	for _, n := range nodes {
		for _, path := range n.paths(s.Disk) {
			err = errors.Join(err, copyTree(path, snapshotPath(path, s.What)))
		}
	}
	return err
}

// noteUnlisted marks the later uploads that a standalone broker no longer has after its metadata was restored.
func (r *run) noteUnlisted(snapshot string) {
	remote, local := marks{}, r.copies(r.nodes)
	remote.addTree(r.dir, remoteDir)
	for m := range remote {
		if !r.uploaded[snapshot][m] && !local[m] {
			r.ledger.entries[m].unlisted = true
		}
	}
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
	return swapPaths(a, b)
}

func swapPaths(a, b string) error {
	return errors.Join(os.Rename(a, a+".swap"), os.Rename(b, a), os.Rename(a+".swap", b))
}

// exchange starts two brokers on each other's disks, lets a client write, and puts the disks back. It excuses nothing.
func (r *run) exchange(nodes []*node, disk string) error {
	empty := func(n *node) bool {
		return slices.ContainsFunc(n.paths(""), func(path string) bool { return len(glob(path, "*")) == 0 })
	}
	if len(nodes) != 2 || slices.ContainsFunc(nodes, empty) {
		return nil
	}
	running := slices.DeleteFunc(slices.Clone(nodes), func(n *node) bool { return !n.Running() })
	swapDisks := func() (err error) {
		r.halt(nodes, (*node).kill)
		for i, path := range nodes[0].paths(disk) {
			err = errors.Join(err, swapPaths(path, nodes[1].paths(disk)[i]))
		}
		return err
	}
	if err := errors.Join(swapDisks(), r.start(nodes)); err != nil {
		return err
	}
	for began := time.Now(); slices.ContainsFunc(nodes, (*node).Running) && time.Since(began) < 2*sessionTimeout && r.ctx.Err() == nil; {
		_ = pacing.Sleep(r.ctx, pollInterval)
	}
	for _, n := range nodes {
		r.logf("  node %d: running=%t %s", n.ID, n.Running(), oneLine(n.lastWords()))
	}
	if slices.ContainsFunc(nodes, (*node).Running) {
		r.work(step{Action: Write, What: idempotent})
	}
	return errors.Join(swapDisks(), r.start(running))
}

// corruptMark flips the last bit of a mark in a node's journals or metadata. It does so in every copy, because only
// one of them is in use.
func (r *run) corruptMark(n *node, s step) (err error) {
	var paths []string
	for _, disk := range n.paths("") {
		paths = append(paths, filesOf(disk, partition{}, s.What)...)
	}
	for _, path := range paths {
		var found []mark
		ends := map[mark][]int{}
		_, readErr := eachChunk(path, func(chunk []byte, position int64) bool {
			eachMark(chunk, func(m mark, end int) { found, ends[m] = append(found, m), append(ends[m], int(position)+end) })
			return true
		})
		if err = errors.Join(err, readErr); len(found) == 0 {
			continue
		}
		picked := found[s.Pick%len(found)]
		r.logf("  %s: %v", path, picked)
		for _, end := range ends[picked] {
			err = errors.Join(err, flipBit(path, end-1))
		}
		for m := range ends { // replay may end at the corrupt frame
			n.spoiled[m] = n.spoiled[m] || s.What == journalFile
		}
	}
	return err
}

// damage removes a file, or flips a bit in it.
func (r *run) damage(n *node, s step) (err error) {
	if s.Action == Flip && (s.What == journalFile || s.What == metadataFile) {
		return r.corruptMark(n, s)
	}
	active := r.plan.topic(s.Topic).active()
	for i, index := range active {
		if i == s.Pick%len(active) || s.Whole && s.What != checkpoint { // a second flip would undo the first
			err = errors.Join(err, r.damagePartition(n, s, partition{s.Topic, index}))
		}
	}
	return err
}

func (r *run) damagePartition(n *node, s step, p partition) (err error) {
	for _, disk := range n.paths("") {
		for _, path := range filesOf(disk, p, s.What) {
			position := 20 + s.Pick
			if s.What == oldestSegment || s.What == newestSegment {
				position = recordPosition(path, s.Pick+map[bool]int{true: int(n.ID) * recordsPerWrite}[s.Spread])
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
