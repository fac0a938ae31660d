package server

import (
	"os"
	"testing"

	"ringlog/internal/adminwire"
)

func TestSalvageThatIsNotReplayedMayBeTheOnlyCopy(t *testing.T) {
	one := adminwire.SalvageCount{Entries: 1}
	for _, counts := range []adminwire.SalvageCounts{{Unresolved: one}, {Accepted: one}, {Interrupted: one}, {Unconfirmed: one}, {UnreadDisks: 1}} {
		if !mayHoldOnlyCopy(counts) {
			t.Errorf("a node with %+v counts as evacuated", counts)
		}
	}
	if mayHoldOnlyCopy(adminwire.SalvageCounts{Evicted: one}) {
		t.Error("an evicted entry counts as a copy")
	}
}

func TestControllerThatHadDataDisksIsNotEvacuated(t *testing.T) {
	s := Server{config: new(resolved)}
	s.config.DataDir = t.TempDir()
	if err := os.Mkdir(LogsDirectory(s.config.DataDir), 0o700); err != nil || !s.controllerIsEvacuated() {
		t.Fatalf("a controller without logs is not evacuated: %v", err)
	}
	if s.identity.disks = "recorded"; s.controllerIsEvacuated() {
		t.Error("a former broker counts as evacuated")
	}
}
