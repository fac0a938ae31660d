package server

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"ringlog/meta"
	"ringlog/server/internal/nodedir"
)

func TestDiskNamesTheHistoryThatItServed(t *testing.T) {
	two, apply := levelTwo(t)
	create := meta.CreateTopics{Topics: []meta.NewTopic{{Name: "a", ID: meta.TopicID{1}, LogIDs: []meta.LogID{{1, 1}}, Replicas: [][]int32{{1}}}}}
	remove, restart := meta.DeleteTopics{IDs: []meta.TopicID{{1}}}, meta.StartBroker{ID: 1, PreviousEpoch: markOf(1, two).epoch}
	early := apply(two, create)
	served := apply(early, meta.RaiseLevel{Level: meta.LevelMax}, meta.SkipProducerIDs{Count: 16777300})
	current, trusting := apply(served, restart, meta.SkipProducerIDs{Count: 1}, remove), among(nil)
	for name, c := range map[string]struct {
		text    string
		current *meta.Image
		foreign bool
	}{
		"an earlier state":              {historyText(1, served, trusting), current, false},
		"before the first restart":      {historyText(1, apply(early, meta.RaiseLevel{Level: meta.LevelMax}), trusting), current, false},
		"another restart":               {historyText(1, apply(served, meta.SkipProducerIDs{Count: 2}), trusting), current, true},
		"found foreign before":          {historyText(1, current, among(recordedDeletions(current))), current, true},
		"level 2, only down":            {historyText(1, early, trusting), apply(early, remove), false},
		"level 2, another registration": {historyText(1, apply(early, restart), trusting), apply(early, remove), true},
		"empty":                         {"", current, true},
		"stored":                        {"16777300 0\n", current, false},
		"stored, with a deletion":       {"16777300 0\n01000000000000000000000000000000\n", current, true},
	} {
		var want []meta.LogID
		if c.foreign {
			want = append(want, c.current.Tombstones()[0].DeletionID())
		}
		if got := deletionsForeignTo(c.text, 1, c.current); !slices.Equal(got, want) {
			t.Errorf("%s: %v, want %v", name, got, want)
		}
	}
}

func TestDiskOfAnOlderReleaseIsJudgedByItsMetadata(t *testing.T) {
	two, apply := levelTwo(t)
	stored := apply(two, meta.CreateTopics{Topics: []meta.NewTopic{{Name: "a", ID: meta.TopicID{1}, LogIDs: []meta.LogID{{1, 1}}, Replicas: [][]int32{{1}}}}})
	s, remove := unstartedServer(t, t.TempDir()), meta.DeleteTopics{IDs: []meta.TopicID{{1}}}
	s.found.stored = stored
	if ids := s.disks.readHistories(apply(stored, remove)); len(ids) > 0 {
		t.Errorf("a node that was only down keeps %v", ids)
	}
	if ids := s.disks.readHistories(apply(stored, meta.StartBroker{ID: 1, PreviousEpoch: markOf(1, stored).epoch}, remove)); len(ids) != 1 {
		t.Errorf("a restored node keeps %v", ids)
	}
}

func TestHistoryIsWrittenInPlaceButNotIntoAnotherDirectory(t *testing.T) {
	dir := t.TempDir()
	lock, err := lockDirectory(dir)
	mustSucceed(t, err)
	defer lock.Release()
	mustSucceed(t, writeHistory(lock, "100 0\n"))
	mustSucceed(t, os.MkdirAll(filepath.Join(dir, "ringlog.history.new", "in-the-way"), 0o700))
	mustSucceed(t, writeHistory(lock, "2 0\n"))
	mustSucceed(t, os.Remove(filepath.Join(dir, nodedir.LockName)))
	if err := writeHistory(lock, "3 0\n"); !errors.Is(err, errDirectoryGone) {
		t.Errorf("writing without the lock: %v", err)
	}
	if text, err := os.ReadFile(filepath.Join(dir, "ringlog.history")); err != nil || string(text) != "2 0\n" {
		t.Errorf("the file has %q: %v", text, err)
	}
}
