package raftctl

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"

	"ringlog/meta"
	"ringlog/raftctl/raftnode"
)

// Controller is this broker's part of the quorum and its copy of the metadata.
// All methods are safe for use by any goroutine.
type Controller struct {
	options Options
	log     *slog.Logger
	raftID  uint64

	// image is the newest image; each value is immutable.
	image atomic.Pointer[meta.Image]
	// status is what Status returns.
	status atomic.Pointer[Status]

	proposals chan *proposal
	raising   chan *proposal // those that would raise the level of a standalone broker
	slots     chan struct{}  // one per command that is proposed and not yet answered
	inputs    chan func(*raftnode.Node)
	closing   chan struct{} // closed by Close
	closeOnce sync.Once
	stopped   chan struct{} // closed when the loop has ended and err is set
	err       error         // why it ended; nil after Close
	closeErr  error
	ready     chan struct{} // closed when the metadata first is as new as the quorum's

	subscribers struct {
		sync.Mutex
		all map[*subscriber]struct{}
	}

	loop loop // the loop goroutine's own
}

// Status is what health checks, metrics and tools show of a Controller.
type Status struct {
	LeaderID      int32  // broker id, -1 when there is none
	Term          uint64 // raft's
	Committed     uint64 // index
	Applied       uint64 // index of the present image
	FirstIndex    uint64 // of the log kept
	SnapshotIndex uint64
	LogBytes      int64
	SnapshotBytes int64
	Voters        []int32
	// Matched is, on the leader, the last index that each member is known to hold.
	Matched map[int32]uint64
	// Current says that the image holds everything committed before this term.
	Current bool
}

// Open opens, or with Options.Create makes, the metadata in dir and starts the
// controller. It does not wait for a leader: Ready does.
func Open(ctx context.Context, dir string, options Options) (*Controller, error) {
	options, err := options.withDefaults()
	if err != nil {
		return nil, err
	}
	if err := ctx.Err(); err != nil {
		return nil, fmt.Errorf("raftctl: open: %w", err)
	}
	who := identity{nodeID: options.NodeID, clusterID: options.ClusterID}
	if options.Join != nil {
		err = createJoined(dir, who, options.Join, options.Replace)
	} else if options.Create {
		err = create(dir, who, options.Voters, meta.RaiseLevel{Level: options.Level, Generation: options.Generation})
	}
	if err != nil {
		return nil, err
	}
	s, err := openStore(dir, who)
	if err != nil {
		return nil, err
	}
	s.replacing = options.Replacing
	c, err := newController(options, s)
	if err != nil {
		return nil, errors.Join(err, s.close())
	}
	go c.run()
	return c, nil
}

// create makes the file whose first snapshot is the formatted cluster. All
// voters that found a cluster make the same one.
func create(dir string, who identity, voters []int32, level meta.RaiseLevel) error {
	image, _, _, err := meta.Apply(meta.NewImage(), 1, meta.FormatCluster{ClusterID: who.clusterID})
	if err == nil {
		image, _, _, err = meta.Apply(image, 1, level)
	}
	if err != nil {
		return fmt.Errorf("raftctl: %w", err)
	}
	ids := make([]uint64, len(voters))
	for i, voter := range voters {
		ids[i] = raftnode.RaftID(image, voter)
	}
	return createStore(dir, who, snapshot{at: position{index: 1, term: 1}, voters: ids, image: meta.AppendImage(nil, image)})
}

func newController(options Options, s *store) (*Controller, error) {
	first, err := s.readSnapshot()
	if err != nil {
		return nil, err
	}
	image, err := meta.DecodeImage(first.image)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", s.path, asCorrupt(err))
	}
	if image.Index != first.at.index || image.ClusterID != options.ClusterID {
		return nil, s.corrupt("its snapshot belongs to a different metadata image")
	}
	if image.Clustered() {
		if m, _ := image.Member(options.NodeID); options.DirectoryID != ([16]byte{}) && m.DirectoryID != options.DirectoryID {
			return nil, fmt.Errorf("%w: this data directory was removed from the cluster", ErrWrongNode)
		}
		s.conf = raftnode.ConfState(image)
	}
	c := &Controller{
		options: options, log: options.Logger,
		proposals: make(chan *proposal), raising: make(chan *proposal), slots: make(chan struct{}, proposalsMax), inputs: make(chan func(*raftnode.Node), inputsMax),
		closing: make(chan struct{}), stopped: make(chan struct{}), ready: make(chan struct{}),
	}
	c.subscribers.all = make(map[*subscriber]struct{})
	c.image.Store(image)
	c.loop.store, c.loop.waiting = s, make(map[uint64]*proposal)
	session := make([]byte, 8)
	if _, err := rand.Read(session); err != nil {
		return nil, fmt.Errorf("raftctl: generating a session id: %w", err)
	}
	err = guard(func() (err error) {
		c.loop.node, err = raftnode.New(options.NodeID, s, image, binary.LittleEndian.Uint64(session), raftLogger{options.Logger})
		return err
	}, s.corruptPanic)
	if err != nil {
		return nil, err
	}
	c.loop.node.Observe = options.Observe
	c.raftID = raftnode.RaftID(image, options.NodeID)
	c.publishStatus()
	return c, nil
}

