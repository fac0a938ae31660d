package server

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"ringlog/engine"
	"ringlog/meta"
	"ringlog/raftctl"
)

// findRetiredLogs looks for the former replicas of a directory that has rejoined after it was replaced or
// decommissioned. It runs when the metadata is current and no log is open. The metadata that the rejoin has kept
// identifies them; without it they stay unlisted.
func (g *metadataGuard) findRetiredLogs(onDisks []engine.LogID) error {
	current := g.controller.Image()
	listed := current.ListedLogs()
	if g.cluster == nil || !slices.ContainsFunc(onDisks, func(id engine.LogID) bool { return !listed[meta.LogID(id)] }) {
		return nil
	}
	files, err := os.ReadDir(g.config.DataDir)
	if err != nil {
		return fmt.Errorf("server: %w", err)
	}
	var earlier []*meta.Image
	for _, file := range files {
		if path := filepath.Join(g.config.DataDir, file.Name()); strings.HasPrefix(path, raftctl.DiscardedPath(g.config.DataDir)) {
			if kept, err := raftctl.Inspect(path); err == nil {
				earlier = append(earlier, kept.Image)
			}
		}
	}
	g.found.retiredLogs = retiredLogs(g.config.nodeID, earlier, current)
	return nil
}

// retiredLogs returns a tombstone for each log that a retired incarnation of the node had. It leaves out the logs that
// have been part of another history than current, because equal leader epochs then do not mean equal records.
func retiredLogs(node int32, earlier []*meta.Image, current *meta.Image) map[meta.LogID]*meta.Tombstone {
	logs, foreign := map[meta.LogID]*meta.Tombstone{}, []meta.LogID{{}}
	for _, image := range earlier {
		self, _ := image.Member(node)
		ancestor := current.HasChangesOf(image) && !current.LacksRegistrationsOf(image)
		for topic, p := range image.Partitions() {
			switch log, hosted := p.Log(node); {
			case !hosted:
			case !ancestor:
				foreign = append(foreign, log.ID, log.Previous)
			case current.Retired(node, self.Incarnation):
				for _, id := range []meta.LogID{log.ID, log.Previous} {
					t := &meta.Tombstone{LogID: id, Label: fmt.Sprintf("%s-%d", topic.Name, p.ID), Brokers: []int32{node}}
					t.Origin, _ = image.OriginOf(t)
					if t.Origin.Since == 0 { // the log's disk may be newer than this metadata, and from another history
						t.Origin.Since = p.LeaderEpoch + 1
					}
					t.Origin.Standing, logs[id] = meta.StandingDisputed, t // nothing shows that its extra records were uncommitted
				}
			}
		}
	}
	for _, id := range foreign {
		delete(logs, id)
	}
	return logs
}
