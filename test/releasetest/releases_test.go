package releasetest

import (
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"testing"

	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

const (
	// firstClustered is the first release that has clusters and the native protocol. It has no feature levels.
	firstClustered = "50a6603"
	// firstWithQueues also adds the HTTP frontend, the console, mirrors, several disks, staging and dedicated controllers.
	firstWithQueues = "6d14751"
	// firstAtLevel3 adds salvage, holds and metadata revisions.
	firstAtLevel3 = "952a6aa"
	// firstAtLevel4 stores retention in tier holds, and has larger staging files and mounted.files.
	firstAtLevel4 = "2630857"
	// firstWithOverlap has several journal commits in flight, and larger producer snapshots.
	firstWithOverlap = "f34a2d1f"
	// firstWithStore has package engine/store and version 1 of its catalog.
	firstWithStore = "6683c24f"
	// firstAtLevel5 has dynamic key stores, and version 2 of the store's catalog.
	firstAtLevel5 = "36ac7c71"
	// firstAtLevel6 has metadata format 11, dead jobs, the defaults of queues, and version 2 of ringlog.expiry.
	firstAtLevel6 = "c0ae8bc8"
	// oldestPeer is 0.8.0, the oldest release that can be in a cluster with this tree.
	oldestPeer = firstAtLevel5
	// previous is the release that clusters upgrade from, and whose Go API is kept.
	previous = firstAtLevel6
)

// releases are in the order of their publication.
var releases = []string{
	"616ddf1", firstClustered, firstWithQueues, firstAtLevel3, firstAtLevel4, firstWithOverlap, firstWithStore, firstAtLevel5, firstAtLevel6,
}

// levels are the highest feature levels of the releases that have clusters.
var levels = map[string]int16{
	firstClustered: 1, firstWithQueues: 2, firstAtLevel3: 3, firstAtLevel4: 4, firstWithOverlap: 4, firstWithStore: 4, firstAtLevel5: 5,
	firstAtLevel6: 6,
}

// openedLevel returns the feature level at which this tree serves a release's data.
func openedLevel(release string) int16 { return max(levels[release], levelFloor) }

var record = flag.String("record", "", "commit of a release to record the baselines from")

const (
	moduleRoot = "../.."
	noHistory  = "UPGRADES ARE NOT TESTED: commit %s is not in the git history; use a full clone (git fetch --unshallow)"
)

func TestMain(m *testing.M) {
	// The tests mostly wait, and several wait for the previous release to be built. The command line can override this.
	_ = flag.Set("test.parallel", "10")
	testenv.AvoidHugePages()
	ringlogtest.Main(m)
}

// guarded returns the releases whose baselines are checked or recorded.
func guarded() []string {
	if *record != "" {
		return []string{*record}
	}
	return releases
}

// since reports whether a release is first or a later one.
func since(first, release string) bool {
	return slices.Index(releases, release) >= slices.Index(releases, first)
}

func baseline(release, name string) string { return filepath.Join("testdata", release, name) }

// sourceDir and binaryUnderTest are those of this tree, or of the release being recorded.
func sourceDir(t *testing.T) string {
	if *record != "" {
		return checkout(t, *record)
	}
	return moduleRoot
}

func binaryUnderTest(t *testing.T) string {
	if *record != "" {
		return releasedBinary(t, *record)
	}
	return ringlogtest.Binary(t)
}

// checkout returns a temporary copy of a commit's files, or of those at the given paths.
func checkout(t *testing.T, commit string, paths ...string) string {
	if exec.Command("git", "-C", moduleRoot, "cat-file", "-e", commit+"^{commit}").Run() != nil {
		t.Skipf(noHistory, commit)
	}
	dir := t.TempDir()
	archive := output(t, "", append([]string{"git", "-C", moduleRoot, "archive", commit}, paths...)...)
	output(t, archive, "tar", "-xof", "-", "-C", dir)
	return dir
}

var building sync.Mutex

// releasedBinary builds a commit once for each user and platform. The quick tier has time for only the previous release.
func releasedBinary(t *testing.T, commit string) string {
	if commit != previous && commit != *record {
		testenv.SoakOnly(t)
	}
	ringlogtest.ProcessTest(t)
	building.Lock()
	defer building.Unlock()
	cache, err := os.UserCacheDir()
	must(t, err)
	dir := filepath.Join(cache, "ringlog", "releases")
	binary := filepath.Join(dir, commit+"-"+runtime.GOOS+"-"+runtime.GOARCH)
	if _, err := os.Stat(binary); err == nil {
		return binary
	}
	source := checkout(t, commit)
	must(t, os.MkdirAll(dir, 0o755))
	stage, err := os.MkdirTemp(dir, "building-")
	must(t, err)
	defer os.RemoveAll(stage)
	// The tags in GOFLAGS are this tree's, not the release's. Unchanged dependencies come from the build cache, and the
	// release's own packages compile in half the time without optimization and debug information.
	output(t, "", "go", "build", "-C", source, "-buildvcs=false", "-tags=", "-gcflags=./...=-N -l -dwarf=false", "-ldflags=-s -w",
		"-o", stage, "./cmd/ringlog")
	must(t, os.Rename(filepath.Join(stage, "ringlog"), binary))
	return binary
}
