package server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"ringlog/admin/clusterview"
	"ringlog/admin/console"
	"ringlog/admin/endpoint"
	"ringlog/broker"
	"ringlog/broker/mirror"
	"ringlog/cluster"
	"ringlog/engine"
	"ringlog/extension/gateway"
	"ringlog/frontend/kafka"
	"ringlog/frontend/security"
	"ringlog/internal/base/apistats"
	"ringlog/internal/base/producerbudget"
	"ringlog/internal/base/wallclock"
	"ringlog/raftctl"
	"ringlog/server/internal/nodedir"
)

// errStillStopping is returned by Shutdown, and by Run, when the broker did not come
// to rest in time: a disk does not answer. The process should end then. Nothing
// acknowledged is lost: the next start recovers it.
var errStillStopping = errors.New("server: graceful shutdown timed out; acknowledged records are safe and are recovered at the next startup")

// adminStopTimeout is how long whoever asks about the broker may still take when all else has stopped.
const adminStopTimeout = time.Second

// settleTimeoutMin is the least time that a broker has to come to rest after its last
// request, however short a time requests are given: a flush takes as long as the
// disk needs, and what is left out costs a recovery.
const settleTimeoutMin = 10 * time.Second

// Server is a running broker. Its methods are safe for use by any goroutine.
type Server struct {
	lifetime
	config   *resolved
	identity identity
	registry *prometheus.Registry
	topics   topicTable
	state    atomic.Int32 // a state

	wall   *wallclock.Clock // this node's own; stamps and expiry use expiryTime
	expiry expiryState

	// Startup and recovery.
	found    findings
	disks    diskSet
	metadata metadataGuard

	// The parts, in the order in which they were started.
	lock      *nodedir.Dir // the metadata directory
	pools     pools
	placement *placement // nil without CPU affinity
	zeroCopy  zeroCopy
	cluster   *cluster.Node // nil on a standalone broker
	guard     *securityGuard

	closeReadySocket func() // nil outside the container image

	controller  *raftctl.Controller
	engine      *engine.Engine
	phases      []engine.StartPhase // of the start; not written any more once started is set
	registering time.Time           // when the last of those began
	producers   *producerbudget.Budget
	broker      *broker.Broker
	mirrors     *mirror.Service
	follow      func() // ends the broker's subscription to metadata
	kafka       *kafka.Protocol
	gateway     atomic.Pointer[gateway.Gateway] // peers may call before it is set
	stats       *apistats.Recorder
	listener    listener
	unlimit     func() // ends what keeps the listener's limits up to date
	tools       controllerEndpoint
	admin       *endpoint.Server
	console     *console.Console
	web         *security.Web // nil without an admin port
	view        *clusterview.View

	addressLimits atomic.Pointer[addressLimits] // set before the listeners start
	descriptors   descriptorBudget
	storage       storageSettings

	// settleTimeout bounds how long Shutdown goes on after its context has ended.
	settleTimeout time.Duration
	// step is the part that is being stopped, for people.
	step atomic.Pointer[string]

	shutdown sync.Once
	result   error // of Shutdown
}

// lifetime is how the parts of a node follow its startup and shutdown, and how they end it.
type lifetime struct {
	started    atomic.Bool    // Start has succeeded: every part is there
	crashed    atomic.Bool    // Crash has been called
	stopping   chan struct{}  // closed when Shutdown begins
	failed     chan error     // capacity 1: the first part that ended by itself
	background sync.WaitGroup // what Shutdown waits for
}

// fail asks the node's owner to shut it down, unless another part has.
func (l *lifetime) fail(cause error) {
	select {
	case l.failed <- cause:
	default:
	}
}

// untilStopping returns a context that ends when Shutdown begins.
func (l *lifetime) untilStopping() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	l.background.Go(func() { <-l.stopping; cancel() })
	return ctx
}

// newServer connects the owners of startup and recovery, and opens nothing.
func newServer(config *resolved) *Server {
	s := &Server{config: config, registry: prometheus.NewRegistry(), found: findings{dir: config.DataDir}, settleTimeout: max(config.ShutdownTimeout, settleTimeoutMin)}
	s.stopping, s.failed = make(chan struct{}), make(chan error, 1)
	s.metadata = metadataGuard{config: config, life: &s.lifetime, found: &s.found, identity: &s.identity, registry: s.registry, listenForStatus: s.listenForStatus}
	s.disks = diskSet{config: config, life: &s.lifetime, found: &s.found, identity: &s.identity, isForeign: s.metadata.foreign.contains}
	return s
}

// state is where a Server is in its life.
type state int32

