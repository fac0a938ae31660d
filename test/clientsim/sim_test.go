package clientsim

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"runtime"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ringlog/buffer"
	"ringlog/frontend/security"
	"ringlog/internal/base/pacing"
	"ringlog/test/kit/testenv"
)

const (
	// recoveryTime is how long after the last fault all work must be done. An abandoned transaction can hide records
	// for a minute, and a vanished member keeps its partitions for 45 seconds.
	recoveryTime = 3 * time.Minute
	// producerRecoveryTime is the same for storing one more record, which waits for no other client.
	producerRecoveryTime = 45 * time.Second
	// hangMax is the longest that a callback or a handler hangs.
	hangMax = 40 * time.Second
)

var (
	firstSeed   = flag.Uint64("first", 1, "the first seed; 0 draws one")
	seeds       = flag.Int("seeds", 0, "how many seeds to run; the default is one with -first, and otherwise depends on the tier")
	hangTimeout = flag.Duration("hang", 10*time.Minute, "give up after this much real time in one seed")
	duration    = flag.Duration("duration", 0, "run seeds for this long instead")
)

func TestMain(m *testing.M) {
	testenv.AvoidHugePages()
	if os.Getenv("GOMAXPROCS") == "" {
		runtime.GOMAXPROCS(1) // takes less CPU, and repeats a seed more closely
	}
	os.Exit(m.Run())
}

func TestRandomPrograms(t *testing.T) {
	first, count := *firstSeed, *seeds
	if first == 0 || first == 1 && testenv.Soak() {
		first = uint64(time.Now().UnixNano())
	}
	if count == 0 && *firstSeed > 1 {
		count = 1
	} else if count == 0 {
		count = testenv.Volume(100, 1000)
	}
	began, ran, failed := time.Now(), 0, 0
	failFast := flag.Lookup("test.failfast").Value.String() == "true"
	for ; *duration == 0 && ran < count || time.Since(began) < *duration; ran++ {
		if failFast && failed > 0 {
			break
		}
		seed := first + uint64(ran)
		w := simulate(t, seed)
		if count == 1 && (len(w.findings) > 0 || testing.Verbose()) {
			t.Log("trace:\n" + strings.Join(w.trace, "\n"))
		}
		if len(w.findings) > 0 {
			failed++
			t.Errorf("seed %d: %s", seed, strings.Join(w.findings, "\n"))
		}
	}
	t.Logf("%d seeds from %d on, of which %d failed, in %v", ran, first, failed, time.Since(began).Round(time.Millisecond))
}

// simulate runs one seed. Seeds cannot run in parallel, because pools of the process would carry channels between bubbles.
func simulate(t *testing.T, seed uint64) *world {
	w := &world{seed: seed}
	// Simulated time stands still while a goroutine spins or waits for a mutex, so no finding could report that.
	defer time.AfterFunc(*hangTimeout, func() {
		debug.SetTraceback("all")
		panic(fmt.Sprintf("seed %d does not end; its last events are:\n%s", seed, strings.Join(w.trace[max(len(w.trace)-30, 0):], "\n")))
	}).Stop()
	defer func() {
		if cause := recover(); cause != nil && len(w.findings) == 0 { // goroutines are left, for which a finding has the reason
			w.findings = append(w.findings, fmt.Sprint("simulation: ", cause, "\n", goroutines("synctest")))
		}
		runtime.GC() // two cycles empty the pools
		runtime.GC()
	}()
	synctest.Test(t, func(*testing.T) { w.run() })
	return w
}

// world is the run of one seed.
type world struct {
	seed  uint64
	began time.Time
	// routine says that there is no outage: the network may be slow and narrow, and leaders move, but every request
	// can succeed in time. Clients then have their default timeouts.
	routine bool
	// calm is set when the faults and the mistakes have ended.
	calm      atomic.Bool
	security  security.Settings
	owners    owners
	hasTail   bool // some process has tailRole
	calmed    chan struct{}
	cluster   cluster
	ledger    ledger
	processes []*process
	pools     []*buffer.Pool
	goals     goals
	closed    closedObjects
	// closeRanOut says that some Close of a consumer or a client has used up its time.
	closeRanOut atomic.Bool
	atEnd       []func() // checks for when all goroutines of the clients have ended

	mu       sync.Mutex
	findings []string
	trace    []string
}

