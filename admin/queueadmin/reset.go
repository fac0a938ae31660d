package queueadmin

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/group/queuetag"
	"ringlog/internal/base/reqtimeout"
)

// Move is the reset of one partition to the offset To. Earliest and Latest are the ends of its log.
type Move struct {
	Topic                string
	Partition            int32
	Earliest, To, Latest int64
}

// WarnOfReset says how many unfinished jobs a reset of q would skip, and how many dead jobs it would take off the list.
func WarnOfReset(ctx context.Context, client *kgo.Client, q *Queue, moves []Move) (warnings []string) {
	ctx, cancel := context.WithTimeout(ctx, reqtimeout.Of(client))
	defer cancel()
	type place struct {
		topic     string
		partition int32
	}
	byPlace := map[place]Move{}
	for _, move := range moves {
		byPlace[place{move.Topic, move.Partition}] = move
	}
	exported := map[string]queuetag.Exported{}
	var skipped, dropped int64
	skippedExact, droppedExact := true, true
	for _, p := range q.Partitions {
		move, moved := byPlace[place{p.Topic, p.Partition}]
		if unfinished, dead := p.jobs(); !moved || unfinished+dead == 0 {
			continue
		}
		if exported[p.Topic] == nil {
			exported[p.Topic] = exportProgress(ctx, client, q.Group, p.Topic)
		}
		unfinished, _, exact := TrimmedRange{move.Earliest, move.To}.count(p, exported[p.Topic])
		skipped += unfinished
		skippedExact = skippedExact && exact
		_, dead, exact := TrimmedRange{move.To, max(move.To, move.Latest)}.count(p, exported[p.Topic])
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
