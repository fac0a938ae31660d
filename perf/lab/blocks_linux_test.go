package lab

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

const noCreationTimes = "the temporary directory's file system has no creation times; the test runs on ext4, XFS and tmpfs"

func TestBlocksAreRecycledOnlyIfFilesAreReused(t *testing.T) {
	segment := make([]byte, 1<<20)
	overwrite := func(old, next string) error { return os.Rename(old, next) }
	allocate := func(old, next string) error { return errors.Join(os.WriteFile(next, segment, 0o644), os.Remove(old)) }
	for _, test := range []struct {
		want    Blocks
		deleted int64
		rolls   []func(old, next string) error
	}{
		{RecycledBlocks, 1, []func(old, next string) error{overwrite, overwrite}},
		{MixedBlocks, 1, []func(old, next string) error{overwrite, allocate}},
		{NewBlocks, 1, []func(old, next string) error{allocate}},
		{NewBlocks, 0, []func(old, next string) error{overwrite}}, // space that was allocated ahead
	} {
		r := run{job: Job{Workload: defaultWorkload("test"), Target: Target{DataDir: t.TempDir()}}}
		path := filepath.Join(r.job.DataDir, "segment")
		if err := os.WriteFile(path, segment, 0o644); err != nil {
			t.Fatal(err)
		}
		if r.allocation = watchAllocation(r.job); r.allocation.files == nil {
			t.Skip(noCreationTimes)
		}
		for _, roll := range test.rolls {
			if err := roll(path, path+"x"); err != nil {
				t.Fatal(err)
			}
			path += "x"
			r.result.Produce.BatchBytes += int64(len(segment))
			r.allocation.sample()
		}
		r.result.DeletedRecords = test.deleted
		if r.classifyBlocks(); r.result.Blocks != test.want {
			t.Errorf("got %s (%.2f recycled), want %s", r.result.Blocks, r.result.RecycledShare, test.want)
		}
	}
}
