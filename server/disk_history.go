package server

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"ringlog/meta"
	"ringlog/server/internal/nodedir"
)

// Each disk of a cluster's broker records in which metadata history its logs were written, and which deletions are
// foreign to them. That record survives if the metadata is restored without the logs. See docs/internals/format/metadata.md.

// historyMark identifies a metadata history.
type historyMark struct {
	restart meta.Restart
	epoch   int64 // the broker's registration, if the metadata records no restarts
}

func markOf(node int32, image *meta.Image) historyMark {
	if b, registered := image.Broker(node); registered && !image.HasRevisions() {
		return historyMark{epoch: b.Epoch}
	}
	return historyMark{restart: image.LastRestart()}
}

// differsFrom takes the quorum's metadata before the broker registers.
func (m historyMark) differsFrom(node int32, current *meta.Image) bool {
	b, registered := current.Broker(node)
	return current.LacksRestart(m.restart) || m.epoch != 0 && (!registered || b.Epoch != m.epoch)
}

// historyText is the content of nodedir.History for a registered broker.
func historyText(node int32, image *meta.Image, isForeign func(meta.LogID) bool) string {
	var text strings.Builder
	mark := markOf(node, image)
	fmt.Fprintf(&text, "%d %d\n", mark.restart, mark.epoch)
	for id := range recordedDeletions(image) {
		if isForeign(id) {
			text.WriteString(id.String() + "\n")
		}
	}
	return text.String()
}

// deletionsForeignTo returns the deletions that must not remove the logs of a disk whose nodedir.History has that text.
func deletionsForeignTo(text string, node int32, current *meta.Image) (ids []meta.LogID) {
	var mark historyMark
	first, rest, _ := strings.Cut(text, "\n")
	if _, err := fmt.Sscanf(first, "%d %d", &mark.restart, &mark.epoch); err != nil || mark.differsFrom(node, current) {
		return foreignDeletions(nil, current, false)
	}
	for id := range strings.FieldsSeq(rest) {
		ids = append(ids, nodedir.ParseID(id))
	}
	return ids
}

// readHistories returns the deletions that are foreign to any online disk. An unreadable file counts as another history.
func (set *diskSet) readHistories(current *meta.Image) (ids []meta.LogID) {
	node := set.config.nodeID
	if set.found.stored != nil && !set.found.stored.HasRevisions() && markOf(node, set.found.stored).differsFrom(node, current) { // an older release leaves no mark
		ids = foreignDeletions(set.found.stored, current, true)
	}
	for _, dir := range set.witnesses() {
		text, err := within(probeTimeout, func() ([]byte, error) { return os.ReadFile(filepath.Join(dir, nodedir.History)) })
		if !errors.Is(err, fs.ErrNotExist) {
			ids = append(ids, deletionsForeignTo(string(text), node, current)...)
		}
	}
	return ids
}

// keepHistory writes nodedir.History after the broker's registration, before it serves, and again when another node has
// restarted: a broker can change histories without a restart of its own.
func (set *diskSet) keepHistory(image *meta.Image) {
	if set.config.peering == nil {
		return
	}
	set.writeHistories(image)
	last := markOf(set.config.nodeID, image)
	unsubscribe := set.quorum.Subscribe(image, func(_ meta.Delta, next *meta.Image) {
		if mark := markOf(set.config.nodeID, next); mark != last && mark != (historyMark{}) { // finalization alone leaves the better mark
			last = mark
			set.writeHistories(next)
		}
	})
	set.life.background.Go(func() {
		<-set.life.stopping
		unsubscribe()
	})
}

// writeHistories only logs errors, because a full disk must not prevent the startup. A frozen disk delays neither the
// other disks nor a shutdown.
func (set *diskSet) writeHistories(image *meta.Image) {
	text, locks := historyText(set.config.nodeID, image, set.isForeign), map[string]*nodedir.Dir{set.config.DataDir: set.metadata}
	for i, status := range set.engine.Disks() {
		if lock := set.diskLock(i); status.Err == nil && lock != nil {
			locks[set.disks[i].path] = lock
		}
	}
	done := make(chan struct{}, len(locks))
	for dir, lock := range locks {
		go func() {
			if _, err := within(probeTimeout, func() (struct{}, error) { return struct{}{}, writeHistory(lock, text) }); err != nil {
				set.config.Logger.Warn("cannot record the metadata history of a disk", "directory", dir, "error", err)
			}
			done <- struct{}{}
		}()
	}
	for range locks {
		select {
		case <-done:
		case <-set.life.stopping:
			return
		}
	}
}

// writeHistory may leave an empty file, as on a full disk. That counts as another history.
func writeHistory(lock *nodedir.Dir, text string) error {
	return lock.Write(func(dir string) error { return nodedir.ReplaceOrEmpty(dir, nodedir.History, text) })
}
