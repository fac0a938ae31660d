package server

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"ringlog/internal/base/fsinfo"
	"ringlog/meta"
	"ringlog/server/internal/nodedir"
	"ringlog/test/kit/testenv"
)

// movingNode is a standalone broker with the topic t, which has a record in each of two partitions.
type movingNode struct {
	*testing.T
	clusterID string
}

func newMovingNode(t *testing.T, settings string) movingNode {
	enterTempDir(t)
	s := start(t, disksConfig(t, settings))
	fillTopic(t, s, "t", 2, 1)
	stop(t, s)
	return movingNode{t, s.identity.clusterID}
}

// expectIn starts the node, and checks that only dir has the metadata afterwards.
func (n movingNode) expectIn(dir, settings string) *Server {
	n.Helper()
	s := start(n.T, disksConfig(n.T, settings))
	expectEnds(n.T, s, "t", "1 1")
	stop(n.T, s)
	if s.identity.clusterID != n.clusterID || !samePath(s.config.DataDir, dir) {
		n.Fatalf("%s: cluster %s in %s, want %s in %s", settings, s.identity.clusterID, s.config.DataDir, n.clusterID, dir)
	}
	for name, want := range map[string][]string{nodedir.Properties: {dir + "/" + nodedir.Properties}, "metadata.db": {dir + "/metadata.db"}, nodedir.Incoming: nil} {
		if found, _ := filepath.Glob("?/" + name); !slices.Equal(found, want) {
			n.Fatalf("%s: found %v, want %v", settings, found, want)
		}
	}
	return s
}

func (n movingNode) expectFailure(settings, want string) {
	n.Helper()
	config := disksConfig(n.T, settings)
	s, err := Start(n.Context(), config)
	if err == nil {
		stop(n.T, s)
	}
	config.EnsureDefaults()
	if _, predicted := config.Layout(); err == nil || !strings.Contains(err.Error(), want) || predicted == nil {
		n.Fatalf("%s: %v, and Layout has %v; want %q", settings, err, predicted, want)
	}
}

// backUp returns a function that replaces a directory by its present contents.
func (n movingNode) backUp(dir string) (restore func()) {
	saved := n.TempDir()
	mustSucceed(n.T, os.CopyFS(saved, os.DirFS(dir)))
	return func() { mustSucceed(n.T, errors.Join(os.RemoveAll(dir), os.CopyFS(dir, os.DirFS(saved)))) }
}

func (n movingNode) warning(settings string) string {
	config := disksConfig(n.T, settings)
	config.EnsureDefaults()
	for _, w := range config.Warnings(n.Context()) {
		if w.Setting == metadataDirSetting && w.Severe {
			return w.Problem + "; " + w.Remedy
		}
	}
	return ""
}

func TestMetadataFollowsTheSetting(t *testing.T) {
	n := newMovingNode(t, "log.dirs=a")
	mustSucceed(t, os.WriteFile("a/notes", nil, 0o600))
	mustSucceed(t, os.WriteFile("a/metadata.db.before-rejoin", nil, 0o600))
	for _, step := range []struct{ settings, dir string }{
		{"log.dirs=a metadata.log.dir=m", "m"},
		{"log.dirs=a", "a"},
		{"log.dirs=a,b metadata.log.dir=b", "b"}, // a new disk
		{"log.dirs=a,b", "b"},
		{"log.dirs=a,b metadata.log.dir=m", "m"},
		{"log.dirs=a,b metadata.log.dir=n", "n"},
		{"log.dirs=a,b,n", "n"}, // it becomes a disk
		{"log.dirs=a,b,m,n metadata.log.dir=a/sub", "a"},
	} {
		config := disksConfig(t, step.settings)
		config.EnsureDefaults()
		layout, err := config.Layout()
		if mustSucceed(t, err); !samePath(step.dir, layout.MetadataMove) && (layout.MetadataMove != "" || !samePath(step.dir, layout.MetadataDir)) {
			t.Errorf("%s: predicted %+v", step.settings, layout)
		}
		if w := n.warning(step.settings); w != "" {
			t.Errorf("%s: %s", step.settings, w)
		}
		s := n.expectIn(step.dir, step.settings)
		if s.found.interrupted || len(s.disks.offlineDisks())+len(s.disks.givenUp) > 0 {
			t.Errorf("%s: interrupted: %t, disks: %+v", step.settings, s.found.interrupted, s.disks.diskPlan)
		}
		for _, from := range []string{"a", step.dir} {
			found, err := InspectLayout(from)
			if mustSucceed(t, err); !samePath(found.MetadataDir, step.dir) || found.Disks[0].Path != absolute("a") || found.Disks[0].Err != nil {
				t.Errorf("%s: from %s tools find %+v", step.settings, from, found)
			}
		}
		for _, path := range []string{"a/notes", step.dir + "/metadata.db.before-rejoin"} {
			_, err := os.Stat(path)
			mustSucceed(t, err)
		}
	}
}

