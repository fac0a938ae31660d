package server

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"ringlog/meta"
)

func TestDiskNamesTheHistoryThatItServed(t *testing.T) {
	two, apply := levelTwo(t)
	create := meta.CreateTopics{Topics: []meta.NewTopic{{Name: "a", ID: meta.TopicID{1}, LogIDs: []meta.LogID{{1, 1}}, Replicas: [][]int32{{1}}}}}
	remove, restart := meta.DeleteTopics{IDs: []meta.TopicID{{1}}}, meta.StartBroker{ID: 1, PreviousEpoch: registrationOf(1, two)}
	early := apply(two, create)
	served := apply(early, meta.RaiseLevel{Level: meta.LevelMax}, meta.SkipProducerIDs{Count: 16777300})
	current, trusting := apply(served, restart, meta.SkipProducerIDs{Count: 1}, remove), among(nil)
	for name, c := range map[string]struct {
		text    string
		current *meta.Image
		foreign bool
	}{
		"an earlier state":              {historyText(1, served, trusting), current, false},
		"another restart":               {historyText(1, apply(served, meta.SkipProducerIDs{Count: 2}), trusting), current, true},
		"found foreign before":          {historyText(1, current, among(recordedDeletions(current))), current, true},
		"level 2, only down":            {historyText(1, early, trusting), apply(early, remove), false},
		"level 2, another registration": {historyText(1, apply(early, restart), trusting), apply(early, remove), true},
		"empty":                         {"", current, true},
		"stored":                        {"16777300 5\n", current, false},
		"stored, with a deletion":       {"16777300 5\n01000000000000000000000000000000\n", current, true},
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

func TestFailedUpdateLeavesNoEarlierHistory(t *testing.T) {
	dir := t.TempDir()
	mustSucceed(t, writeHistory(dir, "1 1\n"))
	mustSucceed(t, os.MkdirAll(filepath.Join(dir, "ringlog.history.new", "in-the-way"), 0o700))
	if writeHistory(dir, "2 2\n") == nil {
		t.Error("no error is reported")
	}
	if text, err := os.ReadFile(filepath.Join(dir, "ringlog.history")); err != nil || len(text) > 0 {
		t.Errorf("the file has %q: %v", text, err)
	}
}
