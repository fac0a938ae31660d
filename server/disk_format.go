package server

import (
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"ringlog/engine"
	"ringlog/meta"
	"ringlog/server/internal/nodedir"
)

// The files of a node with several directories. See docs/internals/format/disks.md.
const (
	labelVersion = 2 // 1 until the metadata has moved
)

// diskLabel is what ringlog.disk says: which disk of which node a directory is.
type diskLabel struct {
	id    engine.DiskID
	owner [16]byte // the directory.id in the node's ringlog.properties
	// run is compared with that of the diskRecord. See disk_runs.go.
	run uint64
	// replacement is that of the identity that wrote the label.
	replacement string
	// move is the last move of the metadata that the disk has seen.
	move moveID
	// variables is the node's use of the environment, for the replacement of its metadata directory.
	variables variableUse

	// For messages and tools.
	clusterID   string
	nodeID      int32
	metadataDir string
}

func (l diskLabel) text() string {
	version := 1
	if l.move.count > 0 { // older releases would take a restored copy for the metadata
		version = labelVersion
	}
	text := fmt.Sprintf("# Which disk this directory is. Written by the broker; do not edit.\n"+
		"format.version=%d\ncluster.id=%s\nnode.id=%d\ndirectory.id=%x\ndisk.id=%s\nrun=%d\nmetadata.dir=%q\n",
		version, l.clusterID, l.nodeID, l.owner, l.id, l.run, l.metadataDir)
	if l.replacement != "" {
		text += "replacement=" + l.replacement + "\n"
	}
	return text + l.variables.line() + l.move.line()
}

func parseLabel(text string) (l diskLabel, err error) {
	values, err := parseProperties(text)
	if version, _ := strconv.Atoi(values["format.version"]); version > labelVersion {
		return l, fmt.Errorf("%w: %s has format %d, this version reads up to %d", meta.ErrNewerFormat, nodedir.Label, version, labelVersion)
	} else if version < 1 {
		err = errors.Join(err, errors.New("no format.version"))
	}
	node, nodeErr := strconv.ParseInt(values["node.id"], 10, 32)
	run, runErr := strconv.ParseUint(values["run"], 10, 64)
	dir, dirErr := strconv.Unquote(values["metadata.dir"])
	move, moveErr := parseMoveID(values)
	l = diskLabel{move: move, run: run, clusterID: values["cluster.id"], nodeID: int32(node), metadataDir: dir, replacement: values["replacement"],
		variables: parseVariableUse(values)}
	if errors.Join(err, nodeErr, runErr, dirErr, moveErr) != nil || !parseID(l.id[:], values["disk.id"]) || !parseID(l.owner[:], values["directory.id"]) {
		return diskLabel{}, fmt.Errorf("%s is damaged", nodedir.Label)
	}
	return l, nil
}

func parseID(id []byte, text string) bool {
	parsed, err := hex.DecodeString(text)
	copy(id, parsed)
	return err == nil && len(parsed) == len(id)
}

// diskRecord is one disk.N line of ringlog.properties: a disk that the node has, and where it was last.
type diskRecord struct {
	id   engine.DiskID
	run  uint64
	path string
	seen int64 // the modification time of its last label in Unix nanoseconds, or 0
}

func formatDiskRecords(records []diskRecord) string {
	var text strings.Builder
	for i, r := range records {
		fmt.Fprintf(&text, "disk.%d=%s %d %q", i+1, r.id, r.run, r.path)
		if r.seen != 0 {
			fmt.Fprintf(&text, " %d", r.seen)
		}
		text.WriteByte('\n')
	}
	return text.String()
}

func parseDiskRecords(values map[string]string) (records []diskRecord, err error) {
	for name := range values {
		if strings.HasPrefix(name, "disk.") {
			records = append(records, diskRecord{})
		}
	}
	for i := range records {
		r, name, id := &records[i], fmt.Sprint("disk.", i+1), ""
		if _, err := fmt.Sscanf(values[name]+" 0", "%s %d %q %d", &id, &r.run, &r.path, &r.seen); err != nil || !parseID(r.id[:], id) {
			return nil, fmt.Errorf("%s is %.80q", name, values[name])
		}
	}
	return records, nil
}

// diskRecords returns the node's disks. A node that has recorded none has its metadata directory as the only one.
func (id identity) diskRecords(metadataDir string) []diskRecord {
	if id.disks == "" && id.formatted {
		return []diskRecord{{id: id.directoryID, path: absolute(metadataDir)}}
	}
	values, _ := parseProperties(id.disks) // parseIdentity has checked them
	records, _ := parseDiskRecords(values)
	return records
}