func TestMetadataMoveIsInterruptedAtEachStep(t *testing.T) {
	for _, c := range []struct{ before, after, target string }{
		{"log.dirs=a", "log.dirs=a metadata.log.dir=m", "m"},
		{"log.dirs=a,b", "log.dirs=a,b metadata.log.dir=b", "b"},
		{"log.dirs=b,c metadata.log.dir=a", "log.dirs=b,c", "b"},
	}[:testenv.Volume(1, 3)] {
		n := newMovingNode(t, c.before)
		mustSucceed(t, os.WriteFile("a/"+nodedir.LockName, []byte("1         \nserving\n"), 0o600)) // as after a kill
		saved, interruption := t.TempDir(), errors.New("killed")
		mustSucceed(t, os.CopyFS(saved, os.DirFS(".")))
		for steps, err := 0, interruption; err != nil && !t.Failed(); steps += testenv.Volume(7, 1) {
			for _, next := range []string{"kept", "changed back", "target unmounted"}[:testenv.Volume(2, 3)] {
				t.Run(fmt.Sprintf("%s after %d steps, %s", c.after, steps, next), func(t *testing.T) {
					n, root := movingNode{t, n.clusterID}, absolute(".")
					defer func() {
						dirs, _ := filepath.Glob("?")
						for _, dir := range dirs {
							mustSucceed(t, os.RemoveAll(dir))
						}
						mustSucceed(t, os.CopyFS(root, os.DirFS(saved)))
					}()
					config, left := disksConfig(t, c.after), steps
					config.EnsureDefaults()
					_, err = (&metadataRelocation{config: &config, nodeID: 1, interrupt: func() error {
						if left--; left < 0 {
							return interruption
						}
						return nil
					}}).run()
					if err != nil && !errors.Is(err, interruption) {
						defer func() { err = nil }()
						t.Fatal(err)
					}
					_, missing := os.Stat("a/" + nodedir.Moved)
					if _, readErr := ReadOwner("a"); (readErr == nil) != (missing != nil) {
						t.Errorf("committed: %t, but reading the source gives %v", missing == nil, readErr)
					}
					dir, settings := c.target, c.after
					if next == "changed back" {
						dir, settings = "a", c.before+" metadata.log.dir=a"
					}
					if next == "target unmounted" && missing == nil {
						mount := unmount(t, c.target)
						n.expectFailure(c.before, "no directory has it")
						n.expectFailure(c.after, "no directory has it")
						mount()
					}
					if next == "changed back" && missing != nil { // nothing leads to a target that is not configured
						_ = os.RemoveAll("m")
					}
					if s := n.expectIn(dir, settings); !s.found.interrupted {
						t.Error("the move hides that the last run was killed")
					}
					for _, name := range []string{"metadata.db", nodedir.Properties, nodedir.Medium} {
						if _, err := os.Stat(filepath.Join("a", nodedir.MoveBackup, name)); (err == nil) != (dir != "a") {
							t.Errorf("the metadata is in %s, and the backup's %s: %v", dir, name, err)
						}
					}
				})
			}
		}
	}
}

func TestMetadataOutlivesTheTargetOfItsMove(t *testing.T) {
	const moved, backup = "log.dirs=a metadata.log.dir=m", "a/" + nodedir.MoveBackup
	n := newMovingNode(t, "log.dirs=a")
	n.expectIn("m", moved)
	mustSucceed(t, os.RemoveAll("m"))
	n.expectFailure(moved, "copy the files in "+absolute(backup))
	mustSucceed(t, os.CopyFS("m", os.DirFS(backup)))
	if !hasOutdatedMetadata("m") {
		t.Error("the backup does not count as restored, so revoked tokens would work again")
	}
	if s, err := Start(t.Context(), disksConfig(t, moved)); err == nil {
		stop(t, s)
		t.Fatal("the older users and ACLs apply without consent")
	}
	mustSucceed(t, AcceptDiskCopies("a"))
	n.expectIn("m", moved)
	n.expectIn("a", "log.dirs=a")
	if _, err := os.Stat(backup); err == nil {
		t.Error("the backup stays after the metadata has returned")
	}
}

