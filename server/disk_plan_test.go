package server

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"ringlog/engine"
)

// diskScene is what a node with the disks /a and /b finds at startup. /a also has the metadata.
type diskScene struct {
	id   identity
	a, b *probe
	// listed is log.dirs.
	listed []*probe
}

func newDiskScene() *diskScene {
	owner := [16]byte{1}
	disk := func(path string, id engine.DiskID) *probe {
		return &probe{path: path, real: path, other: "logs", logsDir: true, logs: true, medium: foundMedium{state: mediumStopped, original: true},
			label: &diskLabel{id: id, owner: owner, run: 5, variables: variableUseOf(true)}}
	}
	s := &diskScene{id: identity{directoryID: owner, formatted: true}, a: disk("/a", owner), b: disk("/b", engine.DiskID{2})}
	s.a.identity, s.listed = true, []*probe{s.a, s.b}
	s.id.disks = formatDiskRecords([]diskRecord{{id: owner, run: 5, path: "/a", seen: 10}, {id: engine.DiskID{2}, run: 5, path: "/b", seen: 10}})
	return s
}

func (s *diskScene) plan() (diskPlan, error) {
	var listed []probe
	for _, p := range s.listed {
		listed = append(listed, *p)
	}
	return planDisks(s.id, "/a", listed, func(paths []string) (found []probe) {
		for _, path := range paths {
			found = append(found, *map[string]*probe{"/a": s.a, "/b": s.b}[path])
		}
		return found
	})
}

func describeDisk(d plannedDisk) string {
	words := []string{d.path}
	for _, state := range []struct {
		word string
		is   bool
	}{{"new", d.label == labelNew}, {"ahead", d.label == labelAhead}, {"unrecorded", d.label == labelUnrecorded}, {"restored", d.copy == copyOlder}, {"unproven", d.copy == copyUnproven}, {"offline", d.err != nil}} {
		if state.is {
			words = append(words, state.word)
		}
	}
	return strings.Join(words, " ")
}

func describePlan(plan diskPlan, err error) string {
	if errors.Is(err, ErrWrongNode) {
		return "wrong node"
	} else if err != nil {
		return "rejected"
	}
	var parts []string
	for _, d := range plan.disks {
		parts = append(parts, describeDisk(d))
	}
	for _, r := range plan.givenUp {
		parts = append(parts, r.path+" given up")
	}
	for _, r := range plan.drained {
		parts = append(parts, r.path+" drained")
	}
	if plan.restoredMetadata {
		parts = append(parts, fmt.Sprintf("metadata restored (proven %t, accepted %t)", !plan.unprovenMetadata, !plan.olderMetadata))
	}
	return strings.Join(parts, ", ")
}

func TestStartupDecidesOnEachDisk(t *testing.T) {
	empty := probe{path: "/b", real: "/b"}
	copyInUse, copyAtRest := foundMedium{state: mediumServing, copied: true}, foundMedium{state: mediumStopped, copied: true}
	for _, c := range []struct {
		name   string
		change func(s *diskScene)
		want   string
	}{
		{"unchanged", func(*diskScene) {}, "/a, /b"},
		{"listed in another order", func(s *diskScene) { s.listed = []*probe{s.b, s.a} }, "/b, /a"},
		{"a disk added", func(s *diskScene) { s.listed = append(s.listed, &probe{path: "/c", real: "/c"}) }, "/a, /b, /c new"},
		{"a directory with other data added", func(s *diskScene) { s.listed = append(s.listed, &probe{path: "/c", real: "/c", other: "x"}) }, "rejected"},
		{"not mounted", func(s *diskScene) { *s.b = empty }, "/a, /b offline"},
		{"unreadable", func(s *diskScene) { *s.b = empty; s.b.err = errors.New("I/O error") }, "/a, /b offline"},
		{"without its logs directory", func(s *diskScene) { s.b.logsDir = false }, "/a, /b offline"},
		{"replaced", func(s *diskScene) { *s.b = empty; s.b.replace, s.b.markedAt = true, 11 }, "/a, /b new, /b given up"},
		{"a forgotten mark", func(s *diskScene) { *s.b = empty; s.b.replace, s.b.markedAt = true, 9 }, "/a, /b offline"},
		{"unlisted with logs", func(s *diskScene) { s.listed = s.listed[:1] }, "/a, /b offline"},
		{"unlisted without logs", func(s *diskScene) { s.listed, s.b.logs = s.listed[:1], false }, "/a, /b drained"},
		{"unlisted and gone", func(s *diskScene) { s.listed, *s.b = s.listed[:1], empty }, "/a, /b given up"},
		{"another node's", func(s *diskScene) { s.b.label.owner[0]++ }, "wrong node"},
		{"not on record", func(s *diskScene) {
			s.id.disks = formatDiskRecords([]diskRecord{{id: s.id.directoryID, run: 5, path: "/a"}})
		}, "/a, /b unrecorded"},
		{"an older label", func(s *diskScene) { s.b.label.run = 4 }, "/a, /b restored"},
		{"a label that a crash left ahead", func(s *diskScene) { s.b.label.run = 6 }, "/a, /b ahead"},
		{"a label far ahead", func(s *diskScene) { s.b.label.run = 7 }, "/a, /b ahead, metadata restored (proven true, accepted false)"},
		{"a label far ahead, accepted", func(s *diskScene) { s.b.label.run, s.a.accepted = 7, true }, "/a, /b ahead, metadata restored (proven true, accepted true)"},
		{"ahead with replaced metadata", func(s *diskScene) { s.b.label.run, s.b.label.replacement = 6, "x" }, "wrong node"},
		{"current with replaced metadata", func(s *diskScene) { s.b.label.replacement = "x" }, "/a, /b"},
		{"used with moved metadata", func(s *diskScene) { s.b.label.move = moveID{1, 1} }, "wrong node"},
		{"used with moved metadata, accepted", func(s *diskScene) { s.b.label.move, s.b.accepted = moveID{1, 1}, true }, "/a, /b"},
		{"rejected", func(s *diskScene) { s.b.rejected, s.b.label.run = true, 4 }, "/a, /b offline"},
		{"rejected and accepted", func(s *diskScene) { s.b.rejected, s.b.accepted = true, true }, "/a, /b restored"},
		{"a copy after a clean shutdown", func(s *diskScene) { s.b.medium = copyAtRest }, "/a, /b"},
		{"a copy of a disk in use", func(s *diskScene) { s.b.medium = copyInUse }, "/a, /b unproven"},
		{"a copy at rest, and a crash", func(s *diskScene) { s.b.medium, s.a.medium.state = copyAtRest, mediumServing }, "/a, /b unproven"},
		{"a copy that is ahead", func(s *diskScene) { s.b.medium, s.b.label.run = copyInUse, 6 }, "/a, /b ahead unproven"},
		{"a copy of the metadata disk in use", func(s *diskScene) { s.a.medium = copyInUse }, "/a, /b, metadata restored (proven false, accepted false)"},
		{"a copy of the whole node", func(s *diskScene) { s.a.medium, s.b.medium = copyInUse, copyInUse }, "/a, /b"},
		{"a copy of the metadata disk, and a missing disk", func(s *diskScene) { s.a.medium, *s.b = copyInUse, empty }, "/a, /b offline, metadata restored (proven false, accepted false)"},
	} {
		s := newDiskScene()
		c.change(s)
		if got := describePlan(s.plan()); got != c.want {
			t.Errorf("%s: %s, want %s", c.name, got, c.want)
		}
	}
}
