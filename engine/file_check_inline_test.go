package engine

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"ringlog/engine/disk"
	"ringlog/engine/disk/portable"
	"ringlog/engine/segment"
	"ringlog/record"
)

var (
	appendSizes   = map[string]int{"small": 100, "large": 700 << 10}
	appendConfigs = map[string]LogConfig{"durable": {}, "relaxed": {FlushMessages: 1000}}
)

// remoteDisk is a real directory that poses as a remote file system.
type remoteDisk struct {
	disk.Disk
	t *testing.T
}

func (d remoteDisk) Info() disk.Info {
	info := d.Disk.Info()
	info.Remote = true
	return info
}

func (d remoteDisk) Find(directory, name string) disk.FileStatus {
	d.t.Errorf("the shard waits for the server to look up %s/%s", directory, name)
	return disk.FileStatus{Err: errNoStatus}
}

// onRemoteDisk is an option of usedRig.
func onRemoteDisk(t *testing.T, r *rig) {
	r.opened = func() (disk.Disk, error) {
		d, err := portable.New(r.root, portable.Options{Workers: 4})
		if err == nil {
			r.realDisks = append(r.realDisks, d)
		}
		return remoteDisk{d, t}, err
	}
}

// usedRig has a log in a real directory whose older records are in no journal, and that has just been checked.
func usedRig(t *testing.T, config LogConfig, options ...func(*testing.T, *rig)) *rig {
	r := newRig(t)
	for _, apply := range options {
		apply(t, r)
	}
	r.config = config
	r.tune = func(o *Options) {
		checkingFiles(o)
		o.JournalBytes = 4 << 20
	}
	for range 2 {
		if r.step != nil {
			r.close()
		}
		r.start()
		r.step.EnableStaging()
		r.open()
		r.fill(3, 1000)
	}
	return r
}

// forEachChangedSegment calls check for every kind of append, right after every mistake.
func forEachChangedSegment(t *testing.T, check func(t *testing.T, prepare func() *rig, bytes int), options ...func(*testing.T, *rig)) {
	changes := maps.Clone(mistakes)
	changes["directory removed"] = func(path string) error { return os.RemoveAll(filepath.Dir(path)) }
	changes["directory renamed"] = func(path string) error { return os.Rename(filepath.Dir(path), filepath.Dir(path)+".away") }
	for change, apply := range changes {
		for size, bytes := range appendSizes {
			for durability, config := range appendConfigs {
				t.Run(fmt.Sprint(change, ",", size, ",", durability), func(t *testing.T) {
					t.Parallel()
					check(t, func() *rig {
						r := usedRig(t, config, options...)
						if err := apply(filepath.Join(r.root, r.log.active.path())); err != nil {
							t.Fatal(err)
						}
						return r
					}, bytes)
				})
			}
		}
	}
}

// acknowledges appends a batch without letting a periodic check become due.
func (r *rig) acknowledges(batch record.Batch) bool {
	p := r.submit(batch)
	r.settle()
	return p.answered == 1 && p.Appends[0].Err == nil
}

func TestNoAppendIsAcknowledgedAfterItsSegmentWasChanged(t *testing.T) {
	forEachChangedSegment(t, func(t *testing.T, prepare func() *rig, bytes int) {
		r := prepare()
		r.now += lookupInterval
		if r.acknowledges(batchOf(1, 1, bytes, 1)) || !errors.Is(r.log.Failure(), ErrCorrupt) {
			t.Errorf("the append is acknowledged, or the log's failure is %v", r.log.Failure())
		}
	})
}

func TestRemoteSegmentIsCheckedOutsideTheShard(t *testing.T) {
	forEachChangedSegment(t, func(t *testing.T, prepare func() *rig, bytes int) {
		r := prepare()
		if r.acknowledges(batchOf(1, 1, bytes, 1)) || !errors.Is(r.log.Failure(), ErrCorrupt) {
			t.Errorf("the append is acknowledged, or the log's failure is %v", r.log.Failure())
		}
	}, onRemoteDisk)
}

// The clock stands still, so no periodic check can release an append that its own check has left waiting.
func TestRemoteDiskAcknowledgesEveryAppendInOrder(t *testing.T) {
	for durability, config := range appendConfigs {
		config.SegmentBytes = 64 << 10
		r := usedRig(t, config, onRemoteDisk)
		first := r.log.next.offset
		var appends []*produced
		for i := range 100 { // they arrive at every stage of a check and of a roll
			appends = append(appends, r.submit(batchOf(uint64(i), 1, 100+i%4*5000, 1)))
			for range i % 7 {
				if err := r.step.Turn(); err != nil {
					t.Fatal(err)
				}
			}
		}
		r.settle()
		for i, p := range appends {
			if a := p.Appends[0]; p.answered != 1 || a.Err != nil || a.BaseOffset != first+int64(i) {
				t.Fatalf("%s, append %d: %d responses, offset %d, %v", durability, i, p.answered, a.BaseOffset, a.Err)
			}
		}
		last := r.submit(batchOf(1, 1, 100, 1))
		if r.close(); last.answered != 1 || last.Appends[0].Err != nil {
			t.Errorf("%s, at a shutdown: %d responses, %v", durability, last.answered, last.Appends[0].Err)
		}
	}
}

