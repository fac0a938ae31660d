package server

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"ringlog/cluster/metadiff"
	"ringlog/meta"
	"ringlog/raftctl"
	"ringlog/server/internal/nodedir"
)

const (
	// conflictVersion is the format of nodedir.Conflict, nodedir.Replaced and nodedir.Reports.
	conflictVersion = 1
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
	// Copies is set if the node could not tell which side was newer, and has rejoined. It names the files in its directory
	// that have its former metadata. Minor says that status only warns of that.
	Copies []string `json:"copies,omitempty"`
	Minor  bool     `json:"minor,omitempty"`
}

// stateOf returns MetadataConflict.State.
func stateOf(image *meta.Image) string {
	sum := sha256.Sum256(meta.AppendImage(nil, image))
	return fmt.Sprintf("%d-%x", image.Index, sum[:8])
}

// findConflict returns what a node would lose by taking the quorum's metadata, or nil. forked is raft's evidence that the
// node is not merely behind.
func findConflict(nodeID int32, stored *raftctl.Survivor, quorum *meta.Image, forked bool) *MetadataConflict {
	own, recovered := stored.Image, quorum.Generation() != stored.Image.Generation()
	// An intact quorum drops only entries that were never committed. Any other may have acknowledged them to a client.
	acknowledged := stored.Committed
	if forked || recovered || quorum.LacksChangesOf(acknowledged) {
		acknowledged = own
	}
	differences := metadiff.Compare(own, quorum)
	var lost bool
	switch {
	case quorum.HasChangesOf(acknowledged):
	case quorum.LacksChangesOf(acknowledged), forked && !recovered && !own.HasRevisions():
		lost = len(differences) > 0
	case recovered || acknowledged.HasRevisions(): // it is unknown which side is newer
		lost = slices.ContainsFunc(differences, MetadataDifference.MayBeLoss)
	}
	if !lost {
		return nil
	}
	return &MetadataConflict{NodeID: nodeID, State: stateOf(own), QuorumChanged: !own.HasChangesOf(quorum), Differences: differences}
}

// standingConflict returns the conflict that an earlier run recorded for the same metadata, or nil. Raft may have no
// evidence of it any more.
func standingConflict(dir string, stored *meta.Image) *MetadataConflict {
	c, err := readConflict(dir, nodedir.Conflict)
	if err != nil || stored == nil || c.State != stateOf(stored) {
		return nil
	}
	return &c
}

func (c *MetadataConflict) write(dir string) error {
	name := nodedir.Conflict
	if len(c.Copies) > 0 {
		name = nodedir.Replaced
	}
	text, err := json.Marshal(storedConflict{conflictVersion, c})
	if err != nil {
		return err
	}
	return nodedir.ReplaceFile(dir, name, string(text))
}

type storedConflict struct {
	Version int `json:"version"`
	*MetadataConflict
}

// checkConflictVersion reads only the version, because a newer file may have fields of other types.
func checkConflictVersion(text []byte) error {
	var file struct{ Version int }
	if err := json.Unmarshal(text, &file); err != nil {
		return err
	}
	if file.Version > conflictVersion {
		return fmt.Errorf("%w: the file has version %d, this release reads up to %d", meta.ErrNewerFormat, file.Version, conflictVersion)
	}
	if file.Version < 1 {
		return errors.New("the file has no version")
	}
	return nil
}

func (c *MetadataConflict) consentPath(dir string) string {
	return filepath.Join(dir, nodedir.ConsentPrefix+filepath.Base(c.State))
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
	if c, err = readConflict(dir, nodedir.Conflict); errors.Is(err, ErrNoConflict) {
		if c, other := readConflict(dir, nodedir.Replaced); !errors.Is(other, ErrNoConflict) {
			return c, other
		}
	}
	return c, err
}

func readConflict(dir, name string) (c MetadataConflict, err error) {
	text, err := os.ReadFile(filepath.Join(dir, name))
	if errors.Is(err, fs.ErrNotExist) {
		return c, fmt.Errorf("%w: %s has no %s", ErrNoConflict, dir, name)
	}
	if err == nil {
		err = cmp.Or(checkConflictVersion(text), json.Unmarshal(text, &c))
	}
	if err != nil {
		return c, fmt.Errorf("server: reading %s: %w", name, err)
	}
	c.Discarded = c.hasConsent(dir)
	return c, nil
}

// Discard permits the running or stopped node in dir to replace its metadata by the quorum's. The permission applies
// only while its metadata is the one that c describes. For a node that has rejoined, it ends the report.
func (c *MetadataConflict) Discard(dir string) error {
	dir, err := metadataDirOf(dir)
	if err != nil {
		return err
	}
	if len(c.Copies) > 0 {
		if now, err := readConflict(dir, nodedir.Replaced); err == nil && now.State != c.State {
			return errors.New("server: the node's metadata was replaced again; list the differences once more")
		}
		c.Discarded = true
		return nodedir.Remove(dir, nodedir.Replaced)
	}
	if err := nodedir.WriteFile(c.consentPath(dir), ""); err != nil {
		return fmt.Errorf("server: %w", err)
	}
	c.Discarded = true
	return nodedir.Sync(dir)
}

// clearRejoin removes the mark of markForRejoin, and any conflict with its consent.
func clearRejoin(dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("server: %w", err)
	}
	for _, entry := range entries {
		if name := entry.Name(); name == nodedir.Rejoin || name == nodedir.Conflict || strings.HasPrefix(name, nodedir.ConsentPrefix) {
			if err := nodedir.Remove(dir, name); err != nil {
				return err
			}
		}
	}
	return nil
}
