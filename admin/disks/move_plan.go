package disks

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"ringlog/internal/adminwire"
)

// ErrNotFound is returned for a disk or a replica that the broker does not have.
var ErrNotFound = errors.New("not found")

// Goal says which replicas of one broker are to move.
type Goal struct {
	// From selects all replicas of a disk. Otherwise Topic and, if there are any, Partitions select them.
	From       string
	Topic      string
	Partitions []int32
	// To is the target. If it is empty, each replica goes to a disk with room.
	To string
}

// Move is the move of one replica.
type Move struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	From      string `json:"from"`
	To        string `json:"to"`
	Bytes     int64  `json:"bytes"`
	// Error says why the move failed.
	Error string `json:"error,omitempty"`
	// Repaired names the corrupt offsets that were copied again from another broker.
	Repaired string `json:"repaired,omitempty"`

	running bool
	copied  int64
}

// Name returns the partition's name.
func (m Move) Name() string { return fmt.Sprintf("%s-%d", m.Topic, m.Partition) }

// names reports whether given is the disk's reported path or the entry of log.dirs above it.
func names(given, reported string) bool {
	given = path.Clean(given)
	return given == reported || given+"/logs" == reported
}

func find(disks []Disk, given string) (*Disk, error) {
	var paths []string
	for i := range disks {
		if d := &disks[i]; !names(given, d.Path) {
			paths = append(paths, d.Path)
		} else if d.State == adminwire.DiskOffline {
			return nil, errors.New(d.Error)
		} else {
			return d, nil
		}
	}
	return nil, fmt.Errorf("disk %s %w; the broker has %s", given, ErrNotFound, strings.Join(paths, ", "))
}

// placements returns a Move for every replica, largest first. To is set for those that are moving.
func placements(disks []Disk) (all []Move) {
	futures := make(map[string]Move)
	for _, d := range disks {
		for _, r := range d.Replicas {
			m := Move{Topic: r.Topic, Partition: r.Partition, From: d.Path, Bytes: r.Bytes}
			if r.Future {
				futures[m.Name()] = m
			} else {
				all = append(all, m)
			}
		}
	}
	for i := range all {
		if future, ok := futures[all[i].Name()]; ok {
			all[i].To, all[i].copied, all[i].running = future.From, min(future.Bytes, all[i].Bytes), true
		}
	}
	slices.SortStableFunc(all, func(a, b Move) int { return cmp.Compare(b.Bytes, a.Bytes) })
	return all
}

func (g Goal) selects(m Move) bool {
	if g.From != "" {
		return names(g.From, m.From)
	}
	return m.Topic == g.Topic && (len(g.Partitions) == 0 || slices.Contains(g.Partitions, m.Partition))
}

// check reports what the goal names and the broker lacks.
func (g Goal) check(disks []Disk) error {
	for _, given := range []string{g.From, g.To} {
		if _, err := find(disks, given); given != "" && err != nil {
			return err
		}
	}
	if g.From != "" {
		return nil
	}
	selected := slices.DeleteFunc(placements(disks), func(m Move) bool { return !g.selects(m) })
	for _, p := range g.Partitions {
		if !slices.ContainsFunc(selected, func(m Move) bool { return m.Partition == p }) {
			return fmt.Errorf("replica of %s-%d %w on this broker", g.Topic, p, ErrNotFound)
		}
	}
	if len(selected) == 0 {
		return fmt.Errorf("replicas of topic %q %w on this broker", g.Topic, ErrNotFound)
	}
	return nil
}

// target is a disk as it will be after the planned moves.
type target struct {
	path string
	room int64
	logs int
}

// plan returns the moves that are still needed. A move to the replica's own disk cancels the one that runs. tried has,
// by partition name, the disks to which it could not be moved: they are the last choice.
func (g Goal) plan(disks []Disk, tried map[string][]string) (moves []Move) {
	all := placements(disks)
	var targets []*target
	for _, d := range disks {
		if d.State != adminwire.DiskOnline || d.Cordoned || g.From != "" && names(g.From, d.Path) {
			continue
		}
		t := &target{path: d.Path, room: d.UsableBytes, logs: len(d.Replicas)}
		if t.room < 0 {
			t.room = 1 << 50 // unknown: the broker decides
		}
		for _, m := range all {
			if m.To == d.Path {
				t.room -= m.Bytes - m.copied
			}
		}
		targets = append(targets, t)
	}
	to, _ := find(disks, g.To)
	for _, m := range all {
		switch {
		case g.From != "" && m.running && names(g.From, m.To):
			m.To, m.running = m.From, false
		case !g.selects(m) || to != nil && m.From == to.Path && !m.running:
			continue
		case g.To != "" && to == nil:
			m.To, m.Error = g.To, "the target disk is offline"
		case to != nil && m.To != to.Path:
			m.To, m.running, m.copied = to.Path, false, 0
		case !m.running:
			m.choose(targets, tried[m.Name()])
		}
		moves = append(moves, m)
	}
	return moves
}

// choose takes the disk with the most room per log, as a broker does for a new log.
func (m *Move) choose(targets []*target, tried []string) {
	score := func(t *target) float64 {
		if slices.Contains(tried, t.path) {
			return 0
		}
		return float64(t.room-m.Bytes) / float64(t.logs+1)
	}
	var best *target
	for _, t := range targets {
		if t.room > m.Bytes && (best == nil || score(t) > score(best)) {
			best = t
		}
	}
	if best == nil {
		m.Error = "no other disk is online, not cordoned and has room for it"
		return
	}
	m.To, best.room, best.logs = best.path, best.room-m.Bytes, best.logs+1
}
