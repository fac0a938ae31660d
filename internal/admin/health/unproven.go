package health

import (
	"fmt"
	"path/filepath"
)

func unprovenLogs(b *Broker) (found []finding) {
	for _, d := range b.Disks {
		if d.Unproven && b.FailedLogs > withheldCount(b) {
			found = append(found, finding{
				fmt.Sprintf("has logs on %s that may lack their last records, because a commit journal was missing or damaged", d.Path),
				fmt.Sprintf("Start all other brokers: a log with an intact replica is copied again. Otherwise restore a complete copy of the directory, or run "+
					"`ringlog disk accept --log-ends %s` on the broker's host and restart. Acknowledged records may then be lost, and their offsets used again.",
					shellWord(filepath.Dir(d.Path))), // d.Path is the subdirectory logs
			})
		}
	}
	return found
}
