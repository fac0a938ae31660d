package loopfs

import (
	"math/rand/v2"
	"os"
	"testing"
	"time"

	"ringlog/test/kit/volume"
)

// Jittery is the speed of a new Disk. Its latency varies so much that most concurrent requests complete out of order.
var Jittery = volume.Speed{Latency: 100 * time.Microsecond, Jitter: 1}

// Hardware is a file system and the device below it.
type Hardware struct {
	Kind          Kind
	VolatileCache bool
}

func (h Hardware) String() string {
	if h.VolatileCache {
		return string(h.Kind) + "-cache"
	}
	return string(h.Kind) + "-nocache"
}

// Disk is a mounted file system whose power can be cut.
type Disk struct {
	Hardware
	// Path is the mount point.
	Path string
	// Random is for the test's own choices.
	Random *rand.Rand

	t       testing.TB
	fs      *FileSystem
	device  *volume.Device
	tally   tally
	cutsMax int
}

// NewDisk makes a Disk that lasts until the test ends, or skips the test with the reason. Most tests use RunCuts instead.
func NewDisk(t testing.TB, hardware Hardware, bytes int64, seed uint64) *Disk {
	t.Helper()
	d := &Disk{Hardware: hardware, Random: rand.New(rand.NewPCG(seed, 1)), t: t}
	power := volume.Power{VolatileCache: hardware.VolatileCache, Seed: seed}
	if hardware.Kind == Btrfs {
		power.SuperblockOffset = 64 << 10
	}
	d.attach(bytes, power)
	d.SetSpeed(Jittery)
	return d
}

// SetSpeed applies to later requests.
func (d *Disk) SetSpeed(speed volume.Speed) {
	d.t.Helper()
	if err := d.device.SetSpeed(speed); err != nil {
		d.t.Fatal(err)
	}
}

// Stall comes just before a cut. It keeps some writes in flight, and gives others so much time to overtake the first.
// An idle file system delays it by a quarter of a second.
func (d *Disk) Stall(duration time.Duration) {
	for began := time.Now(); time.Since(began) < 250*time.Millisecond; {
		hasBegun, err := d.device.Stall()
		if err != nil {
			d.t.Errorf("loopfs: stall writes: %v", err)
		}
		if hasBegun || err != nil {
			break
		}
		time.Sleep(time.Millisecond)
	}
	time.Sleep(duration)
}

// Cut cuts the power, and calls silence while the device completes nothing. So silence must not wait for the file system.
// An acknowledgement must survive if it has arrived before silence returns. Later ones mean nothing.
func (d *Disk) Cut(silence func()) {
	if err := d.device.Cut(silence); err != nil {
		d.t.Errorf("loopfs: cut the power: %v", err)
	}
}

// PowerOn follows a cut, and mounts what has survived. No file may be open.
// If XFS fails to mount in the way that docs/internals/rare-faults.md describes, it skips the rest of the test.
func (d *Disk) PowerOn() {
	d.t.Helper()
	damage, kernelLog, err := d.powerOn()
	d.tally.add(tally{cuts: 1, lost: damage.Lost, torn: len(damage.Torn), overtaken: damage.Overtaken})
	if err != nil && hasTornDirectory(damage, kernelLog) {
		d.tally.unmountable++
		d.t.Skipf("loopfs: XFS does not mount after a torn write of a directory block, a known case of docs/internals/rare-faults.md: %v\n%s", err, kernelLog)
	}
	if err != nil {
		d.t.Fatalf("%v; the cut did %+v, and the kernel says:\n%s", err, damage, kernelLog)
	}
	// The first round stays honest, so that the test's setup survives and a later loss is one of acknowledged data.
	if os.Getenv(ignoreFlushesVariable) != "" {
		if err := d.device.IgnoreFlushes(); err != nil {
			d.t.Fatal(err)
		}
	}
}

// Remount unmounts the file system cleanly, which makes everything durable, and mounts it again.
func (d *Disk) Remount() {
	d.t.Helper()
	d.fs.Remount()
}

// MoreCuts reports whether a test of RunCuts should begin another round.
func (d *Disk) MoreCuts() bool { return d.tally.cuts < d.cutsMax && !d.t.Failed() }

// CountChecked adds to the records that RunCuts reports as checked. Each record counts once.
func (d *Disk) CountChecked(records int64) { d.tally.checked += records }