const (
	stateStarting state = iota
	stateReady
	stateStopping
	stateStopped
)

// Run starts a broker and runs it until ctx ends or a part of it that it cannot
// live without fails. It then stops in order: requests in flight have
// Config.ShutdownTimeout to be answered, and the disk has as long again, 10 seconds at
// least, to take what is not flushed. The error is errStillStopping if it does not.
//
// A node that finds its metadata diverged from the quorum's starts again, to repair or report that.
func Run(ctx context.Context, config Config) error {
	config.EnsureDefaults()
	for diverged := error(nil); ; {
		s, err := startAfter(ctx, config, diverged)
		if err != nil {
			return err
		}
		failure, err := s.run(ctx, config)
		if err != nil || ctx.Err() != nil || !errors.Is(failure, raftctl.ErrDiverged) {
			return errors.Join(failure, err)
		}
		diverged = failure
		config.Logger.Warn("starting again to compare the metadata with the quorum's")
	}
}

// run returns why the broker stopped by itself, if it did, and the result of the shutdown.
func (s *Server) run(ctx context.Context, config Config) (failure, err error) {
	select {
	case <-ctx.Done():
		config.Logger.Info("stopping", "timeout", config.ShutdownTimeout)
	case failure = <-s.failed:
		if cluster.IsDecommissioned(failure) {
			config.Logger.Info("stopping: this node was decommissioned")
		} else {
			config.Logger.Error("stopping: a broker component has failed", "error", failure)
		}
	}
	stopCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), config.ShutdownTimeout)
	defer cancel()
	began := time.Now()
	if err = s.Shutdown(stopCtx); err == nil && failure == nil {
		config.Logger.Info("stopped", "took", time.Since(began))
	}
	return failure, err
}

// Addr is where Kafka clients are served; nil on a dedicated controller.
func (s *Server) Addr() net.Addr {
	if s.config.isController() {
		return nil
	}
	return s.listener.Addr()
}

// AdminAddr is where metrics and health are served; nil when they are not.
func (s *Server) AdminAddr() net.Addr {
	if s.admin == nil {
		return nil
	}
	return s.admin.Addr()
}

// clusterID is the id of the cluster that the directory belongs to.
func (s *Server) clusterID() string { return s.identity.clusterID }

// Ready reports whether clients are served: from the end of Start to the begin of Shutdown, unless the disk is gone
// or hangs. Single logs may have failed.
func (s *Server) Ready() bool { return s.health(context.Background()).Ready }

// Failed receives the error of the first part that ended by itself and without
// which the broker cannot go on. The owner then calls Shutdown.
func (s *Server) Failed() <-chan error { return s.failed }

// Shutdown stops the broker: no new connections, what is in flight is answered
// until ctx ends, everything is flushed, files are closed and the directory
// is free. It may be called again; all calls return the same. When a part has not
// stopped some time after ctx, it returns errStillStopping and leaves that part
// where it is. That time is extended while the engine keeps closing logs.
func (s *Server) Shutdown(ctx context.Context) error {
	s.shutdown.Do(func() {
		s.state.Store(int32(stateStopping))
		close(s.stopping)
		s.result = s.stopInTime(ctx)
		s.config.auditQueue.Close()
		_ = s.config.auditFile.Close() // may be nil
		s.state.Store(int32(stateStopped))
	})
	return s.result
}

// stopInTime is stop with a bound: a disk that does not answer would hold it for ever.
func (s *Server) stopInTime(ctx context.Context) error {
	stopped := make(chan error, 1)
	go func() { stopped <- s.stop(ctx) }()
	select {
	case err := <-stopped:
		return err
	case <-ctx.Done():
	}
	// From here on time passes in which the listener hangs up and the engine flushes;
	// half of it is usual, and then it is time to say what is being waited for.
	select {
	case err := <-stopped:
		return err
	case <-time.After(s.settleTimeout / 2):
	}
	open := len(s.closingLabels()) // logs that the engine was still closing at the last check
	s.config.Logger.Warn("the broker is still stopping", "part", s.stoppingPart(), "logs", s.closingLogs(), "goes_on_for", s.settleTimeout/2)
	bound := time.NewTimer(s.settleTimeout / 2)
	defer bound.Stop()
	for {
		select {
		case err := <-stopped:
			return err
		case <-bound.C:
			if before := open; before > 0 { // tens of thousands of logs take longer, although the disk responds
				if open = len(s.closingLabels()); open < before {
					bound.Reset(s.settleTimeout)
					continue
				}
			}
			s.config.Logger.Error("graceful shutdown timed out", "part", s.stoppingPart(), "logs", s.closingLogs())
			return fmt.Errorf("%w (%s)", errStillStopping, s.stoppingPart())
		}
	}
}

