package server

import (
	"maps"
	"slices"
	"sync"

	"ringlog/meta"
	"ringlog/server/internal/nodedir"
)

// A log is doubted if it may be from another metadata history than the quorum's, where equal leader epochs do not mean equal
// records. The doubt ends when the log has matched a leader's. It is kept in a file, because the metadata that shows it is
// replaced before the logs are compared.

// doubtedLogs is what nodedir.DoubtedLogs should contain while the broker runs.
type doubtedLogs struct {
	mu      sync.Mutex
	logs    map[meta.LogID]bool
	changed chan struct{} // capacity 1
}

// doubtStoredLogs adds the logs that metadata of another history places on this node. It precedes its replacement.
func (g *metadataGuard) doubtStoredLogs(stored *meta.Image) error {
	var logs []meta.LogID
	for _, p := range stored.Partitions() {
		if log, hosted := p.Log(g.config.nodeID); hosted {
			logs = append(logs, log.ID, log.Previous)
		}
	}
	return nodedir.AddIDs(g.config.DataDir, nodedir.DoubtedLogs, logs)
}

// loadDoubts runs when the metadata is current. It forgets the logs that are never compared.
func (g *metadataGuard) loadDoubts() (err error) {
	d := &g.doubted
	if g.cluster == nil {
		return nil
	}
	if d.logs, err = nodedir.ReadIDs(g.config.DataDir, nodedir.DoubtedLogs); err != nil {
		return err
	}
	if d.changed = make(chan struct{}, 1); len(d.logs) > 0 {
		listed := g.controller.Image().ListedLogs()
		maps.DeleteFunc(d.logs, func(id meta.LogID, _ bool) bool { return !listed[id] && g.found.retiredLogs[id] == nil })
		d.changed <- struct{}{}
	}
	g.life.background.Go(g.saveDoubts)
	return nil
}

func (d *doubtedLogs) list() []meta.LogID {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Collect(maps.Keys(d.logs))
}

// set implements broker.Cluster.DoubtChanged.
func (d *doubtedLogs) set(log meta.LogID, doubted bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.logs[log] = true; !doubted {
		delete(d.logs, log)
	}
	select {
	case d.changed <- struct{}{}:
	default:
	}
}

// saveDoubts keeps the file up to date. A settled doubt that stays in it can only cause needless salvage.
func (g *metadataGuard) saveDoubts() {
	for {
		select {
		case <-g.doubted.changed:
		case <-g.life.stopping:
			if len(g.doubted.changed) == 0 {
				return
			}
			continue
		}
		if err := g.dir.WriteIDs(nodedir.DoubtedLogs, g.doubted.list()); err != nil {
			g.config.Logger.Warn("cannot record the logs that may be from another metadata history", "error", err)
		}
	}
}