// Image returns the newest image. It does not change; a later call may return
// a later one.
func (c *Controller) Image() *meta.Image { return c.image.Load() }

// Status returns how the quorum looks from here.
func (c *Controller) Status() Status {
	image, status := c.image.Load(), *c.status.Load()
	if image.Index > status.Applied && image.Clustered() { // the loop publishes the image first
		status.Voters, _ = image.Voters()
	}
	return status
}

// Ready waits until the quorum has a leader and this broker's image holds all
// that was committed before.
func (c *Controller) Ready(ctx context.Context) error {
	select {
	case <-c.ready:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", ErrNoLeader, ctx.Err())
	case <-c.stopped:
		return c.endError()
	}
}

// Failed is closed when the controller has ended, by Close or by a failure.
// The image stays as it was.
func (c *Controller) Failed() <-chan struct{} { return c.stopped }

// Err returns why the controller ended: nil while it runs and after Close,
// else an error that is errFailed.
func (c *Controller) Err() error {
	select {
	case <-c.stopped:
		return c.err
	default:
		return nil
	}
}

// Propose has command ordered by the quorum, applied, and part of Image, and
// returns what meta.Apply answered. A command is not proposed twice: after
// ErrUnknownOutcome the caller looks at the image, or asks again if that is harmless.
func (c *Controller) Propose(ctx context.Context, command meta.Command) (meta.Result, error) {
	return c.ProposeInTerm(ctx, 0, command)
}

// ProposeInTerm is Propose for a command that must not reach the leader of a later term: once term has ended, it fails
// with ErrNoLeader. Term 0 stands for any.
func (c *Controller) ProposeInTerm(ctx context.Context, term uint64, command meta.Command) (meta.Result, error) {
	image, feature, queue := c.Image(), meta.RequiredFeature(command), c.proposals
	if err := image.RequireFeature(feature); err != nil {
		return nil, err // an older member would exit on the entry, even if Apply rejects it
	}
	if !image.Finalized(feature) {
		queue = c.raising
	}
	encoded := raftnode.Encode(command)
	encoded.Term = term
	if size := len(encoded.Data) - envelopeBytes; size > commandBytesMax {
		return nil, fmt.Errorf("%w: %d bytes, the limit is %d", ErrTooLarge, size, commandBytesMax)
	}
	select {
	case c.slots <- struct{}{}:
		defer func() { <-c.slots }()
	case <-ctx.Done():
		return nil, fmt.Errorf("raftctl: propose: %w", ctx.Err())
	case <-c.stopped:
		return nil, c.endError()
	}
	p := &proposal{ctx: ctx, command: command, encoded: encoded, outcome: make(chan raftnode.Outcome, 1)}
	select {
	case queue <- p:
	case <-ctx.Done():
		return nil, fmt.Errorf("raftctl: propose: %w", ctx.Err())
	case <-c.stopped:
		return nil, c.endError()
	}
	select {
	case o := <-p.outcome:
		return o.Result, o.Err
	case <-ctx.Done():
	case <-c.stopped:
	}
	select { // it may have been answered at the same time
	case o := <-p.outcome:
		return o.Result, o.Err
	default:
	}
	if ctx.Err() != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnknownOutcome, ctx.Err())
	}
	return nil, fmt.Errorf("%w: %w", ErrUnknownOutcome, c.endError())
}

// Close ends the controller and its subscribers' calls, and closes the file.
// Commands that are not answered end with ErrUnknownOutcome.
func (c *Controller) Close() error {
	c.closeOnce.Do(func() {
		close(c.closing)
		<-c.stopped
		c.cancelSubscribers()
		c.closeErr = c.loop.store.close()
	})
	return c.closeErr
}

// endError is what callers get after the loop has ended.
func (c *Controller) endError() error {
	if c.err != nil {
		return c.err
	}
	return ErrClosed
}

// asCorrupt gives meta's errors the name they have here.
func asCorrupt(err error) error {
	if errors.Is(err, meta.ErrCorrupt) {
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return err
}
