package server

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"time"

	"ringlog/internal/base/datadir"
	"ringlog/raftctl"
	"ringlog/server/internal/nodedir"
)

// A startup moves the metadata before anything opens it:
//
//  1. The target gets a copy in nodedir.Incoming.
//  2. The source gets nodedir.Moved. This commits the move: no startup or tool uses the source again.
//  3. The copy is renamed into the target, the identity last.
//  4. The disks' labels get the move, so that they expose a source that is restored from a backup.
//  5. The source's files go to nodedir.MoveBackup. Its identity is deleted, and then nodedir.Incoming.
//
// The next startup drops a move that was interrupted before step 2, and finishes any other.

// relocationRoundsMax is enough to finish a move, clean up, and make and finish another.
const relocationRoundsMax = 6

// metadataRelocation carries out metadataPlans.
type metadataRelocation struct {
	config *Config
	nodeID int32
	// interrupt, if set, is called before each step. Tests fail it.
	interrupt func() error
}

// relocateMetadata resolves the configuration again if it has changed a directory.
func (r *resolved) relocateMetadata(config Config) (*resolved, error) {
	changed, err := (&metadataRelocation{config: &config, nodeID: r.nodeID}).run()
	if err != nil {
		return nil, &SettingError{Setting: "data-dir", Err: err}
	}
	if !changed {
		return r, nil
	}
	return config.resolve()
}

func (m *metadataRelocation) run() (changed bool, err error) {
	for round := range relocationRoundsMax {
		p, err := m.config.planMetadata()
		if err != nil {
			return false, err
		}
		ofOtherNode := func(s metadataSite) bool {
			return s.id != nil && s.id.directoryID == p.owner && s.id.nodeID != m.nodeID
		}
		if at := slices.IndexFunc(p.sites, ofOtherNode); at >= 0 {
			_, err := openIdentity(p.sites[at].path, m.nodeID, nil)
			return false, err
		}
		if p.idle() {
			return round > 0, nil
		}
		if err := m.carryOut(p); err != nil {
			return false, err
		}
	}
	return false, errors.New("server: the directories keep changing while the metadata is being moved; check that no other process uses them")
}

// carryOut does the first thing that is planned, unless another process has changed the directories meanwhile.
func (m *metadataRelocation) carryOut(p *metadataPlan) error {
	involved := slices.Concat([]*metadataSite{p.current}, p.outdated, p.abandoned)
	if p.unfinished != nil {
		involved = []*metadataSite{p.unfinished, p.sourceOf(p.unfinished.incoming)}
	} else if p.moves() {
		if err := nodedir.Make(p.target); err != nil {
			return err
		}
		involved = append(involved, &p.sites[0])
	}
	locks := make(map[*metadataSite]*nodedir.Dir)
	for _, s := range involved {
		if s == nil || locks[s] != nil {
			continue
		}
		lock, err := lockDirectory(s.path)
		if err != nil {
			return err
		}
		defer lock.Release()
		if locks[s] = lock; !reflect.DeepEqual(*s, readSite(s.path, s.configured)) {
			return nil
		}
	}
	switch {
	case p.unfinished != nil:
		r := p.unfinished.incoming
		if err := m.finish(p, locks); err != nil {
			return fmt.Errorf("server: cannot finish moving the metadata from %s to %s; keep both directories, remove the cause and start again: %w", r.from, r.to, err)
		}
		m.config.Logger.Info("metadata moved; backups from before the move no longer start together with the current disks", "from", r.from, "to", p.unfinished.path)
		if root := fileSystemOf("/"); fileSystemOf(p.unfinished.path) == root && fileSystemOf(r.from) != root {
			m.config.Logger.Warn("the metadata has moved to the root file system; if a disk belongs there, move it back before you mount that", "directory", p.unfinished.path)
		}
	case len(p.outdated)+len(p.abandoned) > 0:
		return m.cleanUp(p, locks)
	default:
		if err := m.commit(p, locks); err != nil {
			return fmt.Errorf("server: cannot move the metadata from %s to %s; remove the cause, or set %s to the former: %w", p.current.path, p.target, metadataDirSetting, err)
		}
	}
	return nil
}

