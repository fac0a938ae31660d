package sim

import (
	"flag"
	"fmt"
	"hash"
	"hash/fnv"
	"math/rand/v2"
	"slices"
	"sort"
	"testing"
	"testing/cryptotest"
	"time"

	"ringlog/engine/disk/crash"
	"ringlog/meta"
	"ringlog/test/kit/simengine"
)

const ms = time.Millisecond

var verbose = flag.Bool("sim.trace", false, "print the trace and the brokers' logs")

// world is a cluster, its clients and the queue of everything that is going to happen.
type world struct {
	t      *testing.T
	random *rand.Rand
	now    time.Duration
	events []event // the next one is last
	digest hash.Hash64

	hosts        []*host // by node id
	metadataOnly bool    // brokers have no engines
	meter        *meter  // nil unless the control plane is being measured
	faulty       bool    // faults are being injected
	quiet        bool    // clients start nothing new
	lostLastCopy *host   // its disk was replaced while a partition could elect no other replica
	lagMax       time.Duration
	stallMax     time.Duration
	blocked      map[route]time.Duration // until when

	metadataChecker
	histories []*history
	shadows   map[meta.LogID]*shadow
	hunted    invariant // if set, violations of other invariants do not end the run
	violated  invariant
	violation string
}

type event struct {
	at  time.Duration
	run func()
}

// host is what outlives a process.
type host struct {
	id        int32
	directory [16]byte
	rack      *string
	disk      *crash.Disk
	store     *raftStore // nil after the disk was replaced
	process   *process   // nil while it is down
	stale     bool       // its disk was restored from a copy
	refusing  bool       // it is down and refuses connections
	slowness  slowness

	silenceTimeout time.Duration
}

// newWorld returns a formed cluster whose brokers have yet to start.
func newWorld(t *testing.T, seed uint64, brokers, voters int32, topics []meta.NewTopic, racks ...string) *world {
	cryptotest.SetGlobalRandom(t, seed) // raft's election timeouts
	w := &world{
		t: t, random: rand.New(rand.NewPCG(seed, 0)), digest: fnv.New64a(), metadataChecker: newMetadataChecker(),
		blocked: make(map[route]time.Duration), shadows: make(map[meta.LogID]*shadow),
	}
	w.lagMax = pick(w, time.Second, 3*time.Second, 10*time.Second)
	w.stallMax = []time.Duration{0, 50 * time.Millisecond, 300 * time.Millisecond}[seed%3]
	w.bootstrap(meta.FormatCluster{ClusterID: "AAAAAAAAAAAAAAAAAAAAAg"})
	w.bootstrap(meta.RaiseLevel{Level: pick(w, meta.LevelFloor, meta.LevelMax, meta.LevelMax, meta.LevelMax)})
	for id := range brokers {
		h := &host{id: id, directory: [16]byte{1, byte(id)}, disk: crash.New(crash.Options{Seed: w.random.Uint64()}), silenceTimeout: silenceTimeout}
		if w.hosts = append(w.hosts, h); len(racks) > 0 {
			h.rack = &racks[int(id)%len(racks)]
		}
		w.bootstrap(h.joining(voters))
		w.bootstrap(h.registration(0))
		if m, _ := w.image.Member(id); m.Nominated && !m.Voter {
			w.bootstrap(meta.ChangeMember{ID: id, Incarnation: m.Incarnation, Op: meta.MemberPromote})
		}
	}
	ids := rand.NewChaCha8([32]byte{})
	for i := range topics {
		w.must(topics[i].Draw(ids, max(len(topics[i].Replicas), len(topics[i].LogIDs))))
	}
	for some := range slices.Chunk(topics, 100) {
		w.bootstrap(meta.CreateTopics{Topics: some})
	}
	snapshot := snapshotOf(w.image, 1)
	for _, h := range w.hosts {
		h.store = w.newRaftStore(snapshot)
	}
	return w
}

func (w *world) bootstrap(command meta.Command) {
	image, _, _, err := meta.Apply(w.image, w.image.Index+1, command)
	w.must(err)
	w.image = image
}

func (h *host) joining(voters int32) meta.JoinCluster {
	return meta.JoinCluster{ID: h.id, DirectoryID: h.directory, PeerAddress: fmt.Sprint("peer:", h.id), Voters: voters, KeepLastCopies: true}
}

func (h *host) registration(previous int64) meta.StartBroker {
	return meta.StartBroker{ID: h.id, DirectoryID: h.directory, Host: "broker", Port: 1 + h.id, Rack: h.rack, MinISR: minISR, PreviousEpoch: previous}
}

func (w *world) must(err error) {
	if err != nil {
		w.t.Helper()
		w.t.Fatalf("at %v: %v", w.now, err)
	}
}

func (w *world) trace(format string, args ...any) {
	fmt.Fprintf(w.digest, format, args...)
	if fmt.Fprint(w.digest, int64(w.now)); *verbose {
		fmt.Println(w.now, fmt.Sprintf(format, args...))
	}
}

func (w *world) millis() int64    { return simengine.Millis(w.now) }
func (w *world) oneIn(n int) bool { return w.random.IntN(n) == 0 }

func (w *world) upTo(d time.Duration) time.Duration { return time.Duration(w.random.Int64N(int64(d))) }

func pick[T any](w *world, from ...T) T { return from[w.random.IntN(len(from))] }

// after schedules an event. Events of the same moment keep their order.
func (w *world) after(d time.Duration, run func()) {
	at := w.now + max(d, 0)
	i := sort.Search(len(w.events), func(i int) bool { return w.events[i].at <= at })
	w.events = slices.Insert(w.events, i, event{at, run})
}

// repeat calls run at random intervals.
func (w *world) repeat(mean time.Duration, run func()) {
	w.after(w.upTo(2*mean), func() {
		run()
		w.repeat(mean, run)
	})
}

// pass runs events for d, or until a violation.
func (w *world) pass(d time.Duration) {
	passed := false
	for w.after(d, func() { passed = true }); !passed && w.violated == ""; {
		next := w.events[len(w.events)-1]
		w.events, w.now = w.events[:len(w.events)-1], next.at
		next.run()
	}
}

// until passes time until done, and reports whether that took less than two minutes.
func (w *world) until(done func() bool) bool {
	for end := w.now + 2*time.Minute; w.now < end && w.violated == ""; w.pass(10 * ms) {
		if done() {
			return true
		}
	}
	return false
}
