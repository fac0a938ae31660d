package server

import (
	"errors"
	"os"
	"syscall"
	"testing"
)

func TestMoveFinishesWithoutRoomForTheBackup(t *testing.T) {
	const moved, backup = "log.dirs=a metadata.log.dir=m", "a/" + moveBackupName
	killed := errors.New("killed")
	for name, c := range map[string]struct {
		fullAfter string
		results   []error // of the steps from then on
	}{
		"before its directory":     {"a/" + labelName, []error{nil, syscall.ENOSPC, nil}},
		"before the renames":       {backup, []error{syscall.ENOSPC, nil}},
		"after the renames":        {backup + "/" + mediumName, []error{syscall.EDQUOT, nil}},
		"killed while deleting it": {backup + "/" + mediumName, []error{syscall.ENOSPC, nil, nil, killed}},
	} {
		t.Run(name, func(t *testing.T) {
			n := newMovingNode(t, "log.dirs=a")
			config, want := disksConfig(t, moved), c.results[len(c.results)-1]
			config.EnsureDefaults()
			_, err := (&metadataRelocation{config: &config, nodeID: 1, interrupt: func() (result error) {
				if _, err := os.Stat(c.fullAfter); err == nil && len(c.results) > 0 {
					result, c.results = c.results[0], c.results[1:]
				}
				return result
			}}).run()
			if !errors.Is(err, want) {
				t.Fatalf("got %v, want %v", err, want)
			}
			n.expectIn("m", moved)
			if _, err := os.Stat(backup); err == nil {
				t.Error("an incomplete backup stays")
			}
		})
	}
}

func TestMoveBackupReplacesAnEarlierOne(t *testing.T) {
	const backup = "a/" + moveBackupName
	n := newMovingNode(t, "log.dirs=a")
	mustSucceed(t, errors.Join(os.Mkdir(backup, 0o700), os.WriteFile(backup+"/"+rejoinName, nil, 0o600)))
	n.expectIn("m", "log.dirs=a metadata.log.dir=m")
	if _, err := os.Stat(backup + "/" + rejoinName); err == nil {
		t.Error("the backup has a file of an earlier one")
	}
}

func TestMoveBackupCountsAsRestoredWithoutAMedium(t *testing.T) {
	n := newMovingNode(t, "log.dirs=a")
	mustSucceed(t, forgetMedium("a"))
	n.expectIn("m", "log.dirs=a metadata.log.dir=m")
	if !hasRestoredMetadata("a/" + moveBackupName) {
		t.Error("revoked tokens would work again")
	}
}
