package tiertest

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"ringlog/broker/tier"
	"ringlog/broker/tier/objstore"
	"ringlog/test/kit/ringlogtest"
)

const mismatchMetric = "ringlog_tier_store_mismatch"

// mountPoint is a symbolic link that brokers use as their store.
type mountPoint struct {
	testing.TB
	path string
}

func startMounted(t testing.TB) (s *store, at mountPoint, dir string) {
	at, dir = mountPoint{t, filepath.Join(t.TempDir(), "mount")}, t.TempDir()
	at.mount(dir)
	return open(t, objstore.Config{URL: "file://" + at.path}), at, dir
}

func (m mountPoint) mount(dir string) {
	check(m, os.Symlink(dir, m.path+".new"))
	check(m, os.Rename(m.path+".new", m.path))
}

func copyOf(t testing.TB, dir string) string {
	copied := filepath.Join(t.TempDir(), "copy")
	check(t, os.CopyFS(copied, os.DirFS(dir)))
	return copied
}

// awaitMismatch fails as soon as the leader has deleted a local record from offset kept on.
func (s *site) awaitMismatch(text string, kept int64) {
	s.Helper()
	s.awaitStatus("a reported mismatch", func(p tier.Status) bool {
		if p.LocalStart > kept {
			s.Fatalf("local records up to offset %d were deleted: %+v", p.LocalStart, p)
		}
		return strings.Contains(fmt.Sprint(p.StoreMismatch), text)
	})
}

func (s *site) take(flags ...string) error {
	_, err := s.cli(append([]string{"tier", "take"}, flags...)...)
	return err
}

// startCopy starts a standalone broker at other addresses, with the store of s.
func (s *site) startCopy(dataDirectory string) *site {
	c := *s
	c.single = ringlogtest.Start(s, ringlogtest.Options{DataDirectory: dataDirectory,
		Flags: []string{"--set", "ringlog.remote.url=" + s.store.config.URL, "--set", "ringlog.remote.endpoint=" + s.store.proxy,
			"--set", "ringlog.remote.region=" + region, "--set", "remote.log.manager.task.interval.ms=50"}})
	c.brokers, c.adminAPI = []string{c.single.Address}, c.single.AdminAddress
	c.admin, c.producer = kadm.NewClient(c.client()), c.client()
	return &c
}

func TestUnmountedStoreLosesNothing(t *testing.T) {
	t.Parallel()
	store, at, dir := startMounted(t)
	s := startSite(t, store, 1, "remote.storage.enable=true")
	s.produce(3 * perSegment)
	s.awaitStatus("the upload", func(p tier.Status) bool { return p.RemoteSegments >= 2 && p.BacklogBytes == 0 })

	at.mount(t.TempDir())
	check(t, s.alter(tiered...))
	s.produce(2 * perSegment)
	s.awaitMismatch("lacks this cluster's claim", 0)
	s.awaitCommand("the mismatch in tier status", func(output string, _ error) bool {
		return strings.Contains(output, "lacks this cluster's claim")
	}, "tier", "status", topic, "--json")
	output, err := s.cli("tier", "verify")
	s.contains(err, "exit status 1")
	s.contains(output, "store mismatch")
	s.contains(s.single.Log(), "tiered storage does not match the metadata")
	s.contains(s.single.Metric(mismatchMetric), "1")
	output, _ = s.cli("cluster", "status")
	s.contains(output, "has a tiered store that does not match the metadata")

	s.single.Stop()
	check(t, os.Remove(at.path))
	s.single.Restart()
	s.awaitMismatch("lacks this cluster's claim", 0)
	s.expectAll(0)
	if _, err := os.Lstat(at.path); err == nil {
		t.Fatal("the broker created the missing mount point")
	}

	at.mount(dir)
	s.awaitRemote()
	s.contains(s.single.Metric(mismatchMetric), "0")
	s.expectAll(0)
}

func TestOlderStoreIsTakenOnlyWithConsent(t *testing.T) {
	t.Parallel()
	store, at, dir := startMounted(t)
	s := startSite(t, store, 1, tiered...)
	s.produce(2 * perSegment)
	before := s.awaitRemote()
	check(t, s.alter("local.retention.bytes=-1"))
	s.single.Stop()
	older := copyOf(t, dir)
	s.single.Restart()
	s.produce(2 * perSegment)
	s.awaitStatus("the upload", func(p tier.Status) bool { return p.RemoteEnd > before.RemoteEnd && p.BacklogBytes == 0 })

	at.mount(older)
	check(t, s.alter(tiered...))
	s.awaitMismatch("older copy", before.LocalStart)
	s.contains(s.take(), "exit status 5")
	check(t, s.take("--accept-loss"))
	s.awaitRemote()
	s.expectAll(0) // what the older store lacked was still local
}

