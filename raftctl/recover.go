package raftctl

import (
	"fmt"

	"go.etcd.io/bbolt"

	"ringlog/meta"
	"ringlog/raftctl/raftnode"
)

// Survivor is the metadata store of a stopped node that is to take over its cluster. To replace the store, call
// KeepOld, Stage and Commit. Only Commit changes metadata.db, atomically, and each step may be repeated.
type Survivor struct {
	*meta.SurvivorHistory
	// LastTerm is the term of the last entry, whose index is that of Image.
	LastTerm uint64
	// Committed is the metadata after the last entry that is known to be committed. It has every meta.Revision that the
	// node has shown to anyone.
	Committed *meta.Image

	dir  string
	who  identity
	term uint64 // the highest that the node has seen
}

// ReadSurvivor reads the whole log of the store in dir, which must be that node's. It changes nothing.
func ReadSurvivor(dir string, nodeID int32, clusterID string) (*Survivor, error) {
	v := &Survivor{dir: dir, who: identity{nodeID: nodeID, clusterID: clusterID}}
	s := &store{path: Path(dir)}
	err := s.read(func(tx *bbolt.Tx) error {
		if err := s.load(tx, v.who); err != nil {
			return err
		}
		v.term = s.hard.GetTerm()
		return v.replay(s, tx, func() {})
	})
	if err != nil {
		return nil, err
	}
	return v, nil
}

// LastShared returns the latest state of the stored log whose revisions quorum has, or nil if that was compacted or is unknown.
func (v *Survivor) LastShared(quorum *meta.Image) (shared *meta.Image, err error) {
	again, s := &Survivor{who: v.who}, &store{path: Path(v.dir)}
	err = s.read(func(tx *bbolt.Tx) error {
		if err := s.load(tx, v.who); err != nil {
			return err
		}
		return again.replay(s, tx, func() {
			if quorum.HasChangesOf(again.Image) {
				shared = again.Image
			}
		})
	})
	return shared, err
}

// replay calls visit after the snapshot and after each entry.
func (v *Survivor) replay(s *store, tx *bbolt.Tx, visit func()) error {
	stored, err := get(tx.Bucket(bucketState), keySnapshot, decodeSnapshot)
	if err != nil {
		return s.corrupt(err.Error())
	}
	image, err := meta.DecodeImage(stored.image)
	if err != nil {
		return fmt.Errorf("%s: %w", s.path, asCorrupt(err))
	}
	v.SurvivorHistory, v.LastTerm = meta.NewSurvivorHistory(v.who.nodeID, image), stored.at.term
	v.Committed = image
	visit()
	for index := stored.at.index + 1; index <= s.last; index++ {
		key := entryKey(index)
		entry, err := openEntry(key, tx.Bucket(bucketLog).Get(key))
		if err != nil {
			return s.corrupt(err.Error())
		}
		content, err := raftnode.Decode(entry)
		if err != nil {
			return asCorrupt(err)
		}
		v.Append(index, content.Command)
		v.LastTerm = entry.GetTerm()
		if index <= s.hard.GetCommit() {
			v.Committed = v.Image
		}
		visit()
	}
	return nil
}

// OldPath is where KeepOld puts its copy.
func (v *Survivor) OldPath() string { return Path(v.dir) + ".before-recovery" }

// KeepOld makes a durable copy of the store.
func (v *Survivor) KeepOld() error { return keepCopy(Path(v.dir), v.OldPath()) }

// Stage writes a store that starts from the recovered image, under a temporary name.
func (v *Survivor) Stage(recovery meta.Recovery, image *meta.Image) error {
	at := position{index: image.Index, term: recovery.Advance(v.term, 1)}
	return stageStore(v.dir, v.who, snapshot{at: at, voters: raftnode.ConfState(image).Voters, image: meta.AppendImage(nil, image)})
}

// Commit replaces the store by the staged one.
func (v *Survivor) Commit() error { return commitStore(v.dir) }
