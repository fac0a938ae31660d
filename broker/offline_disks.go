package broker

import (
	"context"
	"errors"
	"slices"
	"time"

	"ringlog/engine"
	"ringlog/meta"
)

// offlineDisksInterval is how often a broker with several disks compares them with the metadata.
const offlineDisksInterval = time.Second

// reportOfflineDisks records in the metadata which replicas are on offline disks, so that every broker can tell clients.
func (b *Broker) reportOfflineDisks() {
	self, registered := b.Image().Broker(b.options.NodeID)
	if !registered || len(b.disks()) == 1 {
		return
	}
	ticker := time.NewTicker(offlineDisksInterval)
	defer ticker.Stop()
	for {
		if logs, stale := b.logsOnOfflineDisks(); stale {
			ctx, cancel := context.WithTimeout(b.closing, replicationProposalTimeout)
			_, _ = b.options.Controller.Propose(ctx, meta.ReportOfflineLogs{Broker: self.ID, BrokerEpoch: self.Epoch, Logs: logs}) // the next round repeats it
			cancel()
		}
		select {
		case <-b.closing.Done():
			return
		case <-ticker.C:
		}
	}
}

// logsOnOfflineDisks also reports whether the metadata lists others.
func (b *Broker) logsOnOfflineDisks() (logs []meta.LogID, stale bool) {
	disks := b.disks()
	if !slices.ContainsFunc(disks, func(d engine.DiskStatus) bool { return d.Err != nil }) {
		return nil, false
	}
	image := b.Image()
	for topic := range b.Topics() {
		for i := range topic.logs {
			at, p := &topic.logs[i], &topic.Partitions[i]
			offline := errors.Is(at.err, engine.ErrDiskOffline) || b.hosts(p) && !at.deferred && disks[b.diskOf(b.logID(p))].Err != nil
			if offline {
				logs = append(logs, meta.LogID(b.logID(p)))
			}
			stale = stale || offline != image.OnOfflineDisk(p, b.options.NodeID)
		}
	}
	return logs, stale
}
