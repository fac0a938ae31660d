// Package cluster runs a broker's membership in a cluster: it founds or joins one, carries raft over the peer
// transport, sends heartbeats, and drives package controller while this node leads the quorum.
//
// This package is implementation, and can change in any release.
package cluster

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/cluster/controller"
	"ringlog/cluster/peer"
	"ringlog/internal/adminwire"
	"ringlog/internal/base/ratelog"
	"ringlog/meta"
	"ringlog/raftctl"
)

const (
	// retryInterval is the pause between attempts to reach a peer or the quorum.
	retryInterval = 100 * time.Millisecond
	// warnInterval limits repeated warnings.
	warnInterval = 5 * time.Second
)

// Options configures a Node.
type Options struct {
	// Self has no ClusterID if the data directory is new.
	Self     peer.Identity
	Listener net.Listener
	TLS      *tls.Config
	Access   peer.Access
	// Seeds are the peer addresses through which a new node finds the cluster.
	Seeds []string
	// Stored is the metadata in the data directory at startup, or nil.
	Stored *meta.Image
	// Founding says how Seeds name this node.
	Founding Founding
	// DiscardLastCopies is the opposite of meta.JoinCluster.KeepLastCopies.
	DiscardLastCopies bool
	Role              Role
	// Settings are the meta.InheritableSettings of this node, meta.SecuredSetting and meta.ProtectionsSetting.
	Settings map[string]string
	// Security may be nil.
	Security SecurityGuard
	// KeptLogs is set if the data directory is new and the node's other disks are not.
	KeptLogs bool
	// Restored is set if the stored metadata is a copy, until AcceptTokens.
	Restored bool
	// Outdated is set if the node also has evidence that it ran on after that copy was taken.
	Outdated bool
	// Voters is meta.JoinCluster.Voters.
	Voters            int32
	Controller        controller.Config
	HeartbeatInterval time.Duration
	// Conflicts are the reports that an earlier run has passed to ConflictsChanged, which is called again if it fails.
	Conflicts        []ConflictReport
	ConflictsChanged func([]ConflictReport) error
	// Waiting, if set, is called repeatedly while the startup waits for other nodes, and with nil when that has ended.
	Waiting func(*adminwire.StartupWait)
	// Fatal is called when this process must stop because it was replaced or removed, or its metadata store failed.
	Fatal  func(error)
	Logger *slog.Logger
}

// Services are the broker's side of a Node.
type Services struct {
	// Channels are the handlers of connections that Node.Dial opens.
	Channels map[string]func(from int32, conn net.Conn)
	// Call serves Node.Call.
	Call peer.CallHandler
	// AwaitIndex returns once clients see the image with that index. If they do already, a broker ignores ctx.
	AwaitIndex func(ctx context.Context, index uint64) error
	// Stalled reports whether the disk has stopped responding.
	Stalled func() bool
	// Evacuated, which is optional, reports whether the disks hold no records that may still be needed.
	Evacuated func() bool
}

// Node is this process's membership. It starts in the order New, Discover or Verify, Attach, Register, Serve.
type Node struct {
	options   Options
	log       *slog.Logger
	warn      *ratelog.Logger
	transport *peer.Transport
	caller    *peer.Caller
	calls     peerCalls
	began     time.Time

	self        atomic.Pointer[peer.Identity]
	quorum      atomic.Pointer[raftctl.Controller]
	services    atomic.Pointer[Services]
	logsChecked atomic.Bool  // see VouchForLogs
	returning   atomic.Bool  // preferred elections are in progress
	epoch       atomic.Int64 // broker epoch, 0 before Register
	lease       atomic.Int64 // time since began at which it expires
	denied      atomic.Int64 // until when a response without a lease shows that there is a controller
	stopping    atomic.Int64 // time since began until which it tells peers that it is about to stop
	exiting     atomic.Bool  // its shutdown has begun
	beat        signal       // asks for a heartbeat now
	reach       signal       // wakes watchReachability
	settings    signal       // wakes shareSettings

	mu        sync.Mutex
	links     map[int32]*link
	addresses map[int32]peer.Identity     // from handshakes, which may be newer than the image
	callers   map[int32]peer.Identity     // nodes that connected before Attach
	levels    map[int32]meta.FeatureLevel // the highest that each node supported when it was last dialed

	verified []sighting                 // set by Verify
	vouched  atomic.Bool                // see view.vouched
	surveyed atomic.Pointer[[]sighting] // the result of the last survey

	confirmed      atomic.Pointer[time.Time] // see SinceConfirmed
	tokensAccepted atomic.Bool
	wasLinked      atomic.Bool // see CheckOwnLinks

	foundingLevel meta.FeatureLevel // set by Discover

	short     shortLease
	lag       lag
	resumed   atomic.Uint64 // see LeaseGeneration
	stalled   atomic.Bool   // it has reported a stalled disk since its last session lease
	leading   leading
	strangers strangers
	conflicts conflicts
	approvals approvals
	hungDisks atomic.Pointer[[]controller.Process]
	retiring  sync.Once
	admitting sync.Mutex // raft takes one membership change at a time

	ctx     context.Context
	cancel  context.CancelCauseFunc
	running sync.WaitGroup

	protections atomic.Pointer[string] // the result of SecurityGuard.Settle
}

