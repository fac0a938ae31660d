package faultfs

import (
	"os"
	"path"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
)

// FileSystem is a file system that fails on command, mounted at Path.
type FileSystem struct {
	Path string

	snapshots      atomic.Bool
	snapshotVisits atomic.Int64

	mu struct {
		sync.Mutex
		rules  []rule
		bad    map[string]int64 // see BadSector
		met    int
		healed chan struct{} // closed by Heal: what hangs goes on

		writeTime time.Duration // see SlowWrites
		busyUntil time.Time
	}
}

// New mounts a file system over an empty directory until the test ends. Where that is impossible the test is
// skipped with the reason and the remedy.
func New(t testing.TB) *FileSystem {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skipf("faultfs: the test does not run as root; %s", remedy)
	}
	f := &FileSystem{Path: filepath.Join(t.TempDir(), "faulty")}
	f.mu.healed = make(chan struct{})
	behind := t.TempDir()
	if err := os.Mkdir(f.Path, 0o700); err != nil {
		t.Fatal(err)
	}
	root, err := f.root(behind)
	if err != nil {
		t.Fatal(err)
	}
	server, err := fs.Mount(f.Path, root, &fs.Options{
		MountOptions: fuse.MountOptions{DirectMountStrict: true, FsName: "faultfs", Name: "faultfs", MaxWrite: 1 << 20, DisableSplice: true},
	})
	if err != nil {
		t.Skipf("faultfs: mount: %v; %s", err, remedy)
	}
	t.Cleanup(func() {
		f.Heal()
		// A mount namespace created meanwhile, by another test or a container, has a copy of the mount. Only a forced
		// unmount ends the server before that namespace ends.
		if err := syscall.Unmount(f.Path, syscall.MNT_FORCE|syscall.MNT_DETACH); err != nil {
			t.Fatalf("faultfs: unmount: %v", err)
		}
		server.Wait()
	})
	return f
}

// root makes the node that everything hangs on.
func (f *FileSystem) root(behind string) (fs.InodeEmbedder, error) {
	made, err := fs.NewLoopbackRoot(behind)
	if err != nil {
		return nil, err
	}
	root := &node{LoopbackNode: made.(*fs.LoopbackNode), files: f}
	root.RootData.RootNode = root
	return root, nil
}

// Fail makes an operation fail on files whose names match a pattern of path.Match, until Heal.
func (f *FileSystem) Fail(operation Operation, pattern string, errno syscall.Errno) {
	f.add(rule{operation, pattern, errno})
}

// Hang makes it not be answered until Heal.
func (f *FileSystem) Hang(operation Operation, pattern string) {
	f.add(rule{operation, pattern, 0})
}

// BadSector makes the reads that cover an offset of the files with this name fail, until a write covers it.
func (f *FileSystem) BadSector(name string, offset int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.bad = map[string]int64{name: offset}
}

func (f *FileSystem) touchBadSector(operation Operation, name string, offset int64, bytes int) (touched bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	at, found := f.mu.bad[name]
	if touched = found && offset <= at && at < offset+int64(bytes); touched && operation == Write {
		delete(f.mu.bad, name)
	}
	return touched
}

// SlowWrites makes writes run one at a time and take this long each, until Heal.
func (f *FileSystem) SlowWrites(each time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.writeTime, f.mu.busyUntil = each, time.Time{}
}

func (f *FileSystem) delayWrite() {
	f.mu.Lock()
	if f.mu.writeTime == 0 {
		f.mu.Unlock()
		return
	}
	wait, healed := max(time.Until(f.mu.busyUntil), 0)+f.mu.writeTime, f.mu.healed
	f.mu.busyUntil = time.Now().Add(wait)
	f.mu.Unlock()
	select {
	case <-time.After(wait):
	case <-healed:
	}
}

func (f *FileSystem) add(r rule) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.rules = append(f.mu.rules, r)
}

// Heal ends everything that fails or hangs.
func (f *FileSystem) Heal() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.rules, f.mu.writeTime = nil, 0
	close(f.mu.healed)
	f.mu.healed = make(chan struct{})
}

// Met is how many operations have failed or hung so far.
func (f *FileSystem) Met() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.mu.met
}

// check returns what is to become of an operation on a file of one of these names; it waits as long as that hangs.
func (f *FileSystem) check(operation Operation, names ...string) syscall.Errno {
	f.mu.Lock()
	var met *rule
	for i := range f.mu.rules {
		r := &f.mu.rules[i]
		for _, name := range names {
			if is, _ := path.Match(r.pattern, name); is && r.operation == operation && met == nil {
				met = r
			}
		}
	}
	if met == nil {
		f.mu.Unlock()
		return 0
	}
	f.mu.met++
	errno, healed := met.errno, f.mu.healed
	f.mu.Unlock()
	if errno == 0 {
		<-healed
	}
	return errno
}
