package broker

import (
	"context"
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
		for topic := range b.Topics() {
			for i := range topic.logs() {
				if log, _ := topic.Partitions[i].Log(b.options.NodeID); !log.Made && topic.logs()[i].Log != nil {
					command.Logs = append(command.Logs, log.ID)
				}
			}
		}
		if len(command.Logs) > 0 {
			ctx, cancel := context.WithTimeout(b.closing, node.ProposalTimeout)
			_, _ = b.options.Controller.Propose(ctx, command) // the next round repeats it
			cancel()
		}
		select {
		case <-b.closing.Done():
			return
		case <-replaced:
		case <-ticker.C:
		}
	}
}
