// Package node owns the published view of this broker: the metadata image that requests see, and the topics with their
// open logs. It also holds the engine, clock, loggers and peer endpoint that package broker shares with its parts.
//
// The reconciler replaces the view through Table. Everyone else reads it through Node, from any goroutine. Node never
// calls package broker or one of its parts.
package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"time"

	"ringlog/cluster/rpc"
	"ringlog/engine"
	"ringlog/internal/base/ratelog"
	"ringlog/meta"
)

// Errors that package broker exports and documents under the same names.
var (
	ErrUnknownTopic       = errors.New("broker: unknown topic")
	ErrUnknownTopicID     = errors.New("broker: unknown topic id")
	ErrUnknownPartition   = errors.New("broker: unknown partition")
	ErrNotLeader          = errors.New("broker: not the leader of the partition")
	ErrLogOffline         = errors.New("broker: the partition's log is offline")
	ErrFencedLeaderEpoch  = errors.New("broker: fenced leader epoch")
	ErrUnknownLeaderEpoch = errors.New("broker: unknown leader epoch")
	ErrControlPlane       = errors.New("broker: the controller is not responding")
	ErrClosed             = errors.New("broker: closed")
	ErrRecordsKept        = errors.New("broker: records of the topic are not deleted")
)

// Node gives access to the view and the local logs. Its exported fields do not change after Init.
type Node struct {
	NodeID int32
	// Clustered is false on a standalone broker.
	Clustered bool
	// Engine is nil on a dedicated controller. RealEngine is nil unless Engine is an *engine.Engine. Any other
	// implementation, including a wrapper, has one disk and no replication or repair.
	Engine     engine.API
	RealEngine *engine.Engine
	Controller interface {
		Propose(context.Context, meta.Command) (meta.Result, error)
	}
	// Clock also reports whether data may be deleted because of its age.
	Clock  func() (nowMillis int64, mayExpire bool)
	Logger *slog.Logger
	// LimitedLogger is for lines that clients can provoke.
	LimitedLogger *ratelog.Logger
	Peers         rpc.Endpoint
	// Closing ends when the broker closes, which then waits for Background.
	Closing    context.Context
	Background sync.WaitGroup

	Reader
}

// Reader is the part of Node that package broker offers to its callers: it reads the view.
type Reader struct{ table Table }

// Init publishes an empty image and returns the write side of the view.
func (n *Node) Init(defaults *meta.Defaults) *Table {
	n.table.view.Store(&view{image: meta.NewImage(), defaults: defaults, replaced: make(chan struct{})})
	n.Peers.NodeID, n.Peers.WatchImage = n.NodeID, n.WatchImage
	return &n.table
}

// Now returns the wall-clock time in Unix milliseconds.
func (n *Node) Now() int64 {
	nowMillis, _ := n.Clock()
	return nowMillis
}

// WithClosing returns a context that ends with ctx or with the broker.
func (n *Node) WithClosing(ctx context.Context) (context.Context, context.CancelFunc) {
	joined, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(n.Closing, func() { cancel(ErrClosed) })
	return joined, func() { stop(); cancel(nil) }
}

// ProposeChange proposes a command whose result is a meta.Applied. What the current image rejects is not proposed.
func (n *Node) ProposeChange(ctx context.Context, command meta.Command) (meta.Applied, error) {
	ctx, cancel := n.WithClosing(ctx)
	defer cancel()
	image := n.Image()
	if _, _, _, err := meta.Apply(image, image.Index+1, command); err != nil {
		return meta.Applied{}, err
	}
	result, err := n.Controller.Propose(ctx, command)
	if err != nil {
		return meta.Applied{}, fmt.Errorf("%w: %w", ErrControlPlane, err)
	}
	applied := result.(meta.Applied)
	return applied, n.AwaitIndex(ctx, applied.Index)
}

// ProposeChangeWithin is ProposeChange with a timeout.
func (n *Node) ProposeChangeWithin(ctx context.Context, timeout time.Duration, command meta.Command) (meta.Applied, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return n.ProposeChange(ctx, command)
}

// ProposeWithin is Controller.Propose with a timeout. The view may not have the change yet when it returns.
func (n *Node) ProposeWithin(ctx context.Context, timeout time.Duration, command meta.Command) (meta.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return n.Controller.Propose(ctx, command)
}

// ProposalTimeout bounds one ISR change or log report; replication repeats it.
const ProposalTimeout = 3 * time.Second

// Receive waits for a signal, a tick or the closing of c. It returns false if ctx ends first.
func Receive[T struct{} | time.Time](ctx context.Context, c <-chan T) bool {
	select {
	case <-c:
		return true
	case <-ctx.Done():
		return false
	}
}

// AwaitResult returns the error that an operation sends to c, or why ctx has ended first.
func AwaitResult(ctx context.Context, c <-chan error) error {
	select {
	case err := <-c:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Signal wakes the receiver of a buffered channel, unless a signal is pending. It does not block.
func Signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// IsClosed reports whether a channel on which nothing is sent has been closed. It does not block.
func IsClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// ConfigText reads a configuration of the broker.
func ConfigText(d *meta.Defaults, name string) string {
	key, ok := meta.BrokerConfigKey(name)
	if !ok {
		panic("broker: there is no configuration " + name)
	}
	return strings.TrimSpace(d.DescribeBroker(key).Value)
}

// ConfigInteger reads a configuration of the broker that is a whole number, which meta.NewDefaults has checked.
func ConfigInteger(d *meta.Defaults, name string) int64 {
	number, err := strconv.ParseInt(ConfigText(d, name), 10, 64)
	if err != nil {
		panic("broker: " + name + ": " + err.Error())
	}
	return number
}

// ReplicaWaitTimeout bounds other waits for followers, if the caller has no earlier deadline.
const ReplicaWaitTimeout = 30 * time.Second
