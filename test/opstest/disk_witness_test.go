package opstest

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ringlog/test/kit/testenv"
)

// unmount leaves an empty directory in the place of a disk, and returns a function that puts it back.
func unmount(t testing.TB, dir string) (mount func()) {
	t.Helper()
	must(t, errors.Join(os.Rename(dir, dir+".unmounted"), os.Mkdir(dir, 0o700)))
	return func() { must(t, errors.Join(os.Remove(dir), os.Rename(dir+".unmounted", dir))) }
}

// forgetMedium removes the proof that a directory is not a restored copy.
func forgetMedium(t testing.TB, dir string) {
	t.Helper()
	must(t, os.Remove(filepath.Join(dir, "ringlog.medium")))
}

func TestQuorumTellsAFailedDiskFromARestoredOne(t *testing.T) {
	t.Parallel()
	s := newSite(t, "ringlog.disk.free.min.bytes=0")
	n := s.Nodes[0]
	dirs := []string{n.DataDir, n.DataDir + "b", n.DataDir + "c"}
	setDisks(n, dirs[:2]...)
	must(t, s.Start(t.Context()))
	move := func(to string) { s.run(fmt.Sprintf("disk move orders --to %s --broker %d", to, n.ID), "") }
	s.createOn("orders", n.ID)
	move(dirs[0])
	s.fill("orders", 10, 1)

	n.Kill()
	mount := unmount(t, dirs[1])
	forgetMedium(t, dirs[0])
	must(t, n.Start(t.Context()))
	s.expectRecords("orders", 10)

	// Both online disks are restored, so they agree with each other.
	must(t, n.Stop())
	mount()
	setDisks(n, dirs...)
	must(t, n.Start(t.Context()))
	n.Pause()
	for _, dir := range dirs[:2] {
		must(t, os.CopyFS(dir+".snapshot", os.DirFS(dir)))
	}
	n.Resume()
	move(dirs[2])
	s.fill("orders", 10, 1)
	n.Kill()
	for _, dir := range dirs[:2] {
		must(t, errors.Join(os.RemoveAll(dir), os.Rename(dir+".snapshot", dir)))
		hideCopy(t, dir)
	}
	unmount(t, dirs[2])
	must(t, n.Start(t.Context()))
	if output, err := s.exec(append(s.argv("consume orders --until end"), "--timeout", "300ms")); err == nil {
		t.Fatalf("the outdated copy is served:\n%q", output)
	}
	s.awaitRemedy("logs-withheld", "Mount "+dirs[2])
}

func TestRestoreToBeforeADiskWasAddedIsNoAddition(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s := startSite(t, "ringlog.disk.free.min.bytes=0")
	n := s.Nodes[0]
	first, second := n.DataDir, n.DataDir+"b"
	s.createOn("orders", n.ID)
	s.fill("orders", 10, 1)
	must(t, n.Stop())
	must(t, os.CopyFS(first+".snapshot", os.DirFS(first)))
	setDisks(n, first, second)
	must(t, n.Start(t.Context()))
	s.run(fmt.Sprintf("disk move orders --to %s --broker %d", second, n.ID), "")
	s.fill("orders", 10, 1)
	must(t, n.Stop())
	must(t, errors.Join(os.RemoveAll(first), os.Rename(first+".snapshot", first)))
	unmount(t, second)
	for range 2 { // the second startup finds the mount point formatted
		must(t, n.Start(t.Context()))
		s.awaitRemedy("logs-withheld", "Mount "+second)
		must(t, n.Stop())
	}
	must(t, errors.Join(os.RemoveAll(second), os.Rename(second+".unmounted", second)))
	must(t, n.Start(t.Context()))
	s.awaitRemedy("logs-withheld", "move "+first)
}

func TestStandaloneBrokerServesWithoutItsSecondDisk(t *testing.T) {
	t.Parallel()
	s, n, dirs := newBrokerWithDisks(t, 2, false)
	s.createTopic("orders", 1)
	s.run("disk move orders --to "+dirs[0], "")
	s.fill("orders", 10, 1)

	// One record cannot be read.
	must(t, n.Stop())
	locations := filepath.Join(dirs[1], "ringlog.locations")
	must(t, errors.Join(os.Rename(locations, locations+"~"), os.Mkdir(locations, 0o700)))
	must(t, n.Start(t.Context()))
	must(t, errors.Join(os.Remove(locations), os.Rename(locations+"~", locations)))

	// The disk is offline, but its record of moves can be read.
	must(t, n.Stop())
	forgetMedium(t, dirs[0])
	must(t, os.RemoveAll(filepath.Join(dirs[1], "logs")))
	must(t, n.Start(t.Context()))
	s.expectRecords("orders", 10)

	must(t, n.Stop())
	forgetMedium(t, dirs[0])
	unmount(t, dirs[1])
	setDisks(n, dirs[0], dirs[1], dirs[0]+"c") // a new disk vouches for nothing
	must(t, n.Start(t.Context()))
	s.awaitRemedy("logs-withheld", "`ringlog disk accept "+dirs[0]+"`")
	_, err := s.exec(append(s.argv("")[:1], "disk", "accept", dirs[0]))
	must(t, err)
	must(t, n.Stop())
	must(t, n.Start(t.Context()))
	s.expectRecords("orders", 10)
}

// A standalone broker cannot notice this restore until the real disk is mounted.
func TestDiskReturnsAfterItsMountPointWasUsed(t *testing.T) {
	t.Parallel()
	s, n, dirs := newBrokerWithDisks(t, 1, false)
	first, second := dirs[0], dirs[0]+"b"
	s.createTopic("orders", 1)
	s.fill("orders", 10, 1)
	must(t, n.Stop())
	must(t, os.CopyFS(first+".snapshot", os.DirFS(first)))
	setDisks(n, first, second)
	must(t, n.Start(t.Context()))
	s.run("topic create later -p 1", "")
	for _, topic := range []string{"orders", "later"} {
		s.run("disk move "+topic+" --to "+second, "")
		s.fill(topic, 10, 1)
	}
	n.Kill()
	must(t, errors.Join(os.RemoveAll(first), os.Rename(first+".snapshot", first)))
	unmount(t, second)
	must(t, n.Start(t.Context()))
	s.fill("orders", 30, 1)
	s.run("topic create hidden -p 1", "")
	s.run("disk move hidden --to "+second, "")
	s.fill("hidden", 5, 1)
	must(t, n.Stop())
	must(t, errors.Join(os.Rename(second, second+".hidden"), os.Rename(second+".unmounted", second)))
	for range 2 {
		must(t, n.Start(t.Context()))
		s.awaitRemedy("logs-withheld", "move "+first)
		s.awaitRemedy("logs-lost", "a mount hides")
		must(t, n.Stop())
	}
	stale, err := filepath.Glob(filepath.Join(first, "logs", strings.Repeat("?", 32)))
	if must(t, err); len(stale) != 1 {
		t.Fatalf("the restored disk has the logs %v", stale)
	}
	must(t, os.Rename(stale[0], first+".stale"))
	setDisks(n, first, second, second+".hidden")
	must(t, n.Start(t.Context()))
	s.awaitRemedy("logs-unlisted", "cluster logs list")
	s.run("cluster logs adopt later", "")
	s.eventually("cluster status", "is healthy")
	for topic, records := range map[string]int{"orders": 20, "later": 10, "hidden": 5} {
		s.expectRecords(topic, records)
	}
}