func TestMetadataFromBeforeAMoveIsNotUsed(t *testing.T) {
	const moved = "log.dirs=a,b metadata.log.dir=m"
	n := newMovingNode(t, "log.dirs=a,b")
	restoreA := n.backUp("a")
	n.expectIn("m", moved)

	mount := unmount(t, "m")
	for range 2 {
		for _, settings := range []string{moved, "log.dirs=a,b", "log.dirs=a,b metadata.log.dir=a"} {
			n.expectFailure(settings, "was in "+absolute("m"))
		}
		restoreA()
	}
	for _, dirs := range []string{"a", "a,b"} {
		if layout, err := InspectLayout(dirs); err == nil {
			t.Errorf("tools use %s for %s", layout.MetadataDir, dirs)
		}
	}
	mount()

	for i, c := range []struct{ settings, dir string }{{moved, "m"}, {"log.dirs=a,b metadata.log.dir=a", "a"}} {
		if restoreA(); i > 0 { // a restore that leaves other files alone
			mustSucceed(t, os.WriteFile("a/"+nodedir.Outdated+"-1", nil, 0o600))
		}
		mustSucceed(t, AcceptDiskCopies("a"))
		config := disksConfig(t, c.settings)
		config.EnsureDefaults()
		if layout, err := config.Layout(); err != nil || !samePath(layout.MetadataDir, "m") || !slices.Equal(layout.OutdatedMetadata, []string{absolute("a")}) {
			t.Errorf("%s: predicted %+v, %v", c.settings, layout, err)
		}
		if s := n.expectIn(c.dir, c.settings); !s.disks.disks[0].restored() || s.identity.move.count == 0 {
			t.Errorf("%s: %+v with %+v", c.settings, s.disks.disks[0], s.identity)
		}
		if kept, _ := filepath.Glob("a/" + nodedir.Outdated + "*"); len(kept) != i+1 {
			t.Errorf("%s: kept %v", c.settings, kept)
		}
	}
}

func TestMovedMetadataIsLost(t *testing.T) {
	n := newMovingNode(t, "log.dirs=a,b")
	restoreA, restoreB := n.backUp("a"), n.backUp("b")
	n.expectIn("b", "log.dirs=a,b metadata.log.dir=b")
	restoreB()
	n.expectFailure("log.dirs=a,b metadata.log.dir=b", "set metadata.log.dir to an empty directory")
	n.expectFailure("log.dirs=a,b metadata.log.dir=m", "ringlog disk replace "+absolute("m"))

	restoreLabel := n.backUp("a")
	restoreA() // all directories are from one moment
	n.expectIn("a", "log.dirs=a,b")

	restoreLabel()
	restoreB()
	mustSucceed(t, errors.Join(os.Mkdir("m", 0o700), MarkDiskReplaced("m")))
	for range 2 {
		s := start(t, disksConfig(t, "log.dirs=a,b metadata.log.dir=m"))
		if unlisted, _ := s.countUnlistedLogs(); unlisted != 2 {
			t.Errorf("%d logs are kept", unlisted)
		}
		stop(t, s)
	}
}

func TestOnlyDiskIsRestoredToBeforeAMove(t *testing.T) {
	const moved = "log.dirs=a metadata.log.dir=m"
	n := newMovingNode(t, "log.dirs=a")
	restore := n.backUp("a")
	n.expectIn("m", moved)
	restore()
	s := start(t, disksConfig(t, moved))
	expectEnds(t, s, "t", "offline offline")
	stop(t, s)
	mustSucceed(t, AcceptDiskCopies("a"))
	n.expectIn("m", moved)

	// Nothing shows a restore while the metadata is unmounted. The two histories are not mixed afterwards.
	restore()
	unmount(t, "m")
	n.expectIn("m", moved)
	mustSucceed(t, errors.Join(os.RemoveAll("m"), os.Rename("m.unmounted", "m")))
	n.expectFailure(moved, "last used with other metadata")
}

