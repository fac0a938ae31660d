package faulttest

import (
	"testing"

	"ringlog/engine/disk"
	"ringlog/test/kit/testenv"
)

// The guarantees of the matrix hold when each shard has one descriptor, so that most writes open their segment first.
func TestMatrixWithOneDescriptor(t *testing.T) {
	p := newPools()
	begin, err := newBase(p)
	if err != nil {
		t.Fatal(err)
	}
	for _, shards := range []int{1, 8} {
		begin.layout = layout{shards: shards, filesOpenLimit: 1}
		for n, c := range trials() {
			quick := c.trial.phase == atWork && c.trial.fault.rule.Err != nil &&
				(c.trial.file.name == "Segment" || c.trial.operation == disk.SyncFilesystem)
			if !quick && !testenv.Soak() {
				continue
			}
			if _, err := c.trial.run(p, begin, uint64(n)); err != nil {
				t.Errorf("%d shards, %s: %v", shards, &c.trial, err)
				p = newPools()
			}
		}
	}
	if err := p.close(); err != nil {
		t.Error(err)
	}
}
