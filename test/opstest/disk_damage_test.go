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

// corrupt overwrites one byte of a file at each position.
func corrupt(t testing.TB, path string, positions ...int64) {
	t.Helper()
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	must(t, err)
	for _, position := range positions {
		_, err = file.WriteAt([]byte("?"), position)
		must(t, err)
	}
	must(t, file.Close())
}

func TestDrainFailsOnWhatItCannotSave(t *testing.T) {
	t.Parallel()
	s, n, dirs := startBrokerWithDisks(t)
	s.fillSegments("orders", "")
	s.run("disk move orders --to "+dirs[1], "")
	must(t, n.Stop())
	files := segmentFiles(t, "orders", dirs[1])
	corrupt(t, files[1], 5_000, 600_000)
	orphan := filepath.Join(dirs[2], "logs", strings.Repeat("ab", 16))
	must(t, os.CopyFS(orphan, os.DirFS(filepath.Dir(files[0]))))
	n.Argv = append(n.Argv, "--set", "ringlog.scrub.bytes.per.second=0")
	must(t, n.Start(t.Context()))

	s.failsAtTimeout("disk drain "+dirs[2], filepath.Base(orphan))
	for _, command := range []string{"disk drain " + dirs[1], "disk drain " + dirs[1], "disk move orders --to " + dirs[0]} {
		output, err := s.exec(s.argv(command))
		if err == nil || strings.Contains(output, "can be removed") || !strings.Contains(output, "orders-0") ||
			!strings.Contains(output, "2 ranges within offsets "+strings.TrimLeft(filepath.Base(files[1])[:20], "0")) {
			t.Fatalf("%s: %v\n%s", command, err, output)
		}
	}
}

func TestDrainRepairsFromAReplica(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s := newSite(t, "ringlog.disk.free.min.bytes=0", "ringlog.scrub.bytes.per.second=0")
	n := s.Nodes[0]
	second := n.DataDir + "b"
	setDisks(n, n.DataDir, second)
	must(t, s.Start(t.Context()))
	s.fillSegments("orders", "")
	s.run(fmt.Sprintf("disk move orders --to %s --broker %d", second, n.ID), "")
	must(t, n.Stop())
	corrupt(t, segmentFiles(t, "orders", second)[0], 12) // the leader epoch, which no checksum covers
	must(t, n.Start(t.Context()))
	must(t, s.AwaitInSync(t.Context()))

	output := s.run(fmt.Sprintf("disk drain %s --broker %d", second, n.ID), "can be removed")
	if !strings.Contains(output, "corrupt offsets 0 to") {
		t.Fatalf("the damage is not named:\n%s", output)
	}
	s.eventually("cluster status", "is healthy")
	must(t, n.Stop())
	if output, err := s.exec(append(s.argv("")[:1], "dump", "--verify", "--data-dir", n.DataDir)); err != nil {
		t.Errorf("after the repair: %v\n%s", err, output)
	}
}

// The other replicas seem intact. Their corruption is found only when they supply the first.
func TestRepairFindsTheCorruptionOfItsSources(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s := startSite(t, "ringlog.scrub.bytes.per.second=0")
	s.fillSegments("orders", "")
	must(t, s.AwaitInSync(t.Context()))
	must(t, s.Stop())
	removeSegment(t, segmentFiles(t, "orders", s.Nodes[0].DataDir), 0, ".*")
	flipBit(t, "orders", 20, s.Nodes[1].DataDir)
	flipBit(t, "orders", 80, s.Nodes[2].DataDir)
	must(t, s.Start(t.Context()))

	s.awaitTotal("ringlog_engine_damaged_ranges", 0)
	s.eventually("consume orders --until end --json", fmt.Sprintf(`"offset":%d,`, fourSegments-1))
	s.expectRecords("orders", fourSegments)
	s.eventually("cluster status", "is healthy")
}

func TestOutdatedCopyOfAMovedLogStaysOffline(t *testing.T) {
	testenv.SoakOnly(t)
	for name, c := range map[string]struct {
		cluster, soak, together bool
		disks, restored         int
	}{
		"a data disk":                    {disks: 3, restored: 1, soak: true},
		"the metadata disk":              {disks: 3},
		"both online disks":              {disks: 3, together: true},
		"the only online disk":           {disks: 2},
		"the only online disk of a node": {disks: 2, cluster: true, soak: true},
	} {
		t.Run(name, func(t *testing.T) {
			if c.soak {
				testenv.SoakOnly(t)
			}
			t.Parallel()
			s, n, dirs := newBrokerWithDisks(t, c.disks, c.cluster)
			restored, current := dirs[c.restored], dirs[c.disks-1]
			snapshots := []string{restored}
			if c.together {
				snapshots = dirs[:2]
			}
			restart := func() {
				t.Helper()
				must(t, n.Stop())
				must(t, n.Start(t.Context()))
			}
			s.run("topic create orders -p 1", "")
			s.run("disk move orders --to "+restored, "")
			s.fill("orders", 10, 1)
			n.Pause() // a snapshot of a running broker has the same run as the other disks after a kill
			for _, dir := range snapshots {
				must(t, os.CopyFS(dir+".snapshot", os.DirFS(dir)))
			}
			n.Resume()
			s.run("disk move orders --to "+current, "moved")
			s.fill("orders", 10, 1)
			n.Kill()
			for _, dir := range snapshots {
				must(t, errors.Join(os.RemoveAll(dir), os.Rename(dir+".snapshot", dir)))
				hideCopy(t, dir)
			}
			mount := unmount(t, current)
			must(t, n.Start(t.Context()))

			for range 2 { // the first startup must not erase the evidence
				if output, err := s.exec(append(s.argv("consume orders --until end"), "--timeout", "300ms")); err == nil {
					t.Fatalf("the outdated copy is served:\n%q", output)
				}
				s.awaitRemedy("logs-withheld", "Mount "+current)
				restart()
			}
			setDisks(n, dirs[:c.disks-1]...)
			if restart(); c.disks > 2 && !c.together { // a witness knows that the copy is outdated
				s.awaitRemedy("logs-withheld", "`ringlog disk accept "+restored+"`")
				_, err := s.exec(append(s.argv("")[:1], "disk", "accept", restored))
				must(t, err)
				restart()
			}
			s.fill("orders", 1, 1)
			s.expectRecords("orders", 11)

			// Each copy now has records that the other lacks.
			mount()
			setDisks(n, dirs...)
			restart()
			s.awaitRemedy("logs-withheld", "move "+current)
			if len(segmentFiles(t, "orders", restored)) == 0 || len(segmentFiles(t, "orders", current)) == 0 {
				t.Fatal("one of the copies was deleted")
			}
			must(t, n.Stop())
			must(t, os.Rename(filepath.Dir(segmentFiles(t, "orders", current)[0]), current+".kept"))
			must(t, n.Start(t.Context()))
			s.expectRecords("orders", 11)
		})
	}
}