func TestTargetRestoredToTheMiddleOfAMove(t *testing.T) {
	const moved = "log.dirs=a metadata.log.dir=m"
	n := newMovingNode(t, "log.dirs=a")
	config := disksConfig(t, moved)
	config.EnsureDefaults()
	var restore func()
	_, err := (&metadataRelocation{config: &config, nodeID: 1, interrupt: func() error {
		if _, err := os.Stat("a/" + nodedir.Moved); err == nil && restore == nil {
			restore = n.backUp("m")
		}
		return nil
	}}).run()
	mustSucceed(t, err)
	n.expectIn("m", moved)
	restore()
	n.expectFailure(moved, "no directory has it")
}

func TestCopyOutlivesTheSourceOfAMove(t *testing.T) {
	const moved = "log.dirs=a metadata.log.dir=m"
	n := newMovingNode(t, "log.dirs=a metadata.log.dir=s")
	config, killed := disksConfig(t, moved), errors.New("killed")
	config.EnsureDefaults()
	_, err := (&metadataRelocation{config: &config, nodeID: 1, interrupt: func() error {
		if _, err := os.Stat("s/" + nodedir.Moved); err == nil {
			return killed
		}
		return nil
	}}).run()
	if !errors.Is(err, killed) {
		t.Fatal(err)
	}
	mustSucceed(t, os.RemoveAll("s"))
	n.expectFailure(moved, "move the files in "+absolute("m/"+nodedir.Incoming))
	restoreA, restoreM := n.backUp("a"), n.backUp("m")

	files, _ := filepath.Glob("m/" + nodedir.Incoming + "/*")
	for _, file := range files {
		mustSucceed(t, os.Rename(file, "m/"+filepath.Base(file)))
	}
	n.expectIn("m", moved)

	restoreA()
	restoreM()
	mustSucceed(t, MarkDiskReplaced("m"))
	stop(t, start(t, disksConfig(t, moved)))
	_, err = os.Stat("m/" + nodedir.Incoming + "-1/metadata.db")
	mustSucceed(t, err)
}

func TestMetadataStaysWhereItCannotMove(t *testing.T) {
	n := newMovingNode(t, "log.dirs=a,b")
	mustSucceed(t, errors.Join(os.Mkdir("x", 0o700), os.WriteFile("x/notes", nil, 0o600)))
	for dir, want := range map[string]string{"x": "it has notes", ".": "one contains the other", "unmounted/m": "cannot write to"} {
		if got := n.warning("log.dirs=a,b metadata.log.dir=" + dir); !strings.Contains(got, want) {
			t.Errorf("%s: %q, want %q", dir, got, want)
		}
	}
	n.expectIn("a", "log.dirs=a,b metadata.log.dir=x")
	n.expectFailure("log.dirs=b metadata.log.dir=x", "it has notes")

	mount := unmount(t, "b")
	if got := n.warning("log.dirs=a,b metadata.log.dir=b"); !strings.Contains(got, "is offline") {
		t.Errorf("with the target unmounted: %q", got)
	}
	stop(t, start(t, disksConfig(t, "log.dirs=a,b metadata.log.dir=b")))
	mount()

	mustSucceed(t, os.WriteFile("a/"+nodedir.Moved, []byte("torn"), 0o600))
	n.expectFailure("log.dirs=a,b", "cannot tell whether")
	mustSucceed(t, os.Remove("a/"+nodedir.Moved))

	mustSucceed(t, os.CopyFS("copy", os.DirFS("b")))
	n.expectFailure("log.dirs=copy metadata.log.dir=m", "whose metadata was in")
	for settings, want := range map[string]error{"node.id=2": ErrWrongNode, "": ErrLocked} {
		lock, err := lockDirectory("a")
		mustSucceed(t, err)
		if _, err := Start(t.Context(), disksConfig(t, "log.dirs=a,b metadata.log.dir=b "+settings)); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
		mustSucceed(t, lock.Release())
	}

	id, err := readIdentity("a")
	id.level = meta.FeatureDisks.Level()
	mustSucceed(t, errors.Join(err, id.write("a")))
	if got := n.warning("log.dirs=a,b metadata.log.dir=m"); !strings.Contains(got, "startup raises the level") {
		t.Errorf("below the floor: %q", got)
	}
	n.expectFailure("log.dirs=b metadata.log.dir=m", "whose metadata was in")
	n.expectIn("a", "log.dirs=a,b metadata.log.dir=m")
	if _, err := os.Stat("m"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the target was touched: %v", err)
	}
}

