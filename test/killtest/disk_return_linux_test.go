package killtest

import (
	"context"
	"errors"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"

	"ringlog/internal/adminwire"
	"ringlog/test/kit/loopfs"
	"ringlog/test/kit/testenv"
)

// TestDiskReturnsWithoutARestart breaks one of three loop devices under acks=all load, and repairs it. An unmount succeeds
// only if the broker has closed everything on the disk.
func TestDiskReturnsWithoutARestart(t *testing.T) {
	t.Parallel()
	repaired := func(fault func(*loopfs.FileSystem)) func(*diskSite) {
		return func(s *diskSite) {
			fault(s.victim)
			s.awaitDisk(adminwire.DiskOffline)
			s.awaitOthersServing()
			s.victim.Remount()
		}
	}
	fail, unmount, readOnly := repaired((*loopfs.FileSystem).Fail), repaired((*loopfs.FileSystem).Detach), repaired((*loopfs.FileSystem).ReadOnly)
	for _, c := range []struct {
		name  string
		nodes int
		kind  loopfs.Kind
		fault func(*diskSite)
	}{
		{"cluster ext4 fails", 3, loopfs.Ext4, fail},
		{"cluster xfs fails twice", 3, loopfs.XFS, func(s *diskSite) { fail(s); s.awaitWhole(); s.awaitProgress(); fail(s) }},
		{"cluster ext4 unmounted", 3, loopfs.Ext4, unmount},
		{"cluster ext4 mounted late", 3, loopfs.Ext4, (*diskSite).mountLate},
		{"standalone ext4 fails", 1, loopfs.Ext4, fail},
		{"standalone ext4 read-only", 1, loopfs.Ext4, readOnly},
		{"standalone xfs unmounted", 1, loopfs.XFS, unmount},
		{"standalone xfs mounted late", 1, loopfs.XFS, (*diskSite).mountLate},
	} {
		t.Run(c.name, func(t *testing.T) {
			testenv.SoakOnly(t)
			s := startDiskSite(t, c.nodes, c.kind)
			load := startLoad(t, s.subjects, rand.New(rand.NewPCG(4, 4)))
			t.Cleanup(load.stop)
			s.awaitProgress()
			c.fault(s)
			s.awaitWhole()
			s.awaitProgress()
			load.finish()
			s.await("a healthy broker", func(context.Context) error {
				response, err := http.Get("http://" + s.node.Admin + "/healthz")
				if err == nil && response.Body.Close() == nil && response.StatusCode != http.StatusOK {
					err = errors.New(response.Status)
				}
				return err
			})
			s.verify()
			t.Log(totals(s.subjects))
		})
	}
}

// mountLate starts the broker without the victim, as after a reboot, and mounts it afterwards.
func (s *diskSite) mountLate() {
	s.node.Kill()
	s.victim.Remount()
	s.victim.Detach()
	s.must(s.node.Start(s.t.Context()))
	s.awaitDisk(adminwire.DiskOffline)
	if status := s.run(1, "cluster", "status", "--json"); strings.Contains(status, "logs-withheld") {
		s.t.Errorf("logs are withheld: %s", status)
	}
	s.victim.Remount()
}
