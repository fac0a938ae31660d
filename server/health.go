package server

import (
	"context"
	"fmt"
	"strings"
	"time"

	"ringlog/admin/endpoint"
	"ringlog/engine"
)

// health says how the broker is: what is wrong first, as people have to act on it. Alive is false only where a new
// process would help: a broker with a log that failed, or one that still recovers, must not be restarted in a loop.
// It names only what fails a probe; diagnose adds the other problems.
func (s *Server) health(context.Context) endpoint.Health {
	switch state(s.state.Load()) {
	case stateStarting:
		if held := s.metadata.hold.current.Load(); held != nil {
			return endpoint.Health{Alive: true, Sentence: held.describe()}
		}
		if s.config.isController() {
			return endpoint.Health{Alive: true, Sentence: "starting: joining the cluster"}
		}
		if s.config.peering != nil {
			return endpoint.Health{Alive: true, Sentence: "starting: joining the cluster and opening logs"}
		}
		return endpoint.Health{Alive: true, Sentence: "starting: logs are being opened"}
	case stateStopping, stateStopped:
		return endpoint.Health{Alive: true, Sentence: "stopping"}
	}
	if s.config.isController() {
		return s.controllerHealth()
	}
	quorum, logs := s.metadataStatus(), s.engine.Metrics()
	health := endpoint.Health{Alive: true, Ready: true, Healthy: true, Sentence: "serving", Details: map[string]any{
		"node": s.config.nodeID, "cluster": s.identity.clusterID, "leader": quorum.LeaderID, "metadata_index": quorum.Applied,
		"topics": s.controller.Image().TopicCount(), "logs": logs.Logs, "poisoned_logs": logs.PoisonedLogs, "offline_logs": s.broker.OfflineLogs(),
		"damaged_ranges": logs.DamagedRanges, "oldest_disk_operation_seconds": logs.OldestOperation.Seconds(),
	}}
	offline, stalled := s.disks.offlineDisks(), s.disks.stalledFor()
	switch err := s.controller.Err(); {
	case ended(s.engine.Ended()):
		health.Alive, health.Ready, health.Healthy = false, false, false
		health.Sentence = "stopping: " + errEngineEnded.Error()
	case err != nil:
		health.Healthy = false
		health.Sentence = fmt.Sprintf("serving, but metadata cannot change until restart: %v", err)
	case quorum.LeaderID < 0:
		health.Healthy = false
		health.Sentence = "serving, but the quorum has no leader: metadata cannot change"
	case len(offline) > 0 && stalled < diskHungAfter:
		health.Healthy = false
		health.Sentence = fmt.Sprintf("serving, but %d disk(s) are offline: %s; see the broker log", len(offline), strings.Join(offline, ", "))
	case logs.PoisonedLogs > 0 && len(offline) == 0:
		health.Healthy = false
		health.Sentence = fmt.Sprintf("serving, but %d log(s) reject appends after a disk failure or the loss of a file; see the broker log", logs.PoisonedLogs)
	case logs.Unresponsive >= diskHungAfter:
		health.Ready, health.Healthy = stalled < diskHungAfter, false
		health.Sentence = fmt.Sprintf("the disk has not responded for %v", logs.Unresponsive.Round(time.Second))
	case !s.controller.Image().Alive(s.config.nodeID):
		health.Healthy = false
		health.Sentence = "fenced by the controller: this broker leads no partitions"
	case s.broker.OfflineLogs() > 0:
		health.Healthy = false
		health.Sentence = fmt.Sprintf("serving, but %d log(s) could not be opened and are offline; see the broker log", s.broker.OfflineLogs())
	}
	return health
}

func describeRejectedTLS(ports []string) string {
	return fmt.Sprintf("serving; the TLS files on disk were rejected for %s: fix them before a restart; see the broker log", strings.Join(ports, ", "))
}

// diskHungAfter is when a disk that does not answer makes the broker neither ready nor healthy: clients have given up by
// then, and whoever balances load should go elsewhere.
const diskHungAfter = 30 * time.Second

func ended(signal <-chan struct{}) bool {
	select {
	case <-signal:
		return true
	default:
		return false
	}
}

// diskWait returns how long requests wait for a disk, in the device or in the broker.
func diskWait(logs *engine.Metrics) time.Duration { return max(logs.OldestOperation, logs.Backlog) }