func TestDiskThatMissedAMoveReturnsWithoutARestart(t *testing.T) {
	testenv.SoakOnly(t)
	newMovingNode(t, "log.dirs=a,b")
	mount := unmount(t, "b")
	s := start(t, disksConfig(t, "log.dirs=a,b metadata.log.dir=m"))
	defer stop(t, s)
	mount()
	mustSucceed(t, s.disks.identifyReturnedDisk(1))
	waitUntil(t, "the disk to return", func() bool { return len(s.disks.offlineDisks()) == 0 })
}

func TestMoveWithAnOfflineDiskWithholdsOnlyRestoredLogs(t *testing.T) {
	for restored, want := range map[bool]int{false: 0, true: 1} {
		n := newMovingNode(t, "log.dirs=a,b")
		requireMedia(t)
		if restored {
			n.backUp("a")()
		}
		unmount(t, "b")
		s := start(t, disksConfig(t, "log.dirs=a,b metadata.log.dir=m"))
		if stop(t, s); len(s.disks.locations.withheld) != want || !samePath(s.config.DataDir, "m") {
			t.Errorf("restored: %t; withheld %v with the metadata in %s", restored, s.disks.locations.withheld, s.config.DataDir)
		}
	}
}

// The plan takes a directory that responds late for an empty one, and is made without its lock.
func TestSourceOfACommittedMoveIsNotOpened(t *testing.T) {
	dir := t.TempDir()
	id, err := openIdentity(dir, 1, randomness)
	record := moveRecord{owner: id.directoryID, move: moveID{1, 1}, from: dir, to: "/m"}
	mustSucceed(t, errors.Join(err, nodedir.ReplaceFile(dir, nodedir.Moved, record.text())))
	if _, err := openIdentity(dir, 1, randomness); err == nil || !strings.Contains(err.Error(), "has moved to /m") {
		t.Errorf("got %v", err)
	}
}

func TestOldLabelDoesNotLeadToACopyThatWasLeftBehind(t *testing.T) {
	const copied = "log.dirs=a,b metadata.log.dir=n"
	n := newMovingNode(t, "log.dirs=a,b metadata.log.dir=m")
	restoreB := n.backUp("b")
	mustSucceed(t, os.CopyFS("n", os.DirFS("m")))
	stop(t, start(t, disksConfig(t, copied)))
	restoreB()
	unmount(t, "n")
	n.expectFailure(copied, "was last used with the metadata in "+absolute("n"))
}

func TestTargetLastsAsLongAsTheSource(t *testing.T) {
	shortestFirst := []fsinfo.Info{{Volatile: true}, {Overlay: true}, {}}
	for i, from := range shortestFirst {
		for j, to := range shortestFirst {
			if err := checkLasts("m", from, to); (err != nil) != (j < i) {
				t.Errorf("from %+v to %+v: %v", from, to, err)
			}
		}
	}
}

func TestMoveFilesMatchTheFixtures(t *testing.T) {
	identityText, identityErr := nodedir.ReadSmall("testdata/moved/m/" + nodedir.Properties)
	labelText, labelErr := nodedir.ReadSmall("testdata/moved/a/" + nodedir.Label)
	recordText, recordErr := nodedir.ReadSmall("testdata/moved/a/" + nodedir.Moved)
	id, parseErr := parseIdentity(identityText)
	label, parseLabelErr := parseLabel(labelText)
	record, readErr := readMoveRecord("testdata/moved/a")
	mustSucceed(t, errors.Join(identityErr, labelErr, recordErr, parseErr, parseLabelErr, readErr))
	if want := (moveID{1, 0xab}); id.move != want || label.move != want || record.move != want {
		t.Errorf("%+v, %+v, %+v", id, label, record)
	}
	if id.text() != identityText || label.text() != labelText || record.text() != recordText {
		t.Errorf("written again:\n%s\n%s\n%s", id.text(), label.text(), record.text())
	}
}
