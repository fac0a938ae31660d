package loopfs

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"regexp"
	"sync"
	"testing"

	"ringlog/test/kit/testenv"
)

var cutsFlag = flag.Int("cuts", 10, "power cuts for each test, file system and kind of device; if it is given, a machine that cannot do them fails")

// cutsWereRequested reports whether the command line has -cuts.
func cutsWereRequested() (given bool) {
	flag.Visit(func(f *flag.Flag) { given = given || f.Name == "cuts" })
	return given
}

const (
	diskBytes = 2 << 30
	// cutsPerDisk keeps a test that deletes nothing from filling its disk.
	cutsPerDisk = 50
	// ignoreFlushesVariable makes every Disk of a process ignore flushes after its first cut.
	ignoreFlushesVariable = "RINGLOG_LOOPFS_IGNORE_FLUSHES"
)

type tally struct {
	cuts, lost, torn, overtaken, unmountable int
	checked                                  int64
}

func (t *tally) add(other tally) {
	t.cuts += other.cuts
	t.lost += other.lost
	t.torn += other.torn
	t.overtaken += other.overtaken
	t.unmountable += other.unmountable
	t.checked += other.checked
}

func (t tally) String() string {
	return fmt.Sprintf("%d cuts; %d writes lost, %d torn and %d overtaken; %d records checked; %d XFS file systems did not mount",
		t.cuts, t.lost, t.torn, t.overtaken, t.checked, t.unmountable)
}

// SkipUnlessCutsRun skips a test in the quick tier, unless -cuts is given.
func SkipUnlessCutsRun(t testing.TB) {
	t.Helper()
	if !testenv.Soak() && !cutsWereRequested() {
		t.Skip("cuts the power of a file system: run `make cut` or set RINGLOG_SOAK=1")
	}
}

// RunCuts runs a test on ext4, XFS and Btrfs, each with and without a volatile cache, and logs what the cuts did.
// The test repeats its rounds while Disk.MoreCuts is true. It is called again with a new Disk if cuts are left,
// as after an XFS that did not mount. A seed of 0 draws one.
func RunCuts(t *testing.T, seed uint64, test func(*testing.T, *Disk)) {
	SkipUnlessCutsRun(t)
	seed = cmp.Or(seed, rand.Uint64())
	t.Logf("again: RINGLOG_SOAK=1 go test -v -run '^%s$' -args -cuts=%d -seed=%d", t.Name(), *cutsFlag, seed)
	var mutex sync.Mutex
	var total tally
	t.Cleanup(func() { t.Logf("total of %s: %v", t.Name(), total) })
	random := rand.New(rand.NewPCG(seed, 0))
	for _, kind := range []Kind{Ext4, XFS, Btrfs} {
		for _, volatile := range []bool{false, true} {
			hardware, seed := Hardware{kind, volatile}, random.Uint64()
			t.Run(hardware.String(), func(t *testing.T) {
				t.Parallel()
				done := runCutsOn(t, hardware, seed, test)
				t.Logf("%v: %v", hardware, done)
				mutex.Lock()
				defer mutex.Unlock()
				total.add(done)
			})
		}
	}
}

func runCutsOn(t *testing.T, hardware Hardware, seed uint64, test func(*testing.T, *Disk)) (done tally) {
	for number := uint64(1); done.cuts < *cutsFlag && !t.Failed(); number++ {
		var disk *Disk
		var skipped bool
		t.Run(fmt.Sprint("disk-", number), func(t *testing.T) {
			defer func() { skipped = t.Skipped() }()
			disk = NewDisk(t, hardware, diskBytes, seed+number)
			disk.cutsMax = min(*cutsFlag-done.cuts, cutsPerDisk)
			test(t, disk)
			if disk.MoreCuts() {
				t.Error("the test has ended before its last cut")
			}
		})
		if skipped && (disk == nil || disk.tally.unmountable == 0) {
			giveUp(t, hardware)
		}
		if disk == nil { // it has failed, or -run excludes it
			break
		}
		done.add(disk.tally)
	}
	return done
}

// giveUp ends a test that this machine cannot run. It fails if cuts were requested, so that `make cut` never passes
// without them. The child of ExpectFailureIfFlushesAreIgnored always skips, because its failure would be misread.
func giveUp(t *testing.T, hardware Hardware) {
	const format = "loopfs: %v cannot be tested here, for the reason that -v shows for its disk"
	if cutsWereRequested() && os.Getenv(ignoreFlushesVariable) == "" {
		t.Fatalf(format, hardware)
	}
	t.Skipf(format, hardware)
}

// ExpectFailureIfFlushesAreIgnored runs a test that uses RunCuts in a process of its own, once for each file system, on
// a device that ignores flushes. It must fail with a message that matches loss.
func ExpectFailureIfFlushesAreIgnored(t *testing.T, test string, loss *regexp.Regexp) {
	SkipUnlessCutsRun(t)
	for _, kind := range []Kind{Ext4, XFS, Btrfs} {
		t.Run(string(kind), func(t *testing.T) {
			t.Parallel()
			hardware := Hardware{Kind: kind, VolatileCache: true}
			child := exec.CommandContext(t.Context(), os.Args[0], "-test.v", "-test.timeout=10m", "-cuts=20", fmt.Sprintf("-test.run=^%s$/^%v$", test, hardware))
			child.Env = append(os.Environ(), ignoreFlushesVariable+"=1")
			output, err := child.CombinedOutput()
			wasSkipped := regexp.MustCompile(fmt.Sprintf(`--- SKIP: %s/%v `, test, hardware)).Match(output)
			switch {
			case err == nil && wasSkipped:
				t.Skipf("loopfs: %s", output)
			case err == nil || !loss.Match(output):
				t.Errorf("%s has not reported a loss (%v):\n%s", test, err, output)
			default:
				t.Logf("%s fails as it must: %s", test, loss.Find(output))
			}
		})
	}
}
