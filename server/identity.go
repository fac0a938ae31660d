package server

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"ringlog/internal/base/datadir"
	"ringlog/meta"
	"ringlog/server/internal/nodedir"
)

const (
	propertiesVersion = int(meta.LevelMax)
	mountedFilesKey   = "mounted.files"
)

// Errors of data directories.
var (
	// ErrLocked is returned by Start when another process uses the directory.
	ErrLocked = errors.New("server: the data directory is in use")
	// ErrWrongNode is returned by Start when the directory belongs to a broker with another node.id.
	ErrWrongNode = errors.New("server: the data directory belongs to another broker")
	// errNotOurs is returned by Start when the directory holds data and does
	// not say whose.
	errNotOurs = errors.New("server: the data directory holds data without " + nodedir.Properties)
	// errBadProperties is returned by Start when ringlog.properties cannot be read.
	errBadProperties = errors.New("server: " + nodedir.Properties + " is damaged")
)

// identity is what ringlog.properties says: whose data the directory holds.
//
//	format.version=1
//	cluster.id=tTqpWdEeSP6Ylrk6T1tF7w
//	node.id=1
//	directory.id=00112233445566778899aabbccddeeff
//	state=formatted
//
// A new directory is formatted in three durable steps: the properties with
// state=formatting, the metadata log, the properties with state=formatted. Only
// in the first state may a metadata log be missing; afterwards that is a loss, which must
// not pass for a new cluster.
type identity struct {
	clusterID   string
	nodeID      int32
	directoryID [16]byte // drawn once: another one under the same node.id is a broker that lost its disk
	formatted   bool
	level       meta.FeatureLevel // stored as format.version; 0 for version 1
	// readsEnvironment is the optional key environment=true: see Config.variableUse.
	readsEnvironment bool
	// readsMountedFiles is the optional key mountedFilesKey: see Config.predatesMountedFiles.
	readsMountedFiles bool
	// replacement is the optional random id of a directory that replaces a lost one.
	replacement string
	// resetFrom is the level that the directory had before ResetMetadata, until it is formatted again, and otherwise 0.
	resetFrom meta.FeatureLevel
	// move is the optional last move of the metadata to another directory.
	move moveID
	// disks are the disk.N lines of a node that has more than this directory: see diskRecords.
	disks string
}

// openIdentity reads whose data dir holds, or makes a new cluster of an empty one.
// REQUIRES: the directory's lock is held.
func openIdentity(dir string, nodeID int32, random io.Reader) (identity, error) {
	id, err := readOwnIdentity(dir, nodeID)
	if errors.Is(err, errNoIdentity) {
		return formatIdentity(dir, nodeID, random)
	}
	return id, err
}

var errNoIdentity = errors.New("server: there is no " + nodedir.Properties)

// readOwnIdentity fails unless dir holds the data of this node.
func readOwnIdentity(dir string, nodeID int32) (identity, error) {
	path := filepath.Join(dir, nodedir.Properties)
	text, err := nodedir.ReadSmall(path)
	if errors.Is(err, os.ErrNotExist) {
		return identity{}, errNoIdentity
	}
	if err != nil {
		return identity{}, fmt.Errorf("server: %w", err)
	}
	id, err := parseIdentity(text)
	if err != nil {
		return identity{}, fmt.Errorf("%s: %w", path, err)
	}
	if id.nodeID != nodeID {
		return identity{}, fmt.Errorf("%w: %s says node.id=%d, this broker has node.id=%d; start it with the former, or give it a directory of its own", ErrWrongNode, path, id.nodeID, nodeID)
	}
	if err := id.checkNotMoved(dir); err != nil {
		return identity{}, fmt.Errorf("server: %w", err)
	}
	return id, nil
}

// formatIdentity starts a new cluster in a directory that must hold nothing else.
func formatIdentity(dir string, nodeID int32, random io.Reader) (identity, error) {
	entries, err := datadir.Read(dir)
	if err != nil {
		return identity{}, fmt.Errorf("server: %w", err)
	}
	for _, entry := range entries {
		if name := entry.Name(); nodedir.IsData(name) {
			return identity{}, fmt.Errorf("%w: %s has %s; if the file was lost, put it back, else choose an empty directory", errNotOurs, dir, name)
		}
	}
	id := identity{readsEnvironment: true, nodeID: nodeID}
	if id.clusterID, err = meta.DrawClusterID(random); err != nil {
		return identity{}, fmt.Errorf("server: %w", err)
	}
	if _, err := io.ReadFull(random, id.directoryID[:]); err != nil {
		return identity{}, fmt.Errorf("server: generating a directory id: %w", err)
	}
	return id, id.write(dir)
}

