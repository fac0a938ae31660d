package blackbox

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"ringlog/record"
	"ringlog/test/kit/faultfs"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

const noMount = "mounting a file system needs root with CAP_SYS_ADMIN; run the test so: %v"

func TestMorePartitionsThanDescriptors(t *testing.T) {
	descriptors, partitions := testenv.Volume(384, 1024), testenv.Volume[int32](400, 1100)
	limited := filepath.Join(t.TempDir(), "limited")
	if err := os.WriteFile(limited, fmt.Appendf(nil, "#!/bin/sh\nulimit -n %d\nexec %q \"$@\"\n", descriptors, ringlogtest.Binary(t)), 0o700); err != nil {
		t.Fatal(err)
	}
	s := &stage{T: t, topic: "orders", broker: ringlogtest.Start(t, ringlogtest.Options{Binary: limited})}
	s.create(partitions)
	s.dial().mustProduceToAll(partitions, batchSized(1))
	s.broker.Kill()
	s.broker.Restart()
	for _, p := range s.dial().produceToAll(partitions, batchSized(1)) {
		expect(s, "offset after a restart", p.BaseOffset, 1)
	}
	s.broker.Stop()
}

func TestNearlyEmptyPartitionIsSmall(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	s.fill(1)
	s.broker.Stop()
	files, _ := filepath.Glob(filepath.Join(s.broker.DataDirectory, "logs", "*", "*"))
	used := int64(0)
	for _, name := range append(files, filepath.Dir(files[0])) {
		var status syscall.Stat_t
		expect(s, name, syscall.Stat(name, &status), nil)
		used += status.Blocks * 512
	}
	if used > 64<<10 {
		t.Errorf("one record takes %d bytes", used)
	}
}

// syncfs does not reach a FUSE server, so each segment must get its own fsync.
func TestEveryFileIsSyncedOnFUSE(t *testing.T) {
	files := faultfs.New(t)
	s := &stage{T: t, topic: "orders", broker: ringlogtest.Start(t, ringlogtest.Options{DataDirectory: files.Path})}
	const partitions = 20
	s.create(partitions)
	s.dial().mustProduceToAll(partitions, batchSized(1))
	files.Fail(faultfs.Flush, "*.log", syscall.EIO)
	expect(s, "SIGTERM", syscall.Kill(s.broker.PID(), syscall.SIGTERM), nil) // trims the journal
	s.await("every segment is synced", func() bool { return files.Met() >= partitions })
	s.broker.Bury()

	before := files.Met()
	s.broker.Launch()
	s.await("recovery syncs segments", func() bool { return files.Met() > before })
	s.broker.Bury()
}

// ramfs reports zero blocks.
func TestVolatileFileSystemOfUnknownSize(t *testing.T) {
	directory := t.TempDir()
	if err := syscall.Mount("none", directory, "ramfs", 0, ""); err != nil {
		t.Skipf(noMount, err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(directory, syscall.MNT_DETACH) })
	s := &stage{T: t, topic: "orders", broker: ringlogtest.Start(t, ringlogtest.Options{DataDirectory: directory})}
	s.create(1)
	expect(s, "produce", kerr.ErrorForCode(s.dial().produce(9, batchOf(record.BuilderOptions{}, 1)).ErrorCode), nil)
	expect(s, "warning", strings.Contains(s.broker.Log(), "tmpfs"), true)
}
