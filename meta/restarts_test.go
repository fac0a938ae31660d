package meta

import (
	"fmt"
	"os"
	"slices"
	"testing"
)

func TestRestartsTellAForkWithoutRevisions(t *testing.T) {
	base := applyAll(t, revisedCluster(t), SkipProducerIDs{Count: 5})
	own, other := applyAll(t, base, SkipProducerIDs{Count: 7}), applyAll(t, base, SkipProducerIDs{Count: 9})
	if !other.LacksRegistrationsOf(own) || !own.LacksRegistrationsOf(other) || !base.LacksRegistrationsOf(own) {
		t.Error("a restart of another history goes unnoticed")
	}
	later := own
	for range restartsMax - 1 {
		later = applyAll(t, later, SkipProducerIDs{Count: 1})
	}
	if later.LacksRegistrationsOf(own) || later.LacksRegistrationsOf(revisedCluster(t)) {
		t.Error("an earlier state counts as another history")
	}
	if len(later.restarts) != restartsMax || !later.LacksRestart(base.LastRestart()) {
		t.Errorf("%d restarts are retained", len(later.restarts))
	}
	unfinalized := applyAll(t, NewImage(), FormatCluster{ClusterID: "c"}, JoinCluster{ID: 1, PeerAddress: "a:1"}, RaiseLevel{Level: 2}, SkipProducerIDs{Count: 1})
	if hasRestarts(unfinalized) {
		t.Error("a restart is recorded before the finalization")
	}
}

func TestRestartsFixture(t *testing.T) {
	image := applyAll(t, revisedCluster(t), SkipProducerIDs{Count: 5}, SkipProducerIDs{Count: 1 << 30})
	var section encoder
	encodeRestarts(&section, image)
	if want, err := os.ReadFile("testdata/restarts-8.hex"); err != nil || fmt.Sprintf("%x\n", section.dst) != string(want) {
		t.Errorf("the stored format changed (%v): %x", err, section.dst)
	}
	if decoded, err := DecodeImage(AppendImage(nil, image)); err != nil || !slices.Equal(decoded.restarts, []Restart{5, 5 + 1<<30}) {
		t.Errorf("the restarts are read differently: %v", err)
	}
}
