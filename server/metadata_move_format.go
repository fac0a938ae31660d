package server

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strconv"

	"ringlog/meta"
	"ringlog/server/internal/nodedir"
)

// The files of a move of the metadata to another directory. See docs/internals/format/disks.md.
const (
	movedVersion = 1
	moveProperty = "metadata.move"
)

// moveID names the last move of a node's metadata. It is zero if there was none.
type moveID struct {
	count uint64
	// nonce tells apart the attempts, and the moves of a node that was restored.
	nonce uint64
}

// contradicts reports whether a disk whose label has m was used with other metadata than that of the move own. A disk that
// has only missed a move is not ahead of its record.
func (m moveID) contradicts(own moveID, ahead bool) bool {
	return m != own && (ahead || m.count >= own.count)
}

// line is empty for the zero value.
func (m moveID) line() string {
	if m.count == 0 {
		return ""
	}
	return fmt.Sprintf("%s=%d-%016x\n", moveProperty, m.count, m.nonce)
}

func parseMoveID(values map[string]string) (m moveID, err error) {
	text, found := values[moveProperty]
	if !found {
		return m, nil
	}
	if _, err := fmt.Sscanf(text, "%d-%x", &m.count, &m.nonce); err != nil || m.count == 0 {
		return moveID{}, fmt.Errorf("%s is %.40q", moveProperty, text)
	}
	return m, nil
}

// moveRecord describes one move.
type moveRecord struct {
	owner    [16]byte // the node's directory.id
	move     moveID
	from, to string
}

func (r moveRecord) text() string {
	return fmt.Sprintf("# The node's metadata has moved. Written by the broker; do not edit.\nformat.version=%d\ndirectory.id=%x\n%sfrom=%q\nto=%q\n",
		movedVersion, r.owner, r.move.line(), r.from, r.to)
}

// readMoveRecord returns nil if dir has none.
func readMoveRecord(dir string) (*moveRecord, error) {
	path := filepath.Join(dir, nodedir.Moved)
	text, err := nodedir.ReadSmall(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	values, err := parseProperties(text)
	version, versionErr := strconv.Atoi(values["format.version"])
	if version > movedVersion {
		return nil, fmt.Errorf("%w: %s has format %d, this version reads up to %d", meta.ErrNewerFormat, path, version, movedVersion)
	}
	var r moveRecord
	var moveErr, fromErr, toErr error
	r.move, moveErr = parseMoveID(values)
	r.from, fromErr = strconv.Unquote(values["from"])
	r.to, toErr = strconv.Unquote(values["to"])
	if errors.Join(err, versionErr, moveErr, fromErr, toErr) != nil || r.move.count == 0 || !parseID(r.owner[:], values["directory.id"]) {
		return nil, fmt.Errorf("%s is damaged", path)
	}
	return &r, nil
}

// checkNotMoved fails if the identity in dir is from before a move that was committed there.
func (id identity) checkNotMoved(dir string) error {
	r, err := readMoveRecord(dir)
	if r != nil && r.owner == id.directoryID && r.move.count > id.move.count {
		return errOutdatedMetadata(dir, r.to)
	}
	return err
}

func errOutdatedMetadata(dir, movedTo string) error {
	return fmt.Errorf("the metadata in %s is outdated: it has moved to %s", dir, movedTo)
}
