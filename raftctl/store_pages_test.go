package raftctl

import (
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"os"
	"testing"

	"go.etcd.io/bbolt"
	"go.etcd.io/raft/v3/raftpb"

	"ringlog/meta"
	"ringlog/test/kit/testenv"
)

// newPageStore returns an open store that skips fsync, and a second descriptor of its file.
func newPageStore(t *testing.T, dir string, who identity) (*store, *os.File) {
	t.Helper()
	if err := create(dir, who, []int32{1}, meta.RaiseLevel{}); err != nil {
		t.Fatal(err)
	}
	s, err := openStore(dir, who)
	if err != nil {
		t.Fatal(err)
	}
	s.db.NoSync = true
	file, err := os.OpenFile(s.path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { file.Close() })
	return s, file
}

// The entries are not committed, so only the page tree shows that one is missing.
func TestFlippedBitInThePageTreeIsRejectedOrHarmless(t *testing.T) {
	dir, who := t.TempDir(), identity{1, testOptions().ClusterID}
	s, file := newPageStore(t, dir, who)
	pageBytes := int64(s.db.Info().PageSize)
	const last = 9
	var used int64
	for index := uint64(2); index <= last; index++ {
		entry := &raftpb.Entry{Index: new(index), Term: new(uint64(1)), Data: make([]byte, pageBytes/3)}
		if err := s.update(func(tx *bbolt.Tx) error { return s.append(tx, []*raftpb.Entry{entry}) }); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(s.db.View(func(tx *bbolt.Tx) error { used = tx.Size(); return nil }), s.close()); err != nil {
		t.Fatal(err)
	}
	whole := readWhole(t, s.path)
	store := func(at int64, value byte) {
		if _, err := file.WriteAt([]byte{value}, at); err != nil {
			t.Fatal(err)
		}
	}
	rejected := 0
	stride := testenv.Volume[int64](4, 1) // the bits rotate from byte to byte and from page to page
	for page := firstDataPage * pageBytes; page < used; page += pageBytes {
		for at := page; at < page+128; at++ {
			for bit := (at + page/pageBytes) % stride; bit < 8; bit += stride {
				store(at, whole[at]^1<<bit)
				opened, err := openStore(dir, who)
				if errors.Is(err, ErrCorrupt) {
					rejected++
					continue
				}
				if err != nil {
					t.Fatalf("byte %d, bit %d: %v", at, bit, err)
				}
				for index := uint64(2); index <= last; index++ {
					if entries, err := opened.Entries(index, index+1, 1<<20); err != nil || len(entries) != 1 {
						t.Fatalf("byte %d, bit %d: the file opened without entry %d: %v", at, bit, index, err)
					}
				}
				opened.db.Close()
			}
			store(at, whole[at])
		}
	}
	if rejected == 0 {
		t.Error("no flipped bit was rejected")
	}
}

// A log grows at its end and is truncated at either end, through trees of every depth.
func TestCheckPagesAcceptsWhatBboltWrites(t *testing.T) {
	s, file := newPageStore(t, t.TempDir(), identity{1, testOptions().ClusterID})
	defer s.db.Close()
	random := rand.New(rand.NewPCG(1, 2))
	key := func(index int) []byte { return binary.BigEndian.AppendUint64(nil, uint64(index)) }
	first, end, depth := 0, 0, 0
	for step := range testenv.Volume(300, 1000) {
		err := s.db.Update(func(tx *bbolt.Tx) (err error) {
			log := tx.Bucket(bucketLog)
			depth = max(depth, log.Stats().Depth)
			for range 1 + random.IntN(3) {
				action := random.IntN(3)
				for range random.IntN(1 << random.IntN(11)) {
					switch {
					case action == 0:
						err = errors.Join(err, log.Put(key(end), make([]byte, random.IntN(1<<random.IntN(14)))))
						end++
					case first == end:
					case action == 1:
						err = errors.Join(err, log.Delete(key(first)))
						first++
					default:
						end--
						err = errors.Join(err, log.Delete(key(end)))
					}
				}
			}
			return err
		})
		if err := errors.Join(err, s.db.View(func(tx *bbolt.Tx) error { return checkPages(tx, file) })); err != nil {
			t.Fatalf("step %d: %v", step, err)
		}
	}
	if depth < 3 {
		t.Errorf("the deepest tree had %d levels", depth)
	}
}
