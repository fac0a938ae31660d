package server

import (
	"fmt"
	"slices"
	"strings"

	"ringlog/engine"
)

// location is where a log last lived. Every directory of a node records it, so that one restored disk cannot pass an
// outdated copy for the log while the disk with the current one is missing. See docs/internals/format/disks.md.
type location struct {
	disk     engine.DiskID
	sequence uint64 // raised by each change
	// doubted says that a startup could not tell whether the log had moved to a disk that was missing.
	doubted bool
}

type locations map[engine.LogID]location

// line begins with a line break, so that an append is readable after a torn one.
func (l location) line(id engine.LogID) string {
	state := "known"
	if l.doubted {
		state = "doubted"
	}
	return fmt.Sprintf("\n%x %x %d %s", id[:], l.disk[:], l.sequence, state)
}

func (all locations) text() string {
	lines := make([]string, 0, len(all))
	for id, l := range all {
		lines = append(lines, l.line(id))
	}
	slices.Sort(lines)
	return "# The disk on which each log last lived. Written by the broker; do not edit." + strings.Join(lines, "")
}

// merge adds the entries of a file that are newer. It skips lines that it cannot read.
func (all locations) merge(text string) {
	for line := range strings.Lines(text) {
		var id engine.LogID
		var l location
		var log, disk, state string
		if _, err := fmt.Sscan(line, &log, &disk, &l.sequence, &state); err != nil || !parseID(id[:], log) || !parseID(l.disk[:], disk) || state != "known" && state != "doubted" {
			continue
		}
		l.doubted = state == "doubted"
		if old, ok := all[id]; !ok || l.sequence > old.sequence {
			all[id] = l
		} else if l.sequence == old.sequence && l != old { // two histories
			old.doubted = true
			all[id] = old
		}
	}
}

// foundLog is a log directory on an online disk, and what startup knows about it.
type foundLog struct {
	disk engine.DiskID
	// replicated says that other brokers have replicas, with which this one is compared before it leads.
	replicated bool
	// unlisted says that the log will not be served, so that this copy does not become the current one.
	unlisted bool
	// unwitnessed says that nothing rules out a move that the recorded locations lack.
	unwitnessed bool
	// restored says that the disk is older than another directory. accepted is the operator's ringlog.accept.
	restored, accepted bool
	// provisional is plannedDisk.provisional.
	provisional bool
}

// settle returns the new location of a log that was found, and whether the log must stay offline. last is its recorded
// location, or zero. disks are those of the node, and missing says that one of them is offline.
func (f foundLog) settle(last location, disks []engine.DiskID, missing bool) (now location, withhold bool) {
	recorded := last.sequence > 0
	elsewhere := recorded && last.disk != f.disk
	switch {
	case missing && (elsewhere || last.doubted && !f.accepted):
		return last, true
	case elsewhere && !slices.Contains(disks, last.disk) && !f.replicated && !f.accepted:
		return last, true
	case missing && !f.replicated && !f.accepted && (f.unwitnessed || f.restored && !recorded):
		return location{disk: f.disk, sequence: last.sequence, doubted: true}, true // any record of a move takes precedence
	case f.provisional:
		return last, true
	case recorded && !elsewhere && !last.doubted:
		return last, false
	case f.unlisted && !f.accepted:
		return location{disk: last.disk, sequence: last.sequence}, false
	}
	return location{disk: f.disk, sequence: last.sequence + 1}, false
}
