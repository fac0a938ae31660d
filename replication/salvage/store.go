package salvage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/engine"
	"ringlog/internal/base/datadir"
	"ringlog/internal/base/ratelog"
)

// Disk is the condition of one disk.
type Disk struct {
	// Directory holds the disk's logs. It is empty if they are not real files.
	Directory string
	Offline   bool
	// Cordoned disks hand their entries to other disks.
	Cordoned bool
	// FreeBytesMin is the free space below which logs reject writes.
	FreeBytesMin int64
}

// Limits bound the salvage of one broker.
type Limits struct {
	Bytes, AgeMillis int64
}

// Options configures a Store. All fields are required, and no function may block.
type Options struct {
	Broker int32
	// Disks returns the same disks, in the same order, at every call.
	Disks  func() []Disk
	Limits func() Limits
	// Now is this node's clock and AgreedTime the cluster's, in Unix milliseconds. Only the latter ages entries.
	Now        func() int64
	AgreedTime func() (millis int64, ok bool)
	Logger     *slog.Logger
}

// Store is the salvage of one broker. It is safe for concurrent use.
type Store struct {
	options  Options
	disks    []*storeDisk
	evicted  atomic.Int64
	failures *ratelog.Logger
	changed  chan struct{}
	// The disks that are busy with torn tails, and with evictions and drops.
	settling, evicting []atomic.Bool
	// See claimRoom.
	claims, claimedBytes atomic.Int64

	mu       sync.Mutex // never held during I/O
	entries  map[string]*header
	sequence int64
	removed  []string // see Inventory.Removed
}

type storeDisk struct {
	directory string
	listed    atomic.Bool // its directory could be read
	// changing is held while a published directory changes. One lock per disk keeps a hung disk from stopping the others.
	changing sync.Mutex
	// publishing is held from the search for a duplicate until the entry is listed. It is taken before changing.
	publishing sync.Mutex
	// reclaiming makes shards wait for the space that another one is freeing, instead of evicting more or giving up.
	reclaiming sync.Mutex
	// slots bounds the directories that are being filled. staging lists them, under Store.mu.
	slots   chan struct{}
	staging []*staging
	// holders counts the entries that take space, and releasedAt is when one last ceased to.
	holders    atomic.Int64
	releasedAt atomic.Pointer[time.Time]
	// overdue counts the drops that DropLog has left running.
	overdue atomic.Int32
	// keptFiles has the paths of the engine's kept files, under Store.mu.
	keptFiles []string
}

// NewStore lists the entries on the online disks and removes what a crash has left. It logs what it cannot read.
func NewStore(options Options) *Store {
	s := &Store{options: options, failures: ratelog.New(options.Logger, ratelog.Interval), entries: make(map[string]*header), changed: make(chan struct{}, 1)}
	for i, disk := range options.Disks() {
		d := &storeDisk{directory: disk.Directory, slots: make(chan struct{}, stagingMax)}
		if s.disks = append(s.disks, d); !disk.Offline {
			s.ListDisk(i)
		}
	}
	s.settling, s.evicting = make([]atomic.Bool, len(s.disks)), make([]atomic.Bool, len(s.disks))
	return s
}

// ListDisk adds the entries of a disk that are not listed yet. It is for a disk that is about to come online.
func (s *Store) ListDisk(disk int) {
	d := s.disks[disk]
	if d.directory == "" {
		return
	}
	names, err := os.ReadDir(d.directory)
	if err != nil {
		s.options.Logger.Error("cannot list the salvage of a disk", "directory", d.directory, "error", err)
	}
	var kept []string
	for _, name := range names {
		if engine.IsKeptFile(name.Name()) {
			kept = append(kept, filepath.Join(d.directory, name.Name()))
		}
		if err := s.load(disk, name.Name()); err != nil {
			s.options.Logger.Warn("cannot remove leftover salvage files", "directory", filepath.Join(d.directory, name.Name()), "error", err)
		}
	}
	if err == nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		d.keptFiles = kept
		d.listed.Store(true)
	}
}

func (s *Store) entry(id string) *header {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.entries[id]
}

func (s *Store) load(disk int, name string) error {
	directory := filepath.Join(s.disks[disk].directory, name)
	if strings.HasSuffix(name, stagingSuffix) && !s.disks[disk].listed.Load() { // otherwise it may be in use
		return datadir.RemoveAll(directory)
	}
	named, ok := parseDirectoryName(name)
	if known := s.entry(named.ID); !ok || known != nil && known.Directory == directory {
		return nil
	}
	h, err := inspect(directory, named)
	if err != nil {
		s.options.Logger.Error("a salvage entry is damaged; listing the records that can be read", "directory", directory, "error", err)
	}
	h.Broker, h.disk = s.options.Broker, disk
	if other := s.entry(h.ID); other != nil { // an interrupted move; either copy may have been damaged since
		if h.evicted() || !other.evicted() && other.Reason != ReasonUnknown && other.intact() {
			return discard(directory)
		}
		defer func() { _ = discard(other.Directory) }() // else the next startup does
	}
	s.put(h)
	if h.evicted() {
		return removeBatches(directory)
	}
	return nil
}

