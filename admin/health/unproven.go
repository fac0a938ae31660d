package health

import (
	"fmt"

	"ringlog/internal/adminwire"
)

var filesKept = Rule{Kind: "batches-kept", Severity: Warning, doc: "operating/recovery.md#kept-files",
	broker: func(_ *Facts, b *Broker) string {
		if len(b.KeptFiles) == 0 {
			return ""
		}
		return fmt.Sprintf("keeps batches that recovery could not give to a log in %d file(s), such as %s", len(b.KeptFiles), b.KeptFiles[0])
	},
	remedy: "Read each file with `ringlog dump --live --records FILE` on the broker's host, and delete it when you no longer need it."}

func unprovenLogs(b *Broker) (found []finding) {
	for _, d := range b.Disks {
		if d.Unproven && b.FailedLogs > withheldCount(b) {
			found = append(found, finding{
				fmt.Sprintf("has logs on %s that may lack their last records, because a commit journal was missing or damaged", d.Path),
				fmt.Sprintf("Start all other brokers or, without a replica or a complete backup, run `ringlog disk accept --log-ends %s` on the broker's host, restart, and follow logs-lost if that remains.",
					shellWord(d.dataDir())),
				[]fix{lossless("another broker has a replica", manual("start all other brokers"), wait("the logs are copied again")),
					lossy("there is no other replica and no complete backup", "the records that only the journal had, whose number is unknown",
						run("disk", "accept", "--log-ends", d.dataDir()).On(b.ID), do(adminwire.ActionRestart, b.ID),
						manual("follow logs-lost for the logs that stay offline, which are known to lack records"))},
			})
		}
	}
	return found
}