func TestBrokersWithTheirOwnDirectoriesKeepTheirRecords(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	s := startSite(t, open(t, objstore.Config{URL: "file://" + root + "/{id}"}), 3, tiered...)
	s.produce(3 * perSegment)
	s.awaitStatus("two mismatches and a leader that keeps its records", func(p tier.Status) bool {
		if p.LocalStart > 0 {
			t.Fatalf("local records were deleted: %+v", p)
		}
		return len(p.StoreMismatch) == 2 && strings.Contains(p.Error, "store mismatch")
	})
	leader := s.leader()
	leader.Kill()
	s.expectAll(0)
	s.revive(leader)

	// The operator shares the directory that has the claim.
	claims, _ := filepath.Glob(root + "/*/*/owner/*.claim")
	shared, _, _ := strings.Cut(strings.TrimPrefix(claims[0], root+"/"), "/")
	for _, id := range slices.DeleteFunc([]string{"1", "2", "3"}, func(id string) bool { return id == shared }) {
		check(t, os.RemoveAll(filepath.Join(root, id)))
		check(t, os.Symlink(shared, filepath.Join(root, id)))
	}
	s.store = open(t, objstore.Config{URL: "file://" + root + "/1"})
	s.awaitRemote()
	s.expectAll(0)
}

// The leader cannot ask a follower that is down.
func TestFollowerThatReturnsWithAnotherStoreKeepsItsRecords(t *testing.T) {
	t.Parallel()
	s := startSite(t, startDirectory(t), 3, "remote.storage.enable=true")
	s.produce(3 * perSegment)
	follower := s.cluster.Nodes[1] // the first node serves the admin API
	if follower == s.leader() {
		follower = s.cluster.Nodes[2]
	}
	check(t, s.cluster.AwaitInSync(s.ctx))
	check(t, follower.Stop())
	check(t, s.alter(tiered...))
	s.awaitRemote()
	follower.Argv = append(follower.Argv, "--set", "ringlog.remote.url=file://"+t.TempDir())
	s.revive(follower)
	s.moveTo(follower.ID)
	s.awaitMismatch("lacks this cluster's claim", 0)
	s.expectAll(0)
}

func TestCopyDoesNotHarmTheOriginal(t *testing.T) {
	t.Parallel()
	s := startSite(t, startDirectory(t), 1, tiered...)
	s.produce(3 * perSegment)
	s.awaitRemote()
	s.single.Stop()
	c := s.startCopy(copyOf(t, s.single.DataDirectory)) // as recent as a copy can be, and the first to start
	s.single.Restart()
	c.expectAll(0)
	check(t, c.alter("retention.ms=1"))
	c.awaitStatus("a reported mismatch", func(p tier.Status) bool {
		if len(s.list()) == 0 {
			t.Fatal("the copy deleted the original's objects")
		}
		return strings.Contains(fmt.Sprint(p.StoreMismatch), "another copy of this cluster")
	})
	_, err := c.admin.DeleteTopic(c.ctx, topic)
	check(t, err)

	s.produce(2 * perSegment)
	s.awaitRemote()
	s.expectAll(0)
	_, err = s.cli("tier", "verify")
	check(t, err)
}

func TestRestoredBrokerResumesAfterTakingTheStore(t *testing.T) {
	t.Parallel()
	s := startSite(t, startDirectory(t), 1, tiered...)
	s.produce(3 * perSegment)
	before, produced := s.awaitRemote(), s.produced
	s.single.Stop()
	backup := copyOf(t, s.single.DataDirectory)
	s.single.Restart()
	s.produce(2 * perSegment)
	s.awaitRemote() // deletes the catalogue that the backup names
	s.single.Kill()

	s = s.startCopy(backup)
	s.produced = produced
	s.awaitMismatch("a later state", before.LocalStart)
	s.awaitCommand("a failing cluster status", func(output string, err error) bool {
		return err != nil && strings.Contains(output, "tier-store-superseded")
	}, "cluster", "status", "--json")
	check(t, s.take())
	s.expectAll(0)
	s.produce(2 * perSegment)
	s.awaitStatus("uploads", func(p tier.Status) bool { return p.LocalStart > before.LocalStart && p.Error == "" })
	s.expectAll(0)
}