// steps stops at the first error.
func (m *metadataRelocation) steps(all ...func() error) error {
	for _, step := range all {
		if m.interrupt != nil {
			if err := m.interrupt(); err != nil {
				return err
			}
		}
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// eachFile calls step for the files in dir that match.
func (m *metadataRelocation) eachFile(dir string, match func(name string) bool, step func(name string) error) error {
	entries, err := datadir.Read(dir)
	for _, entry := range entries {
		if err == nil && !entry.IsDir() && match(entry.Name()) {
			err = m.steps(func() error { return step(entry.Name()) })
		}
	}
	return err
}

// commit does steps 1 and 2.
func (m *metadataRelocation) commit(p *metadataPlan, locks map[*metadataSite]*nodedir.Dir) error {
	source, target, id := p.current, &p.sites[0], *p.current.id
	var nonce [8]byte
	if _, err := io.ReadFull(randomness, nonce[:]); err != nil {
		return err
	}
	if id.move = (moveID{id.move.count + 1, binary.LittleEndian.Uint64(nonce[:])}); !m.config.isController() {
		id.disks = formatDiskRecords(id.diskRecords(source.path))
	}
	record := moveRecord{owner: p.owner, move: id.move, from: source.path, to: target.path}
	staging := filepath.Join(target.path, nodedir.Incoming)
	moves := func(name string) bool {
		return nodedir.MovesWithMetadata(name) || name == nodedir.History && target.label == nil
	}
	return m.steps(
		func() error { return nodedir.Make(staging) },
		func() error { return nodedir.ReplaceFile(staging, nodedir.Moved, record.text()) },
		func() error {
			return m.eachFile(source.path, moves, func(name string) error {
				return copyFile(filepath.Join(source.path, name), filepath.Join(staging, name))
			})
		},
		func() error { return stageLocations(staging, source.path, target.path) },
		func() error { return stageSecurity(staging, source.path, target.path) },
		func() error { return stageRestored(staging, source.path) },
		func() error { return id.write(staging) },
		func() error {
			return errors.Join(locks[target].SetStopped(locks[source].WasStopped()), nodedir.Sync(target.path))
		},
		func() error { return prepareMoveBackup(source.path) },
		func() error { return nodedir.ReplaceFile(source.path, nodedir.Moved, record.text()) },
	)
}

// copyFile writes every byte, so that the copy has the blocks that metadata.db keeps for a full disk.
func copyFile(from, to string) error {
	source, err := os.Open(from)
	if err != nil {
		return err
	}
	defer source.Close()
	target, err := os.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(struct{ io.Writer }{target}, struct{ io.Reader }{source}) // not copy_file_range, which may share blocks
	return errors.Join(err, target.Sync(), target.Close())
}

// stageLocations joins the directories' ringlog.locations, as startup merges them.
func stageLocations(staging string, dirs ...string) error {
	var text string
	for _, dir := range dirs {
		stored, err := os.ReadFile(filepath.Join(dir, nodedir.Locations))
		if err == nil {
			text += string(stored) + "\n"
		} else if !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	if text == "" {
		return nil
	}
	return nodedir.WriteFile(filepath.Join(staging, nodedir.Locations), text)
}

// finish does steps 3 to 5. Each can be repeated.
func (m *metadataRelocation) finish(p *metadataPlan, locks map[*metadataSite]*nodedir.Dir) error {
	target, source := p.unfinished, p.sourceOf(p.unfinished.incoming)
	staging := filepath.Join(target.path, nodedir.Incoming)
	install := func(match func(string) bool) func() error {
		return func() error {
			err := m.eachFile(staging, match, func(name string) error {
				return os.Rename(filepath.Join(staging, name), filepath.Join(target.path, name))
			})
			return errors.Join(err, nodedir.Sync(target.path), nodedir.Sync(staging))
		}
	}
	return m.steps(
		func() error {
			if source == nil {
				return nil
			}
			return nodedir.Sync(source.path) // after a kill, the commit may be in memory only
		},
		install(func(name string) bool { return name != nodedir.Properties && name != nodedir.Moved }),
		install(func(name string) bool { return name == nodedir.Properties }),
		func() error { return m.relabel(p, target.path, source) },
		func() error {
			if source == nil {
				return nil
			}
			inheritMedium(target.path, source.path)
			if err := m.keepBackup(source.path, target.path); err != nil {
				return err
			}
			return m.retire(source, locks[source], "")
		},
		func() error { return removeMoveBackup(target.path) },
		func() error { return nodedir.Remove(target.path, nodedir.Moved) },
		func() error { return errors.Join(datadir.RemoveAll(staging), nodedir.Sync(target.path)) },
	)
}

// relabel gives the disks the latest move. Only a source that has no label yet must succeed: the others get it at a
// later startup. The labels keep their times, with which marks of ringlog disk replace are compared.
func (m *metadataRelocation) relabel(p *metadataPlan, metadataDir string, source *metadataSite) error {
	for i := range p.sites {
		s := &p.sites[i]
		label := s.label
		if s == source && m.becomesDisk(s) {
			label = s.firstLabel()
		}
		if label == nil || label.owner != p.owner || label.move.count >= p.latest.count || !s.configured && s != source {
			continue
		}
		moved := *label
		moved.move, moved.metadataDir = p.latest, metadataDir
		err := m.steps(func() error {
			_, err := within(probeTimeout, func() (struct{}, error) { return struct{}{}, rewriteLabel(s.path, moved) })
			if s.label != nil {
				return nil
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func rewriteLabel(dir string, label diskLabel) error {
	path := filepath.Join(dir, nodedir.Label)
	at, missing := modifiedAt(path)
	if err := nodedir.ReplaceFile(dir, nodedir.Label, label.text()); err != nil || missing != nil {
		return err
	}
	return os.Chtimes(path, time.Time{}, time.Unix(0, at))
}

// becomesDisk reports whether only the identity says whose logs a directory has.
func (m *metadataRelocation) becomesDisk(s *metadataSite) bool {
	_, err := os.Stat(LogsDirectory(s.path))
	return s.label == nil && err == nil && !m.config.isController()
}

// retire deletes the metadata in a directory that has a nodedir.Moved. keepAs, if set, becomes the name of its metadata.db.
func (m *metadataRelocation) retire(s *metadataSite, lock *nodedir.Dir, keepAs string) error {
	isDisk := s.label != nil || m.becomesDisk(s)
	goes := func(name string) bool { return nodedir.LeavesWithMetadata(name, isDisk) }
	return m.steps(
		func() error { return lock.SetStopped(false) },
		func() error {
			return m.eachFile(s.path, goes, func(name string) error {
				if path := filepath.Join(s.path, name); keepAs == "" || path != raftctl.Path(s.path) {
					return os.Remove(path)
				}
				return os.Rename(raftctl.Path(s.path), filepath.Join(s.path, keepAs))
			})
		},
		func() error {
			if !isDisk {
				_ = os.Remove(LogsDirectory(s.path)) // a dedicated controller's is empty
			}
			return nodedir.Sync(s.path)
		},
		func() error { return nodedir.Remove(s.path, nodedir.Properties) },
	)
}

// cleanUp removes the copies of moves that were not committed, and identities that a restore has brought back.
func (m *metadataRelocation) cleanUp(p *metadataPlan, locks map[*metadataSite]*nodedir.Dir) error {
	var steps []func() error
	for _, s := range p.abandoned {
		steps = append(steps, func() error {
			staging := filepath.Join(s.path, nodedir.Incoming)
			if !p.hasOutlivedSource(staging) {
				return errors.Join(datadir.RemoveAll(staging), nodedir.Sync(s.path))
			}
			kept := unusedPath(staging)
			m.config.Logger.Warn("setting aside the copy of an interrupted move whose source is lost; the node does not use it", "kept_as", kept)
			return errors.Join(os.Rename(staging, kept), nodedir.Sync(s.path))
		})
	}
	if p.current == nil { // its replacement takes the move from the labels
		steps = append(steps, func() error { return m.relabel(p, p.movedTo, nil) })
	}
	for _, s := range p.outdated {
		kept := filepath.Base(unusedPath(filepath.Join(s.path, nodedir.Outdated)))
		m.config.Logger.Warn("setting aside metadata from before a move; it cannot be used again", "directory", s.path, "moved_to", p.movedTo, "kept_as", kept)
		record := moveRecord{owner: p.owner, move: p.latest, from: s.path, to: p.movedTo}
		steps = append(steps,
			func() error { return writeMovedOnce(s, record) },
			func() error {
				if !m.becomesDisk(s) {
					return nil
				}
				label := s.firstLabel()
				label.move, label.metadataDir = p.latest, p.movedTo
				return rewriteLabel(s.path, *label)
			},
			func() error { return m.retire(s, locks[s], kept) })
	}
	if err := m.steps(steps...); err != nil {
		return fmt.Errorf("server: cannot remove an old copy of the metadata in %s: %w", cmp.Or(slices.Concat(p.abandoned, p.outdated)...).path, err)
	}
	return nil
}

// writeMovedOnce keeps a record that the directory has. A new one is backdated, because a mark of ringlog disk replace
// must be newer than the move, not than its discovery.
func writeMovedOnce(s *metadataSite, r moveRecord) error {
	if s.moved != nil && s.moved.owner == r.owner && s.moved.move.count >= r.move.count {
		return nil
	}
	if err := nodedir.ReplaceFile(s.path, nodedir.Moved, r.text()); err != nil {
		return err
	}
	return os.Chtimes(filepath.Join(s.path, nodedir.Moved), time.Time{}, time.Unix(1, 0))
}
