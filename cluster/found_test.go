package cluster

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"syscall"
	"testing"
	"time"

	"ringlog/cluster/peer"
	"ringlog/internal/adminwire"
)

const needsLoopbackRange = "this system has no address 127.0.0.2; the test runs on Linux"

var errExpired = errors.New("expired")

// emptyNode starts a node without data that takes its only seed for its own address.
func emptyNode(t *testing.T, id int32, listen, seed string, configure ...func(*Options)) *Node {
	listener, err := net.Listen("tcp", listen)
	if errors.Is(err, syscall.EADDRNOTAVAIL) {
		t.Skip(needsLoopbackRange)
	} else if err != nil {
		t.Fatal(err)
	}
	if seed == "" {
		seed = listener.Addr().String()
	}
	options := Options{Self: peer.Identity{NodeID: id, DirectoryID: [16]byte{byte(id)}, Address: seed}, Listener: listener,
		Seeds: []string{seed}, Founding: Founding{Named: true, Alone: true}, Logger: slog.New(slog.DiscardHandler)}
	for _, change := range configure { // before New, which starts to serve
		change(&options)
	}
	n := New(options)
	t.Cleanup(n.Close)
	return n
}

func TestSoleFounderOutlastsAShortTimeout(t *testing.T) {
	t.Parallel()
	n := emptyNode(t, 1, "127.0.0.1:0", "")
	if snapshot, err := n.Discover(t.Context(), "", time.Millisecond, errExpired); snapshot != nil || err != nil {
		t.Errorf("got %v, %v; want a founding", snapshot, err)
	}
}

func TestNodeWithKeptLogsHeedsEveryCluster(t *testing.T) {
	n := emptyNode(t, 1, "127.0.0.1:0", "")
	n.options.KeptLogs = true
	n.mu.Lock()
	n.callers[2] = peer.Identity{NodeID: 2, ClusterID: "new", Address: "caller"}
	n.mu.Unlock()
	if got := n.callingMembers("former"); len(got) != 1 {
		t.Errorf("callers: %v", got)
	}
}

func TestInterruptedAttemptDoesNotFound(t *testing.T) {
	n := emptyNode(t, 1, "127.0.0.1:0", "")
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := n.discover(ctx, "", &candidacy{since: -listenPeriod}); err == nil {
		t.Error("the node would found a cluster without having probed its seed")
	}
}

func TestSilentSeedThatLedElsewhereDoesNotFound(t *testing.T) {
	other := emptyNode(t, 1, "127.0.0.1:0", "")
	n := emptyNode(t, 2, "127.0.0.1:0", "")
	n.options.Seeds = other.options.Seeds
	var c candidacy
	for range 2 {
		_, err := n.discover(t.Context(), "", &c)
		expect(t, "discover", err, "not in its own list")
		other.Close()
	}
}

func TestSharedAdvertisedAddressIsRejected(t *testing.T) {
	first := emptyNode(t, 1, "127.0.0.1:0", "")
	_, err := emptyNode(t, 2, "127.0.0.1:0", first.options.Seeds[0]).Discover(t.Context(), "", time.Second, errExpired)
	expect(t, "discover", err, "leads to both node 2 and node 1")
}

func TestNameOfSeveralNodesOnOneMachineDoesNotFound(t *testing.T) {
	n := emptyNode(t, 1, "127.0.0.1:0", "")
	_, port, _ := net.SplitHostPort(n.options.Seeds[0])
	r := resolution{seed: "name:" + port, addresses: []netip.Addr{netip.MustParseAddr("127.0.0.1"), netip.MustParseAddr("127.0.0.2")}, samePort: true}
	expect(t, "alone", n.checkSeed(t.Context(), r, false), "")
	emptyNode(t, 2, "127.0.0.2:"+port, "")
	expect(t, "with a neighbor", n.checkSeed(t.Context(), r, false), "also leads to node 2")
}

// absentSeed refuses connections.
const absentSeed = "127.0.0.1:1"

func TestFounderWaitsForAbsentFounders(t *testing.T) {
	t.Parallel()
	mute, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer mute.Close()
	go func() {
		for conn, err := mute.Accept(); err == nil; conn, err = mute.Accept() {
			_ = conn.Close()
		}
	}()
	member := emptyNode(t, 3, "127.0.0.1:0", "")
	identity := member.identity()
	identity.ClusterID = "cluster"
	member.self.Store(&identity)
	founder := Founding{Named: true, AwaitAbsent: true}
	errWaited := errors.New("waited")
	for name, c := range map[string]struct {
		founding Founding
		others   []string
		want     error
	}{
		"absent founder":         {founder, []string{mute.Addr().String(), absentSeed}, errWaited},
		"explicit timeout":       {Founding{Named: true}, []string{absentSeed}, errExpired},
		"not a founder":          {Founding{AwaitAbsent: true}, []string{absentSeed}, errExpired},
		"failed handshake":       {founder, []string{mute.Addr().String()}, errExpired},
		"cluster already exists": {founder, []string{absentSeed, identity.Address}, errExpired},
	} {
		ctx, cancel := context.WithCancelCause(t.Context())
		n := emptyNode(t, 1, "127.0.0.1:0", "", func(o *Options) { o.Seeds, o.Founding = append(o.Seeds, c.others...), c.founding })
		n.options.Waiting = func(*adminwire.StartupWait) { cancel(errWaited) }
		n.began = n.began.Add(-time.Hour)
		if _, err := n.Discover(ctx, "", time.Minute, errExpired); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
	}
}

func TestTimeoutRestartsWhenTheLastFounderArrives(t *testing.T) {
	t.Parallel()
	lowest := emptyNode(t, 1, "127.0.0.1:0", "")
	n := emptyNode(t, 2, "127.0.0.1:0", "", func(o *Options) {
		o.Seeds, o.Founding = append(o.Seeds, absentSeed), Founding{Named: true, AwaitAbsent: true}
	})
	n.began = n.began.Add(-time.Hour)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	n.options.Waiting = func(wait *adminwire.StartupWait) {
		if n.options.Seeds[1] = lowest.options.Self.Address; wait != nil && len(wait.Silent) == 0 {
			cancel()
		}
	}
	if _, err := n.Discover(ctx, "", time.Minute, errExpired); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v; want the node to wait until node 1 has founded the cluster", err)
	}
}
