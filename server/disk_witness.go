package server

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"ringlog/engine"
	"ringlog/meta"
	"ringlog/server/internal/nodedir"
)

// A directory that was restored has lost its own record of later moves, so another party must vouch for it: the offline
// disks themselves, the file system (see disk_medium.go), or the metadata quorum. Another online directory cannot: it may have been restored too.

// witnessTimeout bounds the wait for the quorum to record a move.
const witnessTimeout = 10 * time.Second

// witnessLine says that a ringlog.locations has every move that the quorum has recorded up to index.
func witnessLine(index uint64) string {
	if index == 0 {
		return ""
	}
	return fmt.Sprintf("\nwitnessed %d", index)
}

// witnessedIndex returns the highest index of any witnessLine in text, or 0.
func witnessedIndex(text string) (highest uint64) {
	for line := range strings.Lines(text) {
		var index uint64
		if _, err := fmt.Sscanf(line, "witnessed %d", &index); err == nil {
			highest = max(highest, index)
		}
	}
	return highest
}

// witnessMove has the quorum record a move, and returns the index of that. It is 0 if no quorum records moves.
func (set *diskSet) witnessMove() (uint64, error) {
	if !set.quorum.Image().Clustered() {
		return 0, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), witnessTimeout)
	defer cancel()
	result, err := set.quorum.Propose(ctx, meta.WitnessDiskMove{Broker: set.config.nodeID})
	if err != nil {
		return 0, fmt.Errorf("server: recording the move in the metadata: %w", err)
	}
	return result.(meta.Applied).Index, nil
}

// hasOtherVoter reports whether the metadata outlives a restore of this node's disks.
func (set *diskSet) hasOtherVoter(image *meta.Image) bool {
	return slices.ContainsFunc(image.Members(), func(m meta.Member) bool { return m.Voter && m.ID != set.config.nodeID })
}

// mayHaveMissedMoves reports whether the recorded locations may be older than a move to a disk that is missing.
// unread counts the offline disks whose own locations are not among them. The target of a move always records it.
func (set *diskSet) mayHaveMissedMoves(image *meta.Image, witnessed uint64, unread int) bool {
	last := image.LastDiskMove(set.config.nodeID)
	switch {
	case witnessed < last:
		return true
	case last > 0 && set.hasOtherVoter(image):
		return false
	}
	return unread > 0 && !readMedium(set.config.DataDir).original
}

func unverifiedLine(id engine.DiskID) string { return fmt.Sprintf("\nunverified %x", id[:]) }

// unverifiedDisks returns the disks that were added while the node lacked a move that the quorum has recorded. A restore to
// before a disk was added erases its record, so its empty mount point looks like a new disk. stored has the ringlog.locations
// of dirs, missed says that they lack a move, and added that this startup is the first to find such a disk.
func unverifiedDisks(disks []plannedDisk, dirs, stored []string, missed bool) (unverified []plannedDisk, added bool) {
	for _, d := range disks {
		at := slices.Index(dirs, d.path)
		if at < 0 || d.metadata {
			continue
		}
		isNew := missed && stored[at] == ""
		if isNew || slices.ContainsFunc(stored, func(text string) bool { return strings.Contains(text, unverifiedLine(d.id)) }) {
			unverified, added = append(unverified, d), added || isNew
		}
	}
	return unverified, added
}

// offlineLocations returns the ringlog.locations of the offline disks that can still be read, such as one that is read-only.
func (set *diskSet) offlineLocations() (texts []string) {
	for i, status := range set.engine.Disks() {
		if status.Err == nil {
			continue
		}
		d := set.disks[i]
		text, err := within(time.Second, func() ([]byte, error) {
			if p, err := probeDirectory(d.path); err != nil || p.label == nil || p.label.id != d.id {
				return nil, os.ErrNotExist
			}
			return os.ReadFile(filepath.Join(d.path, nodedir.Locations))
		})
		if err == nil {
			texts = append(texts, string(text))
		}
	}
	return texts
}
