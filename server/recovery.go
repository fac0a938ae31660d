package server

import (
	"log/slog"

	"ringlog/engine"
	"ringlog/meta"
)

// noteRecovery says after a kill or a power cut what became of the records: that is the first question then. It promises no more
// than the start has proven: where each log ends, and not that every byte below is as it was.
func (s *Server) noteRecovery(image *meta.Image) {
	if !s.found.interrupted {
		return
	}
	logs := s.engine.Metrics()
	recoveryOutcome{Recovered: s.engine.Recovered(), diskOffline: len(s.disks.offlineDisks()) > 0, relaxed: s.relaxes(image),
		damaged: logs.PoisonedLogs > 0 || logs.DamagedRanges > 0 || s.broker.OfflineLogs() > 0}.report(s.config.Logger)
}

// recoveryOutcome is what startup has found after a crash.
type recoveryOutcome struct {
	engine.Recovered
	diskOffline, damaged, relaxed bool
}

// report warns only if acknowledged records may be missing.
func (recovered recoveryOutcome) report(log *slog.Logger) {
	switch {
	case recovered.diskOffline:
		log.Warn("the last run did not stop cleanly, or had a disk offline; disks that are offline now are recovered when they return", "records", recovered.Records)
	case recovered.damaged:
		log.Warn("the last run did not stop cleanly, and may have cost acknowledged records: the errors in this log say where", "records", recovered.Records)
	case recovered.Suspicious:
		log.Warn("the last run did not stop cleanly: batches of an incomplete or corrupt write were set aside; see ringlog cluster status", "records", recovered.Records)
	case recovered.relaxed:
		log.Warn("the last run did not stop cleanly: if the machine stopped too, topics with flush.messages above 1 may lack their newest records", "records", recovered.Records)
	case recovered.SetAside:
		log.Info("the last run did not stop cleanly: its commit journal was recovered, and the batches of interrupted writes were set aside", "records", recovered.Records)
	case !recovered.Witnessed:
		log.Info("the last run did not stop cleanly: nothing is known to be missing; only a commit journal could prove it", "records", recovered.Records)
	default:
		log.Info("the last run did not stop cleanly: its commit journal was recovered, and no acknowledged record was lost by that", "records", recovered.Records)
	}
}

// relaxes says whether some topic acknowledges what a power cut may take back (flush.messages above 1).
func (s *Server) relaxes(image *meta.Image) bool {
	defaults := s.config.defaults.WithDynamic(image, s.config.nodeID)
	for topic := range image.Topics() {
		if defaults.Topic(topic).FlushMessages > 1 {
			return true
		}
	}
	return false
}