// holds reports whether a file that still has a name contains the data.
func (r *rig) holds(data []byte) (found bool) {
	err := filepath.WalkDir(r.root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || found {
			return err
		}
		content, err := os.ReadFile(path)
		found = bytes.Contains(content, data)
		return err
	})
	if err != nil {
		r.Fatal(err)
	}
	return found
}

func TestAppendAboveTheLookupBudgetIsNotLostWithItsSegment(t *testing.T) {
	forEachChangedSegment(t, func(t *testing.T, prepare func() *rig, bytes int) {
		for _, stop := range []bool{true, false} {
			r := prepare()
			r.step.shards[0].fileCheck.spentUntil = time.Hour
			batch := batchOf(0x5a5a, 1, bytes, 1)
			records := append([]byte(nil), batch[len(batch)-90:]...)
			if r.holds(records) {
				t.Fatal("the batch is like an older one")
			}
			if !r.acknowledges(batch) {
				continue
			}
			if stop {
				_ = r.step.Close(t.Context()) // it reports the poisoned log
			} else {
				r.crash()
			}
			r.start()
			r.pass(time.Second)
			if !r.holds(records) {
				t.Errorf("stopped cleanly %t: no file has the acknowledged batch", stop)
			}
		}
	})
}

const noStaging = "this system cannot map a staging file; the test runs on Linux 5.14 and later"

func TestNoAppendIsLostWithTheJournalOrTheStagingFile(t *testing.T) {
	for _, name := range []string{segment.JournalName(0), segment.StageName(0)} {
		for mistake, apply := range mistakes {
			r := usedRig(t, appendConfigs["relaxed"])
			if r.step.shards[0].stage.file.memory == nil {
				t.Skip(noStaging)
			}
			if err := apply(filepath.Join(r.root, name)); err != nil {
				t.Fatal(err)
			}
			r.now += lookupInterval
			batch := batchOf(0x5a5a, 1, 100, 1)
			records := append([]byte(nil), batch[len(batch)-90:]...)
			if r.acknowledges(batch) && !r.holds(records) {
				t.Errorf("%s was %s: no file has the acknowledged batch", name, mistake)
			}
		}
	}
}

func TestLookupDoesNotAllocate(t *testing.T) {
	r := usedRig(t, appendConfigs["relaxed"])
	s := r.step.shards[0]
	if n := testing.AllocsPerRun(10, func() { s.fileCheck.spentUntil = 0; s.fileCheck.lookUpFiles(r.log) }); n > 0 && s.disk.Info().Direct {
		t.Errorf("%v allocations", n)
	}
}

// routineChanges are what backup tools and administrators do to every file, without changing a byte.
var routineChanges = map[string]func(path string) error{
	"touch": func(path string) error { return os.Chtimes(path, time.Unix(1e9, 0), time.Unix(1e9, 0)) },
	"chmod": func(path string) error { return os.Chmod(path, 0o640) },
	"chown": func(path string) error { return os.Chown(path, os.Getuid(), os.Getgid()) },
	"link":  func(path string) error { return errors.Join(os.Link(path, path+"~"), os.Remove(path+"~")) },
	"read":  func(path string) error { _, err := os.ReadFile(path); return err },
}

func TestOnlyChangedContentIsReported(t *testing.T) {
	changes := maps.Clone(routineChanges)
	changes["overwrite"] = func(path string) error {
		if filepath.Base(path) != segment.ManifestName {
			return nil
		}
		content, err := os.ReadFile(path)
		return errors.Join(err, os.WriteFile(path, make([]byte, len(content)), 0), routineChanges["touch"](path))
	}
	for name, apply := range changes {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r, all := checkedRig(t)
			r.pass(scrubFirst + 2*DefaultFileCheckInterval) // the first scrub writes log.meta
			var messages strings.Builder
			s := r.step.shards[0]
			s.logger = slog.New(slog.NewTextHandler(&messages, &slog.HandlerOptions{Level: slog.LevelWarn}))
			version := r.log.meta.version
			err := filepath.WalkDir(r.root, func(path string, entry fs.DirEntry, err error) error {
				if err != nil || entry.IsDir() {
					return err
				}
				return apply(path)
			})
			if err != nil {
				t.Fatal(err)
			}
			r.pass(2 * DefaultFileCheckInterval)
			if changed := name == "overwrite"; (messages.Len() > 0) != changed || (r.log.meta.version != version) != changed {
				t.Errorf("%s: log.meta went from version %d to %d, with these messages: %s", name, version, r.log.meta.version, &messages)
			}
			r.expectAfterCrash(append(all, r.fill(1, 10)...))
		})
	}
}
