package replication

import (
	"bytes"
	"encoding/hex"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"ringlog/engine"
	"ringlog/meta"
)

func idleTeam(size int, doubted ...meta.LogID) (nodes []*Node) {
	for range size {
		nodes = append(nodes, NewNode(Options{Doubted: doubted, Disk: func() DiskHealth { return DiskHealth{} }, LeaseValid: func() bool { return true }}))
	}
	Divide(nodes)
	return nodes
}

// Brokers of different releases must agree on the owners.
func TestWorkerOfIsUnchanged(t *testing.T) {
	var got []int
	for partition := range int32(8) {
		got = append(got, WorkerOf(meta.TopicID{15: 0x80}, partition, 8))
	}
	if want := []int{4, 0, 5, 2, 7, 4, 1, 6}; !slices.Equal(got, want) {
		t.Errorf("the owners are %v, want %v", got, want)
	}
}

func TestEveryNthPartitionSpreadsOverTheWorkers(t *testing.T) {
	for brokers := int32(1); brokers <= 12; brokers++ {
		load := make([]int, 8)
		for i := range int32(64) {
			load[WorkerOf(meta.TopicID{}, i*brokers, len(load))]++
		}
		if slices.Max(load) > 12 {
			t.Errorf("one of %d brokers has %v", brokers, load)
		}
	}
}

func TestRoutesGrowWithTheSumOfTheWorkers(t *testing.T) {
	for workers := 1; workers <= WorkersMax; workers++ {
		routes := map[Route]bool{}
		for partition := range int32(2000) {
			routes[Route{WorkerOf(meta.TopicID{}, partition, 7), WorkerOf(meta.TopicID{}, partition, workers)}] = true
		}
		if len(routes) >= 7+workers {
			t.Errorf("7 and %d workers need %d links", workers, len(routes))
		}
	}
}

func encodeEntries(entries ...entry) *bytes.Buffer {
	var encoded bytes.Buffer
	_, _ = (&Frame{entries: entries}).WriteTo(&encoded)
	return &encoded
}

func TestRouteFormatIsUnchanged(t *testing.T) {
	encoded := encodeEntries(entry{kind: kindRoute, positions: positions{start: 3, end: 31}}, entry{kind: kindMisrouted, cursor: 2, positions: positions{end: 32}})
	if want, err := os.ReadFile("testdata/route-1.hex"); err != nil || hex.EncodeToString(encoded.Bytes()) != strings.TrimSpace(string(want)) {
		t.Errorf("the wire format changed (%v):\n%x", err, encoded.Bytes())
	}
	if f, err := ReadFrame(encoded); err != nil || f.Route() != (Route{3, 31}) {
		t.Errorf("decoded %+v, %v", f, err)
	}
}

func TestImpossibleWorkersAreRejected(t *testing.T) {
	for _, e := range []entry{
		{kind: kindRoute, positions: positions{start: WorkersMax}}, {kind: kindRoute, positions: positions{end: WorkersMax}},
		{kind: kindMisrouted}, {kind: kindMisrouted, positions: positions{end: WorkersMax + 1}},
	} {
		if _, err := ReadFrame(encodeEntries(e)); !errors.Is(err, errMalformed) {
			t.Errorf("%+v: %v", e, err)
		}
	}
}

func TestASingleWorkerSendsNoRoute(t *testing.T) {
	n := NewNode(Options{Dial: func(*Link) Conn { return new(pipe) }})
	p := &partition{node: n, key: partitionKey{id: 1}, meta: &meta.Partition{Leader: 2}}
	if link := n.linkTo(2, p.routeToLeader()); link.out != nil {
		t.Errorf("the link begins with %+v", link.out.entries)
	}
}

func TestWorkersShareAThrottleEqually(t *testing.T) {
	const rate, batch, seconds = 100_000, 10_000, 80
	for _, busy := range []int{1, 8} {
		nodes, sent := idleTeam(8), make([]int, busy)
		for now := TickInterval; now <= seconds*time.Second; now += TickInterval {
			for i, n := range nodes {
				for n.sent.refill(now+time.Duration(i)*time.Second/100, rate); i < busy && n.sent.allowance(batch) > 0; sent[i] += batch {
					n.sent.take(batch)
				}
			}
		}
		if fair := rate * seconds / busy; slices.Min(sent) < fair-batch || slices.Max(sent) > fair+2*batch {
			t.Errorf("sent %v, want %d each", sent, fair)
		}
	}
}

func TestAStallPutsTheFollowerOnProbationWithAllWorkers(t *testing.T) {
	r, nodes := newRig(t, engine.LogConfig{}, nil), idleTeam(3)
	for _, n := range nodes {
		n.image = r.image
	}
	nodes[0].noteStall(3)
	nodes[0].announceStall(3)
	if nodes[1].Step(time.Second); !nodes[1].onProbation(3) || nodes[1].onProbation(2) {
		t.Errorf("probations: %v", nodes[1].probations)
	}
	nodes[0].noteStall(2)
	nodes[0].announceStall(2)
	if nodes[1].Step(time.Second + probationMin); nodes[1].onProbation(3) {
		t.Error("one stall counted twice")
	}
	r.cut(3)
	r.start(3)
	nodes[2].image = r.image
	if nodes[2].Step(time.Second); nodes[2].onProbation(3) {
		t.Error("a stall outlasted the follower's restart")
	}
}

func TestWorkersShareTheirDoubts(t *testing.T) {
	nodes := idleTeam(2, meta.LogID{1})
	nodes[1].setDoubt(meta.LogID{1}, false)
	if nodes[1].setDoubt(meta.LogID{2}, true); nodes[0].Doubts(meta.LogID{1}) || !nodes[0].Doubts(meta.LogID{2}) {
		t.Errorf("doubted: %v", nodes[0].team.doubted)
	}
}

// It would deadlock otherwise.
func TestBatchesTakeNoLockThatWorkersShare(t *testing.T) {
	r := newRig(t, engine.LogConfig{}, nil)
	r.settings.StallMax = testStallMax
	for _, h := range r.hosts[1:] {
		h.node.settings = r.settings
		h.node.team.mu.Lock()
		h.node.team.sent.mu.Lock()
		h.node.team.received.mu.Lock()
	}
	r.produceFor(time.Second, 0)
	if r.converge(); len(r.records(r.hosts[3])) == 0 {
		t.Error("nothing was copied")
	}
}

func TestCreditShrinksWithTheLeadersWorkers(t *testing.T) {
	n := NewNode(Options{Dial: func(*Link) Conn { return new(pipe) }})
	n.peerWorkers[2] = WorkersMax
	if many, one := n.linkTo(2, Route{}).window(laneLive), n.linkTo(3, Route{}).window(laneLive); many != 2<<20 || one != 8<<20 {
		t.Errorf("the windows are %d and %d", many, one)
	}
}