// stoppingPart names what is being stopped.
func (s *Server) stoppingPart() string {
	if part := s.step.Load(); part != nil {
		return *part
	}
	return "requests in flight"
}

// closingLogsMax is how many logs are named where people read.
const closingLogsMax = 20

// closingLogs names the logs that are not at rest.
func (s *Server) closingLogs() string {
	labels := s.closingLabels()
	if more := len(labels) - closingLogsMax; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(labels[:closingLogsMax], " "), more)
	}
	return strings.Join(labels, " ")
}

func (s *Server) closingLabels() []string {
	if s.engine == nil {
		return nil
	}
	return s.engine.Closing()
}

// stop gives back, last first, whatever was started. What waits for ctx and is
// cut off is no error worth more than a line: nothing acknowledged is lost by it.
func (s *Server) stop(ctx context.Context) error {
	var errs []error
	step := func(what string, f func() error) {
		s.step.Store(&what)
		if err := f(); err != nil {
			errs = append(errs, fmt.Errorf("server: stopping %s: %w", what, err))
		}
	}
	crashed := s.crashed.Load()
	if crashed {
		step("the connections and the storage engine", func() error { return s.halt(ctx) })
	}
	if s.mirrors != nil {
		step("the mirrors", func() error { s.mirrors.Close(); return nil })
	}
	if s.cluster != nil {
		step("the controller endpoint", s.tools.close)
	}
	if s.cluster != nil && !crashed {
		step("the handover of leadership", func() error { s.handOver(ctx); return nil })
	}
	if g := s.gateway.Load(); g != nil {
		g.Drain()
	}
	engineRuns := s.engine != nil && !ended(s.engine.Ended())
	if engineRuns {
		// Fetches that wait for records are answered now and do not hold up the others.
		if err := s.engine.Hasten(ctx); err != nil {
			s.config.Logger.Warn("cannot complete waiting fetches", "reason", err)
		}
	}
	if s.broker != nil {
		step("the coordinators of groups", func() error { s.broker.StopGroups(); return nil })
	}
	if s.unlimit != nil {
		step("the limits of connections", func() error { s.unlimit(); return nil })
	}
	if s.listener != nil {
		if err := s.listener.Shutdown(ctx); err != nil {
			s.config.Logger.Warn("in-flight requests were aborted", "reason", err)
		}
	}
	if g := s.gateway.Load(); g != nil {
		step("operations of added frontends", func() error { g.Close(); return nil })
	}
	if s.cluster != nil {
		step("the peer connections", func() error { s.cluster.Close(); return nil })
	}
	if s.follow != nil {
		step("the broker's view of metadata", func() error { s.follow(); return nil })
	}
	if s.broker != nil {
		step("the broker", func() error { s.broker.Close(); return nil })
	}
	if engineRuns {
		// Not under ctx: a flush that is left out here costs a recovery. Its bound
		// is that of stopInTime.
		step("the storage engine", func() error { return s.engine.Close(context.WithoutCancel(ctx)) })
	}
	if s.controller != nil {
		step("the metadata controller", s.controller.Close)
	}
	if s.closeReadySocket != nil {
		s.closeReadySocket()
	}
	if s.admin != nil {
		step("the admin server", func() error { return s.stopAdmin(ctx) })
	}
	step("the tasks in the background", func() error { s.background.Wait(); return nil })
	s.zeroCopy.close()
	served := engineRuns && s.follow != nil
	if served && len(errs) == 0 && s.disks.allInService() { // else the mark is still that of the run before
		_ = s.lock.SetStopped(true) // without it, the next startup assumes a crash
	}
	if served {
		step("the state of the directories", func() error { s.disks.changeMedia(setMedium(mediumStopped)); return nil })
	}
	step("the disks", func() error { s.disks.closeDisks(); return nil })
	if s.lock != nil {
		step("the lock of the data directory", s.lock.Release)
	}
	if s.pools.frames != nil { // the process may go on, and the garbage collector does not free the pools
		step("the memory pools", func() error { s.pools.release(); return nil })
	}
	return errors.Join(errs...)
}

// stopAdmin stops the admin server. Whoever is cut off by that, a probe that asks nothing or a profile that takes its time, makes a stop
// neither long nor unclean.
func (s *Server) stopAdmin(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, adminStopTimeout)
	defer cancel()
	err := s.admin.Shutdown(ctx)
	if err != nil && ctx.Err() != nil {
		s.config.Logger.Info("admin requests were aborted", "reason", err)
		return nil
	}
	return err
}
