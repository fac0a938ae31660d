package server

import (
	"context"
	"sync/atomic"
	"time"

	"ringlog/admin/endpoint"
	"ringlog/cluster"
	"ringlog/cluster/restart"
	"ringlog/internal/base/readysocket"
)

// A wait before a stop can announce that stop to the other nodes. They then wait for this node, or end their own waits
// once all have announced one. Only a caller on the node itself may therefore announce: `ringlog ready --stop-wait` in the
// container, or /stopz?wait on an admin port that no other machine reaches. On an exposed port, the request only waits.

// stopCheckTimeout bounds one check of the hook's wait.
const stopCheckTimeout = 5 * time.Second

// beginStopWait returns the check that one wait repeats.
func (s *Server) beginStopWait(announce bool, names func(context.Context) restart.Names) func(context.Context) (string, error) {
	wait := cluster.StopWait{Announce: announce}
	return func(ctx context.Context) (string, error) {
		return s.checkStop(func() error { return wait.Check(ctx, s.cluster, names(ctx)) })
	}
}

func (s *Server) beginStopProbe() func(context.Context) (string, error) {
	return s.beginStopWait(!s.config.adminIsExposed(), s.probeNames)
}

// stopHook returns the handler of `ringlog ready --stop-wait`. All its waits end at the time that the latest has asked
// for, so that an operator can end a pod's wait and leave it the rest of the grace period for its shutdown.
func (s *Server) stopHook() func(context.Context, time.Duration) readysocket.StopResult {
	var deadline atomic.Pointer[time.Time]
	withoutNames := func(context.Context) restart.Names { return restart.WithoutNames } // the kubelet copies the output to an event
	return func(ctx context.Context, wait time.Duration) readysocket.StopResult {
		deadline.Store(new(time.Now().Add(wait)))
		sentence, err := endpoint.Await(ctx, s.beginStopWait(true, withoutNames), stopCheckTimeout, func() time.Time { return *deadline.Load() })
		if err != nil {
			sentence = err.Error()
		}
		return readysocket.StopResult{Safe: err == nil, Sentence: sentence}
	}
}
