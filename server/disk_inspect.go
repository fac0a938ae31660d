package server

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"ringlog/engine"
	"ringlog/engine/segment"
	"ringlog/meta"
)

// InspectLayout finds the directories of a node for an offline tool. dataDir is any one of them, or a list as in
// data-dir. A copy never leads to the directories of its original. The errors are those of ReadLayout and Config.Layout.
func InspectLayout(dataDir string) (Layout, error) {
	var c Config
	if c.setDataDir(dataDir) == nil && len(c.LogDirs) > 1 {
		layout, err := c.Layout()
		if layout.MoveUnfinished {
			return Layout{}, fmt.Errorf("server: the metadata is being moved from %s to %s; start the node to finish that", layout.MetadataDir, layout.MetadataMove)
		}
		layout.keepLeftOutDisks()
		layout.Disks = slices.DeleteFunc(layout.Disks, func(d Disk) bool { return d.New })
		return layout, err
	}
	layout, err := ReadLayout(dataDir)
	if err != nil {
		return Layout{}, err
	}
	given := func(path string) bool { return realPath(path) == realPath(dataDir) }
	if !given(layout.MetadataDir) && !slices.ContainsFunc(layout.Disks, func(d Disk) bool { return given(d.Path) }) {
		return Layout{}, fmt.Errorf("%w: %s is a copied or moved disk; list all directories of the node, separated by commas", fs.ErrNotExist, dataDir)
	}
	if len(layout.Disks) == 1 && given(layout.Disks[0].Path) && given(layout.MetadataDir) {
		return layout, nil
	}
	var paths []string
	for _, d := range layout.Disks {
		paths = append(paths, d.Path)
	}
	id, err := readIdentity(layout.MetadataDir)
	if err != nil {
		return Layout{}, err
	}
	records := id.diskRecords(layout.MetadataDir)
	found := Layout{MetadataDir: layout.MetadataDir}
	for i, p := range probeAll(paths) {
		d := layout.Disks[i]
		switch {
		case d.Err != nil && wasReplaced(records, d.ID),
			d.Err != nil && slices.ContainsFunc(records, func(r diskRecord) bool { return r.id == d.ID && p.replaces(r) }):
			found.GivenUp = append(found.GivenUp, d)
			continue
		case d.Err == nil && p.label != nil && p.real != realPath(layout.MetadataDir) && realPath(p.label.metadataDir) != realPath(layout.MetadataDir):
			d.Err = fmt.Errorf("it belongs to the metadata in %s; for a copied or moved node, list all its directories, separated by commas", p.label.metadataDir)
		}
		found.Disks = append(found.Disks, d)
	}
	return found, nil
}

// wasReplaced reports whether a startup has already given up a disk for another at its path. Its record then follows
// that of the replacement until a startup reaches the quorum; see recordDisks. Until then the replacement has no
// logs, unlike a disk that was mounted at the wrong path.
func wasReplaced(records []diskRecord, id engine.DiskID) bool {
	at := slices.IndexFunc(records, func(r diskRecord) bool { return r.id == id })
	if at < 0 {
		return false
	}
	p := probeAll([]string{records[at].path})[0]
	return !p.logs && slices.ContainsFunc(records[:at], func(r diskRecord) bool { return r.path == records[at].path })
}

var errLeftOut = errors.New("it is not in the list of directories: list it, or an empty directory in its place")

// keepLeftOutDisks turns the disks that startup would give up into offline ones, unless each has a marked replacement.
// A list on a command line is easily incomplete.
func (l *Layout) keepLeftOutDisks() {
	var records []diskRecord
	if id, err := readIdentity(l.MetadataDir); err == nil {
		records = id.diskRecords(l.MetadataDir)
	}
	leftOut := slices.DeleteFunc(slices.Clone(l.GivenUp), func(d Disk) bool { return wasReplaced(records, d.ID) })
	var added []string
	for _, d := range l.Disks {
		if d.New {
			added = append(added, d.Path)
		}
	}
	if marked := slices.DeleteFunc(probeAll(added), func(p probe) bool { return !p.replace }); len(marked) >= len(leftOut) {
		return
	}
	for _, d := range leftOut {
		d.Err = errLeftOut
		l.Disks = append(l.Disks, d)
	}
	l.GivenUp = slices.DeleteFunc(l.GivenUp, func(d Disk) bool { return slices.Contains(leftOut, d) })
}

// metadataDirOf returns dataDir itself if it leads to no node, so that the caller's own checks say why.
func metadataDirOf(dataDir string) (string, error) {
	layout, err := InspectLayout(dataDir)
	switch {
	case err == nil:
		return layout.MetadataDir, nil
	case errors.Is(err, fs.ErrNotExist):
		return dataDir, nil
	}
	return "", err
}

// hasLog reports whether one of the disks has the log's directory. If not, a disk that cannot be read is an error.
func (l *Layout) hasLog(id meta.LogID) (bool, error) {
	var unreadable error
	for _, d := range l.Disks {
		if errors.Is(d.Err, errRejected) {
			unreadable = fmt.Errorf("server: cannot use %s: %w; %s, to lose the newer records, run `ringlog disk accept %[1]s`; then repeat this command", d.Path, errRejected, mountAdvice(isDiverged(d.Err)))
			continue
		}
		if d.Err != nil {
			unreadable = fmt.Errorf("server: cannot read the disk %s: %v; if it is lost, run `ringlog disk replace %[1]s` on the empty directory; then repeat this command", d.Path, d.Err)
			continue
		}
		if _, err := os.Stat(filepath.Join(LogsDirectory(d.Path), id.String())); err == nil {
			return true, nil
		} else if !errors.Is(err, fs.ErrNotExist) {
			return false, fmt.Errorf("server: %w", err)
		}
	}
	return false, unreadable
}

// movingLogs returns the logs that have a directory of an interrupted move. Startup completes the move, or keeps the
// log offline, so they are not lost. A disk that cannot be listed is left to hasLog.
func (l *Layout) movingLogs() map[meta.LogID]bool {
	moving := make(map[meta.LogID]bool)
	for _, d := range l.Disks {
		if d.Err != nil {
			continue
		}
		logs := LogsDirectory(d.Path)
		entries, _ := os.ReadDir(logs)
		for _, entry := range entries {
			if id, ok := movingLog(entry); ok {
				_, err := os.Stat(filepath.Join(logs, entry.Name(), segment.ManifestName))
				moving[id] = moving[id] || !errors.Is(err, fs.ErrNotExist) // a copy without it is incomplete
			}
		}
	}
	return moving
}
