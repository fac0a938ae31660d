package main

// A group's offset can lie outside the log. If records were deleted before the group read them, consume names them, moves
// the group to the log start and fails: at its end if it has one, and otherwise at once. The loss is thus reported once,
// and retention does not take more records from a group that is stuck. An offset past the end needs a group reset.

import (
	"fmt"
)

// noteGap reports that the group, at offset in a partition, cannot read there. It returns an error unless the group can
// continue at logStart.
func (c *consumeRun) noteGap(at topicPartition, offset, logStart int64) error {
	span := c.spans[at]
	if offset < 0 {
		offset = span.next
	}
	if offset >= logStart {
		return c.pastEndFailure(at, offset)
	}
	fmt.Fprintf(c.app.errorOutput, "warning: offsets %d to %d of topic %s, partition %d, were deleted before group %s read them\n",
		offset, logStart-1, at.topic, at.partition, printable(c.group))
	c.missed += logStart - offset
	span.next = logStart
	return nil
}

func (c *consumeRun) gapFailure() error {
	if c.missed == 0 {
		return nil
	}
	return &failure{exitNotFound, fmt.Errorf("group %q has missed up to %s, deleted by retention or a trim", c.group, countRecords(c.missed)),
		"the group continues after the gap, so the next run needs no change"}
}

func (c *consumeRun) pastEndFailure(at topicPartition, offset int64) error {
	return &failure{exitNotFound, fmt.Errorf("group %q is at offset %d of topic %q, partition %d, past the end of the log", c.group, offset, at.topic, at.partition),
		"the log was truncated or restored, and new records would be skipped; choose a position: ringlog group reset --help"}
}

// resumeAt moves the spans to the group's offsets, which other members advance too. A missing offset is negative. listEnds
// returns the high watermarks of a topic.
func (c *consumeRun) resumeAt(commitOf func(topicPartition) int64, listEnds func(topic string) map[int32]int64) error {
	defer c.dropFinished()
	ends := map[string]map[int32]int64{}
	for at, span := range c.spans {
		commit := commitOf(at)
		if commit < 0 {
			continue
		}
		span.next = commit
		if commit <= span.logEnd || commit < span.end {
			continue
		}
		if _, listed := ends[at.topic]; !listed { // the log may have grown
			ends[at.topic] = listEnds(at.topic)
		}
		if end, known := ends[at.topic][at.partition]; known && commit > end {
			return c.pastEndFailure(at, commit)
		}
	}
	return nil
}