func (w *world) run() {
	<-time.After(50 * 365 * 24 * time.Hour) // clocks that count from the real start of the process must be positive
	w.began, w.calmed = time.Now(), make(chan struct{})
	r := w.dice("world")
	w.routine = r.chance(30)
	w.cluster.world, w.cluster.size, w.ledger.world = w, pick(r, 1, 1, 3), w
	w.security, w.cluster.idExpiration = chooseSecurity(r), never
	if !w.routine && r.chance(20) {
		w.cluster.idExpiration = 10 * time.Second
	}
	w.cluster.delaysLeaves = w.cluster.size == 1 && w.dice("leaves").chance(50)
	w.logf("%d brokers, routine: %v, security: %v, ids expire after %v", w.cluster.size, w.routine, w.security, w.cluster.idExpiration)
	w.formatCluster(r, true)

	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	var programs sync.WaitGroup
	for i := range 1 + r.IntN(3) {
		w.processes = append(w.processes, newProcess(w, fmt.Sprint("p", i+1)))
	}
	for _, p := range w.processes {
		programs.Go(func() { p.live(ctx) })
	}
	w.injectFaults(r, r.between(5*time.Second, 60*time.Second))
	w.logf("the faults have ended")
	w.calm.Store(true)
	close(w.calmed)
	w.awaitRecovery()

	w.logf("the programs stop")
	stop()
	if !finishesWithin(2*recoveryTime, programs.Wait) {
		w.failf("timeout", "a program does not end:\n%s", goroutines("ringlog/client."))
		return
	}
	if w.routine {
		w.asNewProcess("inspector", [2]link{}, func(a *actor) { w.checkGroupsAreEmpty(a.client) })
		w.runTransfers()
		w.runCrew()
	}
	w.ledger.archiveAll()
	w.ledger.check()
	w.checkManners()
	for _, check := range w.atEnd {
		check()
	}
	w.cluster.stopAll()
	for _, p := range w.processes {
		p.host.resetAll()
	}
	<-time.After(hangMax) // for handlers that ignore their context
	for _, pool := range w.pools {
		w.must(pool.Close())
	}
}

// awaitRecovery waits for each producer to store a record, and then for all readers to reach the end of their topics.
func (w *world) awaitRecovery() {
	deadline := time.Now().Add(recoveryTime)
	if w.await(deadline, func() string { return w.goals.unmet(producing) }) {
		w.asNewProcess("last", [2]link{}, (*actor).writeLastRecords)
		w.await(deadline, func() string {
			w.ledger.archiveAll()
			return w.goals.unmet(consuming)
		})
	}
}

func (w *world) await(deadline time.Time, unmet func() string) bool {
	for reason := unmet(); reason != ""; reason = unmet() {
		if time.Now().After(deadline) {
			w.failf("stuck", "%v after the last fault, %s", recoveryTime, reason)
			return false
		}
		<-time.After(time.Second)
	}
	return true
}

// stage is a part of the recovery.
type stage int

const (
	producing stage = iota
	consuming
)

// goals are what the programs must achieve after the faults. Each returns what is missing, or "".
type goals struct {
	sync.Mutex
	byStage [2][]func() string
}

func (g *goals) add(s stage, goal func() string) {
	g.Lock()
	defer g.Unlock()
	g.byStage[s] = append(g.byStage[s], goal)
}

func (g *goals) unmet(s stage) string {
	g.Lock()
	defer g.Unlock()
	for _, goal := range g.byStage[s] {
		if missing := goal(); missing != "" {
			return missing
		}
	}
	return ""
}

func (w *world) logf(format string, arguments ...any) {
	line := fmt.Sprintf("%8.3f ", time.Since(w.began).Seconds()) + fmt.Sprintf(format, arguments...)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.trace = append(w.trace, line)
}

// failf records the first violation of each property.
func (w *world) failf(property, format string, arguments ...any) {
	finding := property + ": " + fmt.Sprintf(format, arguments...)
	w.logf("FAILED %s", finding)
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, earlier := range w.findings {
		if strings.HasPrefix(earlier, property+": ") {
			return
		}
	}
	w.findings = append(w.findings, finding)
}

// must is for steps of the simulation itself.
func (w *world) must(err error) {
	if err != nil {
		_, file, line, _ := runtime.Caller(1)
		w.failf("simulation", "%s:%d: %v", file, line, err)
		runtime.Goexit()
	}
}

// traceWriter passes log lines to the trace.
type traceWriter struct {
	world *world
	name  string
}

func (t traceWriter) Write(line []byte) (int, error) {
	_, text, _ := strings.Cut(strings.TrimSpace(string(line)), " ") // after the time
	t.world.logf("%s logs %s", t.name, text)
	return len(line), nil
}

func (w *world) logger(name string) *slog.Logger {
	return slog.New(slog.NewTextHandler(traceWriter{w, name}, &slog.HandlerOptions{Level: slog.LevelWarn}))
}

// dice are the random numbers of one goroutine.
type dice struct{ *rand.Rand }

// dice returns numbers that depend only on the seed and a name.
func (w *world) dice(name string) dice {
	stream := uint64(0)
	for _, c := range []byte(name) {
		stream = stream*1_000_003 + uint64(c)
	}
	r := rand.NewPCG(w.seed*0x9e3779b97f4a7c15, stream)
	r.Uint64()
	return dice{rand.New(r)}
}

func (d dice) chance(percent int) bool { return d.IntN(100) < percent }

// between favors short times.
func (d dice) between(least, most time.Duration) time.Duration {
	return least + time.Duration(d.Float64()*d.Float64()*float64(most-least))
}

func pick[T any](d dice, choices ...T) T { return choices[d.IntN(len(choices))] }

func finishesWithin(limit time.Duration, task func()) bool {
	done, finish := context.WithCancel(context.Background())
	go func() {
		defer finish()
		task()
	}()
	return pacing.Sleep(done, limit) != nil
}
