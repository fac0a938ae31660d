package server

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"ringlog/meta"
)

// doubtedName is the file with the ids of the logs that may be from another history than the quorum's, and have not
// matched a leader's since. The metadata that shows this is replaced before they are compared.
const doubtedName = "doubted-logs"

// doubtedLogs is what doubtedName should contain while the broker runs.
type doubtedLogs struct {
	mu      sync.Mutex
	logs    map[meta.LogID]bool
	changed chan struct{} // capacity 1
}

// readIDs reads a file with one id per line, which may be absent.
func readIDs(dir, name string) (map[meta.LogID]bool, error) {
	text, err := os.ReadFile(filepath.Join(dir, name))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("server: %w", err)
	}
	logs := map[meta.LogID]bool{}
	for id := range strings.FieldsSeq(string(text)) {
		logs[parseLogID(id)] = true
	}
	return logs, nil
}

func writeIDs(dir, name string, logs []meta.LogID) error {
	var lines strings.Builder
	for _, id := range logs {
		if id != (meta.LogID{}) {
			lines.WriteString(id.String() + "\n")
		}
	}
	if lines.Len() == 0 {
		return removeDurably(dir, name)
	}
	return replaceFile(dir, name, lines.String())
}

func addIDs(dir, name string, more []meta.LogID) error {
	ids, err := readIDs(dir, name)
	if err != nil {
		return err
	}
	for _, id := range more {
		ids[id] = true
	}
	return writeIDs(dir, name, slices.Collect(maps.Keys(ids)))
}

// doubtStoredLogs adds the logs that metadata of another history places on this node. It precedes its replacement.
func (s *Server) doubtStoredLogs(stored *meta.Image) error {
	var logs []meta.LogID
	for _, p := range stored.Partitions() {
		if log, hosted := p.Log(s.config.nodeID); hosted {
			logs = append(logs, log.ID, log.Previous)
		}
	}
	return addIDs(s.config.DataDir, doubtedName, logs)
}

// loadDoubts runs when the metadata is current. It forgets the logs that are never compared.
func (s *Server) loadDoubts(context.Context) (err error) {
	d := &s.doubted
	if s.cluster == nil {
		return nil
	}
	if d.logs, err = readIDs(s.config.DataDir, doubtedName); err != nil {
		return err
	}
	if d.changed = make(chan struct{}, 1); len(d.logs) > 0 {
		listed := s.controller.Image().ListedLogs()
		maps.DeleteFunc(d.logs, func(id meta.LogID, _ bool) bool { return !listed[id] && s.retiredLogs[id] == nil })
		d.changed <- struct{}{}
	}
	s.background.Go(s.saveDoubts)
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
func (s *Server) saveDoubts() {
	for {
		select {
		case <-s.doubted.changed:
		case <-s.stopping:
			if len(s.doubted.changed) == 0 {
				return
			}
			continue
		}
		if err := s.writeMetadataFile(func(dir string) error { return writeIDs(dir, doubtedName, s.doubted.list()) }); err != nil {
			s.config.Logger.Warn("cannot record the logs that may be from another metadata history", "error", err)
		}
	}
}
