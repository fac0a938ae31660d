package server

import (
	"context"
	"slices"
	"time"

	"ringlog/meta"
)

const (
	// drainTime exceeds the two seconds for which a Kafka broker may outlive its leadership.
	drainTime = 2500 * time.Millisecond
	// drainPoll is how often a draining broker checks whether it can stop early.
	drainPoll = 20 * time.Millisecond
)

// handOver moves this broker's partitions to other brokers. A coordinator then drains: it stays in Metadata and
// answers NOT_COORDINATOR for a while. librdkafka forgets a coordinator only on that error, and waits forever for
// one that has left Metadata.
func (s *Server) handOver(ctx context.Context) {
	s.cluster.AnnounceShutdown()
	if !s.started.Load() || s.config.isController() {
		s.cluster.HandOver(ctx)
		return
	}
	coordinates := s.broker.Coordinates(s.controller.Image())
	if s.broker.PrepareShutdown(ctx); !coordinates || !s.clientsCanMove() {
		s.cluster.HandOver(ctx)
		return
	}
	s.broker.AnnounceDrain(ctx, true)
	defer s.broker.AnnounceDrain(ctx, false)
	s.cluster.HandOver(ctx)
	if s.controller.Image().Alive(s.config.nodeID) {
		return // the handover failed
	}
	limit := drainTime
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)/2) // the rest is for requests in flight
	}
	drain, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for tick := time.Tick(drainPoll); s.clientsCanMove(); {
		select {
		case <-drain.Done():
			return
		case <-tick:
		}
	}
}

// clientsCanMove reports whether clients are connected and another broker is alive to serve them.
func (s *Server) clientsCanMove() bool {
	return s.listener.Metrics().ConnectionsOpen.Load() > 0 &&
		slices.ContainsFunc(s.controller.Image().Brokers(), func(b *meta.Broker) bool { return !b.Fenced && b.ID != s.config.nodeID })
}
