package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"ringlog/admin/endpoint"
	"ringlog/cluster"
	"ringlog/internal/base/logqueue"
	"ringlog/meta"
)

// A Server with process.roles=controller has the metadata store, the peer port and the admin port. It has no engine,
// broker or client listener.

var errNotBroker = errors.New("this node is a dedicated controller")

func (s *Server) openControllerAdmin(ctx context.Context) error {
	s.config.authority.Image = func() *meta.Image { return s.controller.Image() }
	s.registry.MustRegister(controllerCollector{s})
	registerProcess(s.registry)
	return s.listenAdmin(ctx, nil, func() []endpoint.Route { return nil })
}

func (s *Server) registerController(ctx context.Context) error {
	s.disks.changeMedium(s.config.DataDir, s.lock, setMedium(mediumServing))
	s.follow = s.controller.Subscribe(s.controller.Image(), func(_ meta.Delta, image *meta.Image) { s.followLevel(image) })
	s.cluster.Serve(cluster.Services{
		Call:       func(context.Context, int32, string, []byte) ([]byte, error) { return nil, errNotBroker },
		AwaitIndex: s.awaitMetadata,
		Evacuated:  s.controllerIsEvacuated,
		Stalled:    func() bool { return false }, // a stalled metadata store stops the index that heartbeats report
	})
	if err := s.skipProducerIDs(ctx); err != nil {
		return err
	}
	if err := s.cluster.RegisterController(ctx, s.config.Version); err != nil {
		return fmt.Errorf("server: starting controller %d: %w", s.config.nodeID, err)
	}
	if s.found.empty {
		s.cluster.AwaitFormation(ctx)
	}
	return nil
}

// awaitMetadata waits until this node has applied the entry with that index.
func (s *Server) awaitMetadata(ctx context.Context, index uint64) error {
	if image := s.controller.Image(); image.Index < index {
		waiting, applied := context.WithCancel(ctx)
		defer applied()
		defer s.controller.Subscribe(image, func(_ meta.Delta, image *meta.Image) {
			if image.Index >= index {
				applied()
			}
		})()
		<-waiting.Done()
	}
	return ctx.Err()
}

// controllerHealth is health after startup.
func (s *Server) controllerHealth() endpoint.Health {
	quorum := s.metadataStatus()
	health := endpoint.Health{Alive: true, Ready: true, Details: map[string]any{
		"node": s.config.nodeID, "cluster": s.identity.clusterID, "role": meta.RoleController.String(), "leader": quorum.LeaderID,
		"metadata_index": quorum.Applied, "voter": slices.Contains(quorum.Voters, s.config.nodeID),
	}}
	switch rejectedTLS := s.config.authority.RejectedTLS(); {
	case s.controller.Err() != nil:
		health.Alive, health.Ready, health.Sentence = false, false, fmt.Sprintf("stopping: %v", s.controller.Err())
	case quorum.LeaderID < 0:
		health.Sentence = "the quorum has no leader: metadata cannot change"
	case !s.controller.Image().Alive(s.config.nodeID):
		health.Sentence = "fenced: the leader of the quorum has not heard from this controller"
	case len(rejectedTLS) > 0:
		health.Healthy, health.Sentence = true, describeRejectedTLS(rejectedTLS)
	default:
		health.Healthy, health.Sentence = true, "serving"
	}
	return health
}

// controllerCollector exports the metrics that need no broker. Alerts on the cluster read them from the active controller.
type controllerCollector struct{ server *Server }

func needsNoBroker(m metric) bool {
	if strings.HasPrefix(m.name, "metadata_") {
		return m.name == "metadata_partitions" || !strings.HasSuffix(m.name, "_partitions") // the others count what a broker leads
	}
	return slices.ContainsFunc(slices.Concat(clusterMetrics, securityMetrics, logMetrics), func(other metric) bool { return other.name == m.name })
}

// Describe implements prometheus.Collector.
func (c controllerCollector) Describe(out chan<- *prometheus.Desc) {
	for _, description := range descriptions {
		out <- description
	}
}

// Collect implements prometheus.Collector.
func (c controllerCollector) Collect(out chan<- prometheus.Metric) {
	s := c.server
	started, health := s.started.Load(), s.health(context.Background())
	look := sample{nodeID: s.config.nodeID, healthy: health.Healthy, ready: health.Ready, security: &s.config.authority.Metrics,
		rejectedTLS: len(s.config.authority.RejectedTLS()), logDropped: logqueue.Of(s.config.Logger).Dropped(), auditDropped: s.config.auditQueue.Dropped()}
	if started {
		look.quorum, look.image = s.controller.Status(), s.controller.Image()
	}
	for n, m := range metrics {
		if n < startMetrics || started && needsNoBroker(m) {
			out <- prometheus.MustNewConstMetric(descriptions[n], m.kind, m.value(&look))
		}
	}
}
