package server

import (
	"errors"
	"os"
	"syscall"
	"testing"

	"ringlog/server/internal/nodedir"
)

func TestFullSourceKeepsItsBackup(t *testing.T) {
	const moved, backup = "log.dirs=a metadata.log.dir=m", "a/" + nodedir.MoveBackup
	exists := func(path string) bool { _, err := os.Stat(path); return err == nil }
	for _, fullAfter := range []string{"a/" + nodedir.Moved, backup + "/" + nodedir.Medium, backup + "/" + nodedir.Properties} {
		n := newMovingNode(t, "log.dirs=a")
		config, reserved := disksConfig(t, moved), false
		config.EnsureDefaults()
		_, err := (&metadataRelocation{config: &config, nodeID: 1, interrupt: func() error {
			if reserved = reserved || exists(backup+"/"+backupReserveName) && !exists("a/"+nodedir.Moved); exists(fullAfter) {
				return syscall.ENOSPC
			}
			return nil
		}}).run()
		if !errors.Is(err, syscall.ENOSPC) || !reserved {
			t.Fatalf("full after %s: %v, reserved before the commit: %t", fullAfter, err, reserved)
		}
		n.expectIn("m", moved)
		if !exists(backup+"/metadata.db") || !exists(backup+"/"+nodedir.Properties) || exists(backup+"/"+backupReserveName) {
			t.Errorf("full after %s: the backup is unfinished", fullAfter)
		}
	}
}

func TestMoveBackupReplacesAnEarlierOne(t *testing.T) {
	const backup = "a/" + nodedir.MoveBackup
	n := newMovingNode(t, "log.dirs=a")
	mustSucceed(t, errors.Join(os.Mkdir(backup, 0o700), os.WriteFile(backup+"/"+nodedir.Rejoin, nil, 0o600)))
	n.expectIn("m", "log.dirs=a metadata.log.dir=m")
	if _, err := os.Stat(backup + "/" + nodedir.Rejoin); err == nil {
		t.Error("the backup has a file of an earlier one")
	}
}

func TestMoveBackupCountsAsRestoredWithoutAMedium(t *testing.T) {
	n := newMovingNode(t, "log.dirs=a")
	mustSucceed(t, forgetMedium("a"))
	n.expectIn("m", "log.dirs=a metadata.log.dir=m")
	if !(&findings{dir: "a/" + nodedir.MoveBackup}).metadataIsCopy() {
		t.Error("revoked tokens would work again")
	}
}
