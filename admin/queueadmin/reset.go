package queueadmin

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/group/offsetreset"
	"ringlog/group/queuetag"
	"ringlog/internal/base/reqtimeout"
)

// WarnOfReset says how many unfinished jobs a reset of q would skip, and how many dead jobs it would take off the list.
func WarnOfReset(ctx context.Context, client *kgo.Client, q *Queue, rows []offsetreset.Row) (warnings []string) {
	ctx, cancel := context.WithTimeout(ctx, reqtimeout.Of(client))
	defer cancel()
	type place struct {
		topic     string
		partition int32
	}
	moves := map[place]offsetreset.Row{}
	for _, row := range rows {
		moves[place{row.Topic, row.Partition}] = row
	}
	exported := map[string]queuetag.Exported{}
	var skipped, dropped int64
	skippedExact, droppedExact := true, true
	for _, p := range q.Partitions {
		row, moved := moves[place{p.Topic, p.Partition}]
		if unfinished, dead := p.jobs(); !moved || unfinished+dead == 0 {
			continue
		}
		if exported[p.Topic] == nil {
			exported[p.Topic] = exportProgress(ctx, client, q.Group, p.Topic)
		}
		unfinished, _, exact := TrimmedRange{row.Earliest, row.To}.count(p, exported[p.Topic])
		skipped += unfinished
		skippedExact = skippedExact && exact
		_, dead, exact := TrimmedRange{row.To, max(row.To, row.Latest)}.count(p, exported[p.Topic])
		dropped += dead
		droppedExact = droppedExact && exact
	}
	if skipped > 0 {
		warnings = append(warnings, fmt.Sprintf("The records before that position include jobs of queue %q: %s%d unfinished. The reset skips them, so they will not run.",
			q.Group, upTo(skippedExact), skipped))
	}
	if dropped > 0 {
		warnings = append(warnings, fmt.Sprintf("The records from that position on include jobs of queue %q: %s%d dead. The reset takes them off the list of dead jobs, and they run again.",
			q.Group, upTo(droppedExact), dropped))
	}
	return warnings
}
