package raftctl

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"go.etcd.io/bbolt"

	"ringlog/internal/base/datadir"
	"ringlog/meta"
	"ringlog/raftctl/raftnode"
)

// ErrDiverged ends a Controller whose log has lost entries, or has committed others than the quorum. The node needs
// Options.Replace.
var ErrDiverged = raftnode.ErrDiverged

// ErrBehind accompanies ErrDiverged if the log has only lost its end.
var ErrBehind = raftnode.ErrBehind

// History is how far a node's log reaches.
type History = raftnode.History

// History describes this node's log, for another node's Conflicts.
func (c *Controller) History(ctx context.Context) (History, error) {
	return query(ctx, c, (*raftnode.Node).History)
}

// Conflicts reports whether the log of a node that is not running belongs to a different history. The caller must
// have had a command applied since it received the History.
func (c *Controller) Conflicts(ctx context.Context, other History) (bool, error) {
	return query(ctx, c, func(node *raftnode.Node) bool { return node.Conflicts(other) })
}

// query runs read on the controller's goroutine.
func query[T any](ctx context.Context, c *Controller, read func(*raftnode.Node) T) (result T, err error) {
	done := make(chan T, 1)
	if err := c.input(ctx, func(node *raftnode.Node) { defer close(done); done <- read(node) }); err != nil {
		return result, err
	}
	return <-done, nil
}

// discardedMax bounds the stores that Options.Replace keeps. Beyond it the last one is overwritten.
const discardedMax = 10

// DiscardedPath is where Options.Replace keeps the previous store. Later ones get a number appended.
func DiscardedPath(dir string) string { return Path(dir) + ".before-rejoin" }

func nextDiscardedPath(dir string) string {
	path := DiscardedPath(dir)
	for number := 2; number <= discardedMax; number++ {
		if _, err := os.Lstat(path); err != nil {
			break
		}
		path = fmt.Sprintf("%s.%d", DiscardedPath(dir), number)
	}
	return path
}

// announceSnapshot calls Options.Replacing. It takes the whole log, because its end may have been committed too.
func (s *store) announceSnapshot(encoded []byte) error {
	own := new(Survivor)
	if err := s.view(func(tx *bbolt.Tx) error { return own.replay(s, tx, func() {}) }); err != nil || own.Committed.HasRevisions() {
		return err
	}
	snapshot, err := meta.DecodeImage(encoded)
	if err != nil {
		return fmt.Errorf("snapshot from the leader: %w", err)
	}
	return s.replacing(own.Image, snapshot, func() (string, error) {
		path := nextDiscardedPath(filepath.Dir(s.path))
		return path, keepCopy(s.path, path)
	})
}

// KeepCopy makes a durable copy of the closed store in dir.
func KeepCopy(dir, copyPath string) error { return keepCopy(Path(dir), copyPath) }

// writeCopy writes and fsyncs the file at path. The caller syncs its directory.
func writeCopy(from io.Reader, path string) error {
	to, err := os.OpenFile(path, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(to, from)
	return errors.Join(err, to.Sync(), to.Close())
}

// keepCopy makes a durable copy of a file, if it exists.
func keepCopy(path, copyPath string) error {
	from, err := os.Open(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("raftctl: copying metadata: %w", err)
	}
	defer from.Close()
	if err := writeCopy(from, copyPath); err != nil {
		return fmt.Errorf("raftctl: copying metadata: %w", err)
	}
	return datadir.Sync(filepath.Dir(copyPath))
}
