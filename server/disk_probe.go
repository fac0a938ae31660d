package server

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"ringlog/engine/segment"
	"ringlog/internal/base/datadir"
	"ringlog/meta"
	"ringlog/server/internal/nodedir"
)

// probe is what a directory holds.
type probe struct {
	path     string // absolute
	real     string // without symbolic links
	err      error  // why it cannot be read
	label    *diskLabel
	identity bool   // it has a ringlog.properties
	other    string // a file that a new disk would not have, or ""
	replace  bool   // it has a ringlog.replace
	markedAt int64  // when that was written, in Unix nanoseconds
	accepted bool   // it has a ringlog.accept
	rejected bool   // it has a ringlog.rejected
	// acceptedAt is when the last ringlog.accept was written, in Unix nanoseconds, or 0.
	acceptedAt int64
	// unfinished says that the last write of its ringlog.properties has failed or was interrupted.
	unfinished bool
	// labelledAt is when the label was written, in Unix nanoseconds.
	labelledAt int64
	logsDir    bool // it has the engine's directory
	logs       bool // with at least one log in it
	medium     foundMedium
}

// empty reports whether the directory is missing or has no data. So is a mount point without its disk.
func (p *probe) empty() bool { return p.err == nil && p.other == "" }

// replaces reports whether the operator has marked the directory since the disk r was last in use. An older mark was
// forgotten, usually below a mount point.
func (p *probe) replaces(r diskRecord) bool { return p.replace && p.empty() && p.markedAt >= r.seen }

// modifiedAt returns a file's modification time in Unix nanoseconds.
func modifiedAt(path string) (int64, error) {
	info, err := os.Stat(path)
	if err != nil {
		return 0, err
	}
	return info.ModTime().UnixNano(), nil
}

// probeAll reads directories concurrently and changes nothing.
func probeAll(paths []string) []probe {
	probes := make([]probe, len(paths))
	var group sync.WaitGroup
	for i, path := range paths {
		group.Go(func() {
			path := absolute(path)
			p, err := within(probeTimeout, func() (probe, error) { return probeDirectory(path) })
			if err != nil {
				p = probe{path: path, real: path, err: err}
			}
			probes[i] = p
		})
	}
	group.Wait()
	return probes
}

func probeDirectory(path string) (probe, error) {
	p := probe{path: path, real: realPath(path)}
	entries, err := datadir.Read(path)
	if errors.Is(err, fs.ErrNotExist) {
		return p, nil
	} else if err != nil {
		return p, err
	}
	for _, entry := range entries {
		switch name := entry.Name(); {
		case name == nodedir.Replace:
			if p.markedAt, err = modifiedAt(filepath.Join(path, name)); err != nil {
				return p, err
			}
			p.replace = true
		case name == nodedir.Properties+nodedir.Unfinished:
			p.unfinished = true
		case name == nodedir.Properties:
			p.identity = true
		case name == nodedir.Rejected:
			p.rejected = true
		case name == nodedir.Accept, name == nodedir.Accepted:
			at, _ := modifiedAt(filepath.Join(path, name)) // a running broker may have renamed it
			p.acceptedAt, p.accepted = max(p.acceptedAt, at), p.accepted || name == nodedir.Accept
		case name == nodedir.Logs:
			logs, err := datadir.Read(filepath.Join(path, name))
			if err != nil {
				return p, err
			}
			isLog := func(e fs.DirEntry) bool {
				_, moving := movingLog(e)
				return moving || e.IsDir() && (filepath.Ext(e.Name()) == "" || filepath.Ext(e.Name()) == ".salvage") // deleted ones have a suffix
			}
			p.logsDir, p.logs = true, slices.ContainsFunc(logs, isLog)
			if len(logs) == 0 {
				continue // formatting was interrupted
			}
		case name == nodedir.Label:
			text, err := nodedir.ReadSmall(filepath.Join(path, name))
			if err != nil {
				return p, err
			}
			label, err := parseLabel(text)
			if err != nil {
				return p, err
			}
			if p.labelledAt, err = modifiedAt(filepath.Join(path, name)); err != nil {
				return p, err
			}
			p.label = &label
		}
		if nodedir.IsDiskData(entry.Name()) {
			p.other = entry.Name()
		}
	}
	if !p.lastUsedByOlderRelease() {
		p.medium = readMedium(path)
	}
	return p, nil
}

// movingLog returns the log of which entry, a directory of an interrupted move, may be the only copy.
func movingLog(entry fs.DirEntry) (id meta.LogID, ok bool) {
	name, ok := segment.ParseMoveName(entry.Name())
	return name.LogID, ok && entry.IsDir() && name.State != segment.MoveStale
}

// probeDirectories reads the log directories before anything is written to them. It rejects what is wrong whichever
// node this is, and keeps a node whose metadata directory is not mounted from being formatted again.
func (r *resolved) probeDirectories(read func(paths []string) []probe) ([]probe, error) {
	_, err := os.Stat(filepath.Join(r.DataDir, nodedir.Properties))
	isNew := errors.Is(err, fs.ErrNotExist)
	if _, err := os.Stat(filepath.Join(r.DataDir, nodedir.Label)); r.singleDirectory() && err != nil {
		return nil, nil
	}
	probes := read(r.LogDirs)
	kept := isNew && slices.ContainsFunc(probes, probe.labelled)
	var paths []string
	for _, p := range probes {
		switch {
		case errors.Is(p.err, meta.ErrNewerFormat):
			return nil, fmt.Errorf("%s: %w", p.path, p.err)
		case isNew && !kept && !p.empty():
			return nil, p.notNew()
		}
		paths = append(paths, p.real)
	}
	if kept {
		if err := checkKeptDisks(probeAll([]string{r.DataDir})[0], probes); err != nil {
			return nil, err
		}
	}
	if err := checkDisjoint(paths, realPath(r.DataDir)); err != nil {
		return nil, fmt.Errorf("server: %w", err)
	}
	return probes, nil
}

// notNew says why a directory that is not empty cannot become a disk.
func (p *probe) notNew() error {
	if p.err != nil {
		return fmt.Errorf("server: cannot add the disk %s: %w", p.path, p.err)
	}
	if err := cmp.Or(rejectStore(p.path), rejectKafkaData(p.path)); err != nil {
		return err
	}
	return fmt.Errorf("%w: %s has %s; a new disk needs an empty directory", errNotOurs, p.path, p.other)
}