// finish records that the metadata log is there.
func (id *identity) finish(dir string) error {
	if id.formatted {
		return nil
	}
	id.formatted, id.resetFrom = true, 0
	return id.write(dir)
}

// write replaces the properties, durably.
func (id identity) write(dir string) error {
	return nodedir.ReplaceFile(dir, nodedir.Properties, id.text())
}

func (id identity) text() string {
	state := "formatting"
	if id.formatted {
		state = "formatted"
	}
	if id.readsEnvironment {
		state += "\nenvironment=true"
	}
	if id.readsMountedFiles {
		state += "\n" + mountedFilesKey + "=true"
	}
	if id.resetFrom != 0 {
		state += fmt.Sprintf("\nreset=%d", id.resetFrom)
	}
	if id.replacement != "" {
		state += "\nreplacement=" + id.replacement
	}
	return fmt.Sprintf("# Whose data this directory holds. Written by the broker; do not edit.\nformat.version=%d\ncluster.id=%s\nnode.id=%d\ndirectory.id=%s\nstate=%s\n",
		max(id.level, meta.LevelInitial), id.clusterID, id.nodeID, hex.EncodeToString(id.directoryID[:]), state) + id.move.line() + id.disks
}

// parseProperties reads name=value lines.
func parseProperties(text string) (map[string]string, error) {
	values := make(map[string]string)
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		name, value, found := strings.Cut(line, "=")
		if !found {
			return nil, fmt.Errorf("invalid property %.40q", line)
		}
		values[name] = value
	}
	return values, nil
}

func parseIdentity(text string) (identity, error) {
	values, err := parseProperties(text)
	if err != nil {
		return identity{}, fmt.Errorf("%w: %w", errBadProperties, err)
	}
	version, err := strconv.Atoi(values["format.version"])
	switch {
	case err != nil || version < 1:
		return identity{}, fmt.Errorf("%w: format.version is %q", errBadProperties, values["format.version"])
	case version > propertiesVersion:
		return identity{}, fmt.Errorf("%w: the directory has format %d, this version reads up to %d; upgrade this broker, or give it a data directory of its own version", meta.ErrNewerFormat, version, propertiesVersion)
	}
	id := identity{clusterID: values["cluster.id"], formatted: values["state"] == "formatted", readsEnvironment: values["environment"] == "true"}
	id.readsMountedFiles = values[mountedFilesKey] == "true"
	if id.replacement = values["replacement"]; version > 1 {
		id.level = meta.FeatureLevel(version)
	}
	node, err := strconv.ParseInt(values["node.id"], 10, 32)
	if err != nil || node < 0 {
		return identity{}, fmt.Errorf("%w: node.id is %q", errBadProperties, values["node.id"])
	}
	id.nodeID = int32(node)
	directory, err := hex.DecodeString(values["directory.id"])
	if err != nil || len(directory) != len(id.directoryID) {
		return identity{}, fmt.Errorf("%w: directory.id is %q", errBadProperties, values["directory.id"])
	}
	copy(id.directoryID[:], directory)
	if id.clusterID == "" {
		return identity{}, fmt.Errorf("%w: cluster.id is missing", errBadProperties)
	}
	if !id.formatted && values["state"] != "formatting" {
		return identity{}, fmt.Errorf("%w: state is %q", errBadProperties, values["state"])
	}
	if text, reset := values["reset"]; reset {
		level, err := strconv.Atoi(text)
		if err != nil || level < 1 || level > propertiesVersion {
			return identity{}, fmt.Errorf("%w: reset is %q", errBadProperties, text)
		}
		id.resetFrom = meta.FeatureLevel(level)
	}
	if id.move, err = parseMoveID(values); err != nil {
		return identity{}, fmt.Errorf("%w: %w", errBadProperties, err)
	}
	records, err := parseDiskRecords(values)
	if err != nil {
		return identity{}, fmt.Errorf("%w: %w", errBadProperties, err)
	}
	id.disks = formatDiskRecords(records)
	return id, nil
}

// randomness is where identities are drawn from.
var randomness io.Reader = rand.Reader
