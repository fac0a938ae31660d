package broker

import (
	"time"

	"ringlog/broker/internal/node"
	"ringlog/meta"
)

// createdLogsRetry is how soon a report is repeated, or made for logs that were created late.
const createdLogsRetry = 10 * time.Second

// reportCreatedLogs records in the metadata which logs a standalone broker with several disks has created. If a disk
// then loses one, it is offline and not created again empty.
func (b *Broker) reportCreatedLogs() {
	if b.options.Cluster != nil || len(b.node.Disks()) == 1 {
		return
	}
	ticker := time.NewTicker(createdLogsRetry)
	defer ticker.Stop()
	for {
		_, replaced := b.WatchImage()
		var command meta.MarkLogsMade
		for topic, p := range b.node.Partitions() {
			if log, _ := p.Log(b.options.NodeID); !log.Made && topic.LocalLog(p.ID) != nil {
				command.Logs = append(command.Logs, log.ID)
			}
		}
		if len(command.Logs) > 0 {
			_, _ = b.node.ProposeWithin(b.closing, node.ProposalTimeout, command) // the next round repeats it
		}
		select {
		case <-b.closing.Done():
			return
		case <-replaced:
		case <-ticker.C:
		}
	}
}
