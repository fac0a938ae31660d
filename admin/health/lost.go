package health

import (
	"fmt"
	"slices"
	"strings"

	"ringlog/internal/adminwire"
	"ringlog/meta"
)

// lostNamedMax bounds the logs that one loss names.
const lostNamedMax = 8

// LostLogsMax bounds Broker.Lost.
const LostLogsMax = 100

var logsLost = Rule{Kind: "logs-lost", Severity: Critical, Unhealthy: true, doc: "operating/recovery.md#a-lost-last-log", problems: func(f *Facts) (found []Problem) {
	for i := range f.Brokers {
		if b := &f.Brokers[i]; b.LostLogs > 0 {
			found = append(found, lostLogs(b))
		}
	}
	return found
}}

func lostLogs(b *Broker) Problem {
	var topics, losses []string
	for _, log := range b.Lost {
		if !slices.Contains(topics, log.Topic) && len(topics) < topicsNamedMax {
			topics = append(topics, log.Topic)
		}
		if slices.Contains(topics, log.Topic) && len(losses) < lostNamedMax {
			losses = append(losses, describeLoss(log))
		}
	}
	if more := b.LostLogs - len(losses); more > 0 {
		losses = append(losses, fmt.Sprintf("records of %d more partition(s)", more))
	}
	accept := runOn(topics, "cluster", "accept-loss", "--yes")
	giveUp := lossy("the files are gone", strings.Join(losses, "; ")+". With --dry-run the command lists the offsets", accept)
	return Problem{
		Broker:  &b.ID,
		Summary: fmt.Sprintf("broker %d has %d missing or corrupt log(s) that no other replica can replace", b.ID, b.LostLogs),
		Remedy:  "Start another replica or bring back the files (check whether a mount hides them), or else go on without them with " + runOn(topics, "cluster", "accept-loss").String() + ".",
		Fixes:   []fix{lossless("", manual("bring back the disk or restore the files").On(b.ID), do(adminwire.ActionRestart, b.ID)), giveUp},
	}
}

func describeLoss(log adminwire.LostLog) string {
	name := fmt.Sprintf("%s-%d", log.Topic, log.Partition)
	what := "records"
	if log.Topic == meta.OffsetsTopic {
		what = "group offsets"
	}
	switch {
	case log.Missing:
		return fmt.Sprintf("all local %s of %s", what, name)
	case log.IntactBelow > 0:
		return fmt.Sprintf("the unreadable %s of %s, and its end from offset %d or later", what, name, log.IntactBelow)
	}
	return fmt.Sprintf("the unreadable %s of %s", what, name)
}
