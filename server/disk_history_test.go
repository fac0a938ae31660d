package server

import (
	"os"
	"path/filepath"
	"testing"

	"ringlog/meta"
)

func TestDiskNamesTheHistoryThatItServed(t *testing.T) {
	two, apply := levelTwo(t)
	image, dir := apply(two, meta.RaiseLevel{Level: meta.LevelMax}, meta.SkipProducerIDs{Count: 16777300}), t.TempDir()
	if servedOtherHistory(dir, image) {
		t.Error("a new disk has served another history")
	}
	for text, other := range map[string]bool{"16777300\n": false, "16777301\n": true, "": true, "x": true} {
		mustSucceed(t, os.WriteFile(filepath.Join(dir, "ringlog.history"), []byte(text), 0o600))
		if servedOtherHistory(dir, image) != other {
			t.Errorf("%q counts as another history: %t", text, !other)
		}
	}
	mustSucceed(t, writeHistory(dir, "16777300\n"))
	mustSucceed(t, os.MkdirAll(filepath.Join(dir, historyName+".new", "in-the-way"), 0o700))
	if err := writeHistory(dir, "16777301\n"); err == nil || !servedOtherHistory(dir, image) {
		t.Errorf("a failed update leaves the earlier history: %v", err)
	}
}