// New starts to answer on the peer listener, which it takes over.
func New(options Options) *Node {
	if options.Stored == nil {
		options.Stored = meta.NewImage()
	}
	member, _ := options.Stored.Member(options.Self.NodeID)
	options.Self.Incarnation, options.Self.Generation = member.Incarnation, options.Stored.Generation()
	options.Self.Recovered = options.Stored.ProducerIDFloor() > 0
	options.Self.Level, options.Self.Run = int16(meta.LevelMax), rand.Uint64()|1
	n := &Node{options: options, log: options.Logger, warn: ratelog.New(options.Logger, warnInterval), began: time.Now(),
		beat: make(signal, 1), reach: make(signal, 1), links: make(map[int32]*link), addresses: make(map[int32]peer.Identity), callers: make(map[int32]peer.Identity)}
	n.leading.wake, n.levels = make(signal, 1), make(map[int32]meta.FeatureLevel)
	n.conflicts.wake, n.conflicts.reports = make(signal, 1), make(map[int32]ConflictReport)
	for _, r := range options.Conflicts {
		n.conflicts.reports[r.NodeID] = r
	}
	n.settings = make(signal, 1)
	n.lag.wake, n.lag.changed = make(signal, 1), make(chan struct{})
	n.leading.witness.Self = options.Self.NodeID
	n.calls.init(n)
	n.self.Store(&options.Self)
	n.ctx, n.cancel = context.WithCancelCause(context.Background())
	n.transport = peer.New(peer.Options{Self: n.greeting, Route: n.route, Seeking: n.voterAt, Sought: n.noteSought, Found: n.noteFound,
		Observed: n.noteObserved, Witness: securityWitness{n}, TLS: options.TLS, Access: options.Access, Logger: n.warn})
	n.caller = peer.NewCaller(func(ctx context.Context, node int32) (net.Conn, error) { return n.Dial(ctx, node, channelCall) })
	n.running.Go(func() { n.transport.Serve(n.ctx, options.Listener) })
	n.running.Go(n.watchRevision)
	return n
}

// Serve makes the broker's services available to peers.
func (n *Node) Serve(services Services) { n.services.Store(&services) }

// Close closes the listener and all accepted connections, and waits for their handlers.
func (n *Node) Close() {
	n.cancel(raftctl.ErrClosed)
	n.running.Wait()
	n.caller.Close()
}

func (n *Node) id() int32               { return n.options.Self.NodeID }
func (n *Node) identity() peer.Identity { return *n.self.Load() }
func (n *Node) image() *meta.Image      { return n.quorum.Load().Image() }
func (n *Node) now() time.Duration      { return time.Since(n.began) }

// greeting is the identity to send in a handshake.
func (n *Node) greeting() peer.Identity {
	quorum := n.quorum.Load() // first: Attach completes the identity before it sets this
	self := n.identity()
	self.Protections = n.announcedProtections()
	self.UncheckedLogs = !n.logsChecked.Load()
	self.HasQuorum = quorum != nil && n.inTouch(quorum.Status())
	return self
}

// inTouch reports whether this node has a leader. A learner never campaigns, so it remembers one whose host is gone.
func (n *Node) inTouch(status raftctl.Status) bool {
	return status.LeaderID >= 0 && (slices.Contains(status.Voters, n.id()) || n.lease.Load() == 0 || n.inSession() || int64(n.now()) < n.denied.Load())
}

// Status is the quorum's status, without a leader that this node has lost touch with. It must follow Attach.
func (n *Node) Status() raftctl.Status {
	status := n.quorum.Load().Status()
	if !n.inTouch(status) {
		status.LeaderID = -1
	}
	return status
}

func (n *Node) fail(err error) {
	if n.ctx.Err() == nil {
		n.cancel(err)
		n.options.Fatal(err)
	}
}

// follow reacts to metadata changes until the node is closed.
func (n *Node) follow() {
	leader, alive := int32(-1), false
	unsubscribe := n.quorum.Load().Subscribe(meta.NewImage(), func(_ meta.Delta, image *meta.Image) {
		n.updateLinks(image)
		if leader != image.ControllerID && image.ControllerID >= 0 {
			n.log.Info("controller elected", "node", image.ControllerID)
		}
		if leader != image.ControllerID || alive != image.Alive(n.id()) {
			leader, alive = image.ControllerID, image.Alive(n.id())
			n.beat.notify()
		}
		n.leading.wake.notify()
		n.conflicts.wake.notify()
		n.reach.notify()
		if image.LacksNodeSettings(n.id(), n.sharedSettings()) {
			n.settings.notify()
		}
		if b, ok := image.Node(n.id()); ok && n.epoch.Load() > 0 && b.Epoch > n.epoch.Load() {
			n.fail(errors.New("duplicate node id: another process has registered with a copy of this data directory; " + rehearsalHint))
		} else if image.Retired(n.id(), n.identity().Incarnation) {
			n.fail(retirement(n.id(), image, n.services.Load()))
		}
	})
	select {
	case <-n.ctx.Done():
	case <-n.quorum.Load().Failed(): // clients must not be given metadata that no longer changes
		n.fail(n.quorum.Load().Err())
	}
	unsubscribe()
}

// signal wakes a goroutine. It has capacity 1.
type signal chan struct{}

func (s signal) notify() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// wait returns after a notification or after d, and reports whether ctx is still live.
func (s signal) wait(ctx context.Context, d time.Duration) bool {
	select {
	case <-s:
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}
