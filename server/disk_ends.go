package server

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"ringlog/engine"
	"ringlog/server/internal/nodedir"
)

// Once an older copy of a disk has appeared, the metadata directory records where the disk's logs ended, so that a restart
// recognizes every such copy. See docs/format/disks.md.

const (
	endsHeader   = "ringlog ends 1\n"
	divergedLine = "diverged\n"
)

type diskEnds map[engine.LogID]engine.LogEnd

func endsName(disk engine.DiskID) string { return nodedir.EndsPrefix + disk.String() }

func (ends diskEnds) text(diverged bool) string {
	var lines []string
	for id, end := range ends {
		lines = append(lines, fmt.Sprintf("%x %d %d\n", id[:], end.Generation, end.Offset))
	}
	if slices.Sort(lines); diverged {
		lines = append(lines, divergedLine)
	}
	return endsHeader + strings.Join(lines, "")
}

func readEnds(path string) (ends diskEnds, diverged bool, err error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, false, err
	}
	lines, ok := strings.CutPrefix(string(text), endsHeader)
	if !ok {
		return nil, false, fmt.Errorf("%s is damaged or has a newer format", path)
	}
	lines, diverged = strings.CutSuffix(lines, divergedLine)
	ends = diskEnds{}
	for line := range strings.Lines(lines) {
		name, id, end := "", engine.LogID{}, engine.LogEnd{}
		if _, err := fmt.Sscanf(line, "%s %d %d\n", &name, &end.Generation, &end.Offset); err != nil || !parseID(id[:], name) {
			return nil, false, fmt.Errorf("%s is damaged", path)
		}
		ends[id] = end
	}
	return ends, diverged, nil
}

// loadEnds applies the recorded ends to the plan for the listed directories. It writes nothing.
func (plan *diskPlan) loadEnds(metadataDir string, listed []probe) error {
	for i, p := range listed {
		d := &plan.disks[i]
		ends, diverged, err := readEnds(filepath.Join(metadataDir, endsName(d.id)))
		switch {
		case errors.Is(err, fs.ErrNotExist) || d.metadata:
		case p.accepted && d.err == nil:
			d.restored = true
		case err != nil:
			return fmt.Errorf("server: cannot tell whether %s is an older copy: %w; delete that file to use the disk as it is", d.path, err)
		case d.unproven:
			d.ends, d.restored, d.unproven, d.err = &ends, false, false, needsAccept(errMayBeOlder, d.path)
		case d.restored:
			d.ends, d.restored, d.err = &ends, false, needsAccept(errRejected, d.path)
		default:
			d.ends = &ends
		}
		d.diverged, d.err = diverged, withDivergence(d.err, diverged)
	}
	return nil
}

// expectEnds passes the recorded ends to the engine before any log is opened, except for logs that were deleted or moved since.
func (s *Server) expectEnds() error {
	for i, status := range s.engine.Disks() {
		if s.disks == nil || s.disks.disks[i].ends == nil {
			continue
		}
		replicas := s.replicaCounts(s.controller.Image())
		for id, end := range *s.disks.disks[i].ends {
			switch at, found := s.engine.DiskOf(id); {
			case replicas[id] == 0 || found && at != i:
			case !found && status.Err == nil:
				return s.rejectAtStartup(i, fmt.Errorf("the log %s is missing", id))
			default:
				s.engine.ExpectEnd(i, id, end)
			}
		}
	}
	return nil
}

// checkEnds runs after startup has opened the logs, and before any takes a record.
func (s *Server) checkEnds() error {
	for i := range s.engine.Disks() {
		if err := s.engine.OutdatedLog(i); err != nil {
			return s.rejectAtStartup(i, err)
		}
	}
	return nil
}

func (s *Server) rejectAtStartup(index int, cause error) error {
	path := s.disks.disks[index].path
	err := fmt.Errorf("server: cannot use %s: %w", path, olderCopyError{fmt.Errorf("%w: %w", errRejected, cause), path, s.disks.disks[index].diverged})
	if markErr := markRejected(path, s.diskLock(index)); markErr != nil {
		return errors.Join(err, markErr)
	}
	return fmt.Errorf("%w; a restart alone leaves the disk offline", err)
}

func (s *Server) forgetEnds(disk engine.DiskID) error {
	err := s.lock.Write(func(dir string) error { return os.Remove(filepath.Join(dir, endsName(disk))) })
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return errors.Join(err, nodedir.Sync(s.config.DataDir))
}

func (k *diskKeeper) saveEnds() error {
	s := k.server
	text := diskEnds(s.engine.ExpectedEnds(k.index)).text(k.diverged)
	if text == k.savedEnds {
		return nil
	}
	if !s.lock.Mounted() {
		return ErrDirectoryGone
	}
	err := nodedir.ReplaceFile(s.config.DataDir, endsName(s.disks.disks[k.index].id), text)
	if err == nil {
		k.savedEnds = text
	}
	return err
}

// trimEnds drops the recorded ends that an online disk has been found to have. The next call repeats what fails.
func (k *diskKeeper) trimEnds() {
	switch s := k.server; {
	case k.savedEnds == "" || k.status().Err != nil:
	case len(s.engine.ExpectedEnds(k.index)) > 0:
		_ = k.saveEnds()
	case s.forgetEnds(s.disks.disks[k.index].id) == nil:
		k.savedEnds, k.diverged = "", false
	}
}