// inspect returns the header of an entry. If that is unreadable, it returns the error and one derived from the files.
func inspect(directory string, named Eviction) (*header, error) {
	h, err := readHeader(directory)
	if err != nil {
		h = &header{Eviction: named}
		if files, _ := listSegments(directory); len(files) > 0 {
			h.From = files[0].base
		}
		if info, err := os.Stat(directory); err == nil {
			h.Millis = info.ModTime().UnixMilli()
		}
		summary := newSummary(h)
		err = errors.Join(err, summary.addFiles(context.Background(), directory))
		summary.finish(0)
		h.Reason = ReasonUnknown
	}
	if h.Cause != named.Cause { // the eviction was interrupted, or found no space for the header
		h.Cause, h.AgedFrom = named.Cause, 0
	}
	h.ID, h.Directory = named.ID, directory
	return h, err
}

// intact reports whether the files still have every batch that the header describes.
func (h header) intact() bool {
	id, end := h.ID, h.To
	summary := newSummary(&h)
	return summary.addFiles(context.Background(), h.Directory) == nil && summary.finish(end) == id
}

func (s *Store) put(h *header) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !h.evicted() {
		s.disks[h.disk].holders.Add(1)
	}
	s.unlist(h.ID)
	s.entries[h.ID], s.sequence = h, max(s.sequence, h.Sequence)
}

// unlist requires mu.
func (s *Store) unlist(id string) {
	if h := s.entries[id]; h != nil && !h.evicted() {
		s.disks[h.disk].release()
	}
	delete(s.entries, id)
	s.signalChange()
}

func (d *storeDisk) release() {
	d.releasedAt.Store(new(time.Now()))
	d.holders.Add(-1)
}

// list returns all entries and evictions, oldest first.
func (s *Store) list() []*header {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.SortedFunc(maps.Values(s.entries), func(a, b *header) int { return cmp.Or(cmp.Compare(a.Sequence, b.Sequence), cmp.Compare(a.ID, b.ID)) })
}

// find returns an entry or eviction on an online disk.
func (s *Store) find(id string) (*header, error) {
	h := s.entry(id)
	if h == nil {
		return nil, fmt.Errorf("%w: %q", ErrNotFound, id)
	}
	if disk := s.options.Disks()[h.disk]; disk.Offline {
		return nil, fmt.Errorf("%w: %s", ErrUnavailable, disk.Directory)
	}
	return h, nil
}

// change calls f with a copy of an entry's header, under the lock of its disk.
func (s *Store) change(id string, f func(h *header) error) error {
	for {
		h, err := s.find(id)
		if err != nil {
			return err
		}
		d := s.disks[h.disk]
		d.changing.Lock()
		now, _ := s.find(id)
		if now == h {
			err = f(new(*h))
		}
		if d.changing.Unlock(); now == h {
			return err
		}
	}
}

// Report lists the entries and evictions from memory. It leaves Held to the caller.
func (s *Store) Report() Report {
	r, disks := Report{Evicted: s.evicted.Load()}, s.options.Disks()
	for i, d := range s.disks {
		if !d.listed.Load() && d.directory != "" {
			r.OfflineDisks = append(r.OfflineDisks, disks[i].Directory)
		}
	}
	for _, h := range s.list() {
		e := h.Eviction
		if e.Unavailable = disks[h.disk].Offline; h.evicted() {
			r.Evictions = append(r.Evictions, e)
		} else {
			r.Entries, r.Bytes = append(r.Entries, e.Entry), r.Bytes+e.Bytes
		}
	}
	return r
}

// Drop durably deletes an entry, or the record of its eviction.
func (s *Store) Drop(id string) error { return s.change(id, s.remove) }

// remove requires the lock of the entry's disk.
func (s *Store) remove(h *header) error { return s.removeAs(h, true) }

// removeAs leaves the entry's record in the metadata unless it is resolved.
func (s *Store) removeAs(h *header, resolved bool) error {
	if err := discard(h.Directory); err != nil {
		return fmt.Errorf("salvage: drop entry %s: %w", h.ID, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.unlist(h.ID); resolved {
		s.noteRemoved(h.ID)
	}
	return nil
}

// MarkReplayed durably sets Entry.Replayed, and Entry.Unconfirmed unless this call or an earlier one confirms the replay.
func (s *Store) MarkReplayed(id string, confirm bool) error {
	return s.change(id, func(h *header) error {
		if h.evicted() {
			return h.errEvicted()
		}
		h.Replayed, h.Unconfirmed = true, !confirm && !h.dispensable()
		return s.save(h)
	})
}

func (h *header) errEvicted() error {
	return fmt.Errorf("%w: %s was evicted (%s)", ErrNotFound, h.ID, h.Cause)
}

// save requires the lock of the entry's disk.
func (s *Store) save(h *header) error {
	if err := h.write(h.Directory); err != nil {
		return fmt.Errorf("salvage: update entry %s: %w", h.ID, err)
	}
	s.put(h)
	return nil
}

// discard deletes a published directory. The rename keeps a crash from leaving a part of it listed.
func discard(directory string) error {
	if err := datadir.RemoveAll(directory + stagingSuffix); err != nil {
		return err
	}
	if err := renameDurably(directory, directory+stagingSuffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return datadir.RemoveAll(directory + stagingSuffix)
}

// removeBatches leaves only the header in an entry's directory.
func removeBatches(directory string) error {
	files, err := listSegments(directory)
	for _, f := range files {
		err = errors.Join(err, os.Remove(filepath.Join(directory, f.name)))
	}
	return err
}
