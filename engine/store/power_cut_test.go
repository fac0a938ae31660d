package store

import (
	"context"
	"errors"
	"flag"
	"path/filepath"
	"regexp"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"ringlog/test/kit/loopfs"
	"ringlog/test/kit/testenv"
)

var cutSeed = flag.Uint64("seed", testenv.Seed(), "seed of the power cuts; 0 draws one")

// promises notes what a store acknowledges before its power is cut.
type promises struct {
	mutex sync.Mutex
	// left counts down to the closing of enough.
	left   int
	enough chan struct{}
	isCut  bool
}

// note runs remember and returns true, unless the power is cut.
func (p *promises) note(remember func()) bool {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	if p.isCut {
		return false
	}
	remember()
	p.left--
	if p.left == 0 {
		close(p.enough)
	}
	return true
}

// cutUnderLoad opens the disk's store, runs load, and cuts the power soon after so many promises. The load runs until
// its context ends. Afterwards the file system is mounted again.
func cutUnderLoad(t *testing.T, disk *loopfs.Disk, count int, load func(context.Context, *Store, *promises) error) {
	options := quiet
	options.PortableIO = disk.Random.IntN(2) == 0
	s, err := Open(t.Context(), storeOn(disk), options)
	must(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	p := &promises{left: count, enough: make(chan struct{})}
	ended := make(chan error, 1)
	go func() { ended <- load(ctx, s, p) }()
	select {
	case <-p.enough:
	case err := <-ended:
		t.Fatalf("the load has ended before the cut: %v", errors.Join(err, s.Close()))
	}
	if disk.Random.IntN(3) > 0 {
		disk.Stall(time.Duration(disk.Random.IntN(10)) * time.Millisecond)
	}
	disk.Cut(func() {
		<-time.After(2 * time.Millisecond) // for acknowledgements that wrongly do not wait for the device
		p.note(func() { p.isCut = true })
	})
	cancel()
	if err := <-ended; err != nil && !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
	must(t, s.Close())
	disk.PowerOn()
}

func storeOn(disk *loopfs.Disk) string { return filepath.Join(disk.Path, "store") }

func TestPowerCutLosesNothing(t *testing.T) {
	loopfs.RunCuts(t, *cutSeed, func(t *testing.T, disk *loopfs.Disk) {
		ends := map[string]int64{}
		load := func(ctx context.Context, s *Store, p *promises) error {
			writers, ctx := errgroup.WithContext(ctx)
			for _, name := range writerLogs {
				writers.Go(func() error {
					return write(ctx, s, name, func(name string, end int64) { p.note(func() { ends[name] = end }) })
				})
			}
			return writers.Wait()
		}
		for disk.MoreCuts() {
			before := ends["plain"] + ends["truncated"] + ends["repaired"]
			cutUnderLoad(t, disk, 1+disk.Random.IntN(100), load)
			expectPromises(t, storeOn(disk), ends)
			disk.CountChecked(ends["plain"] + ends["truncated"] + ends["repaired"] - before)
			disk.Remount() // the check has damaged a log for the next round, without an fsync
		}
	})
}

func TestPowerCutCheckFailsIfFlushesAreIgnored(t *testing.T) {
	loss := regexp.MustCompile(`\w+ ends at \d+, and \d+ records were acknowledged|the resets are at step \d+, and step \d+ was acknowledged`)
	loopfs.ExpectFailureIfFlushesAreIgnored(t, "TestPowerCutLosesNothing", loss)
}

func TestPowerCutDuringConcurrentCreationsAndDeletions(t *testing.T) {
	loopfs.RunCuts(t, *cutSeed, func(t *testing.T, disk *loopfs.Disk) {
		for disk.MoreCuts() {
			var steps churnSteps
			cutUnderLoad(t, disk, 3*churnWorkers+disk.Random.IntN(40), func(ctx context.Context, s *Store, p *promises) error {
				return churn(ctx, s, func(worker, step int) bool { return p.note(func() { steps[worker] = step }) })
			})
			expectChurn(t, storeOn(disk), steps)
		}
	})
}

func TestPowerCutKeepsInlineAppends(t *testing.T) {
	loopfs.RunCuts(t, *cutSeed, func(t *testing.T, disk *loopfs.Disk) {
		var acknowledged int64
		load := func(ctx context.Context, s *Store, p *promises) error {
			l, err := s.CreateLog(ctx, "events")
			for count := 0; err == nil && ctx.Err() == nil; count++ {
				if err = appendNumbered(l, 1+count%20, 0); err == nil {
					_, end := l.Offsets()
					p.note(func() { acknowledged = end })
				}
			}
			return err
		}
		for disk.MoreCuts() {
			before := acknowledged
			cutUnderLoad(t, disk, 20+disk.Random.IntN(100), load)
			s, l := openEvents(t, storeOn(disk))
			_, end := l.Offsets()
			expectNumbered(t, l, 0, max(end, acknowledged), 0)
			disk.CountChecked(acknowledged - before)
			must(t, s.Close())
		}
	})
}
