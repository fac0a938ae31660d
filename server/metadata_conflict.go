package server

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"ringlog/internal/cluster/metadiff"
	"ringlog/meta"
	"ringlog/raftctl"
)

const (
	// conflictName is the file in which a node describes its MetadataConflict for the commands that resolve it.
	conflictName = "metadata.conflict"
	// consentPrefix and a MetadataConflict.State name the empty file that permits a node to discard that state.
	consentPrefix = "metadata.discard-"
)

// ErrNoConflict is returned for a node that has not found metadata changes that its quorum lacks.
var ErrNoConflict = errors.New("server: the node has no metadata conflict")

// MetadataDifference is an item on which a node and its quorum disagree.
type MetadataDifference = metadiff.Difference

// MetadataConflict describes a node that has metadata changes which its quorum lacks.
type MetadataConflict struct {
	NodeID int32 `json:"node_id"`
	// State identifies the node's metadata.
	State string `json:"state"`
	// QuorumChanged says that the quorum may also have changes that the node lacks.
	QuorumChanged bool                 `json:"quorum_changed"`
	Differences   []MetadataDifference `json:"differences"`
	// Discarded says that the operator has given up the node's side.
	Discarded bool `json:"discarded"`
}

// findConflict returns the node's metadata and what it would lose by taking the quorum's, or no conflict. forked is raft's
// evidence that the node is not merely behind, which is all there is without revisions.
func findConflict(nodeID int32, stored *raftctl.Survivor, quorum *meta.Image, forked bool) (*meta.Image, *MetadataConflict) {
	own, c := stored.Committed, &MetadataConflict{NodeID: nodeID, QuorumChanged: true}
	if own.HasRevisions() {
		forked, c.QuorumChanged = quorum.LacksChangesOf(own), own.LacksChangesOf(quorum) || !quorum.HasRevisions()
		c.State = fmt.Sprintf("%d-%016x", own.Revision().Number, own.Revision().Sum)
	} else { // the stored commit index may then lag behind acknowledged changes
		forked = forked || quorum.LacksChangesOf(own)
		own, c.State = stored.Image, fmt.Sprintf("%d-%d", stored.LastTerm, stored.Image.Index)
	}
	if !forked {
		return own, nil
	}
	if c.Differences = metadiff.Compare(own, quorum); len(c.Differences) == 0 {
		return own, nil
	}
	return own, c
}

func (c *MetadataConflict) write(dir string) error {
	text, err := json.Marshal(c)
	if err != nil {
		return err
	}
	return replaceFile(dir, conflictName, string(text))
}

func (c *MetadataConflict) consentPath(dir string) string {
	return filepath.Join(dir, consentPrefix+filepath.Base(c.State))
}

func (c *MetadataConflict) hasConsent(dir string) bool {
	_, err := os.Stat(c.consentPath(dir))
	return err == nil
}

// ReadMetadataConflict returns what the running or stopped node in dir found when it last reached its quorum.
func ReadMetadataConflict(dir string) (c MetadataConflict, err error) {
	if dir, err = metadataDirOf(dir); err != nil {
		return c, err
	}
	text, err := os.ReadFile(filepath.Join(dir, conflictName))
	if errors.Is(err, fs.ErrNotExist) {
		return c, fmt.Errorf("%w: %s has no %s", ErrNoConflict, dir, conflictName)
	}
	if err == nil {
		err = json.Unmarshal(text, &c)
	}
	if err != nil {
		return c, fmt.Errorf("server: reading %s: %w", conflictName, err)
	}
	c.Discarded = c.hasConsent(dir)
	return c, nil
}

// Discard permits the running or stopped node in dir to replace its metadata by the quorum's. The permission applies
// only while its metadata is the one that c describes.
func (c *MetadataConflict) Discard(dir string) error {
	dir, err := metadataDirOf(dir)
	if err != nil {
		return err
	}
	if err := writeFile(c.consentPath(dir), ""); err != nil {
		return fmt.Errorf("server: %w", err)
	}
	c.Discarded = true
	return syncDirectory(dir)
}

// clearRejoin removes the mark of MarkForRejoin, and any conflict with its consent.
func clearRejoin(dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("server: %w", err)
	}
	for _, entry := range entries {
		if name := entry.Name(); name == rejoinName || name == conflictName || strings.HasPrefix(name, consentPrefix) {
			if err := errors.Join(os.Remove(filepath.Join(dir, name)), syncDirectory(dir)); err != nil {
				return fmt.Errorf("server: %w", err)
			}
		}
	}
	return nil
}
