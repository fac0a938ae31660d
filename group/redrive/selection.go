package redrive

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"ringlog/group/share"
)

// Selection names the source records to re-drive.
type Selection []share.Source

// ParseSelection reads entries of the form topic:partition:offset, which may end in :topic-id.
func ParseSelection(entries []string) (selection Selection, err error) {
	if len(entries) == 0 {
		return nil, errors.New("no record is selected")
	}
	for _, entry := range entries {
		fields := append(strings.SplitN(entry, ":", 4), "", "", "")
		partition, badPartition := strconv.ParseUint(fields[1], 10, 31)
		offset, badOffset := strconv.ParseUint(fields[2], 10, 63)
		if badPartition != nil || badOffset != nil {
			return nil, fmt.Errorf("%.300q is not topic:partition:offset", entry)
		}
		selection = append(selection, share.Source{Topic: fields[0], Partition: int32(partition), Offset: int64(offset), TopicID: fields[3]})
	}
	return selection, nil
}

// Has is a Job.Selects.
func (s Selection) Has(letter share.Source) bool {
	return slices.ContainsFunc(s, func(e share.Source) bool {
		return e.Offset == letter.Offset && e.Partition == letter.Partition && e.Topic == letter.Topic && (e.TopicID == "" || e.TopicID == letter.TopicID)
	})
}

// Check returns an error unless a job has delivered the whole selection.
func (s Selection) Check(t Tally) error {
	distinct := map[share.Source]bool{}
	for _, source := range s {
		source.TopicID = ""
		distinct[source] = true
	}
	if rest := int64(len(distinct)) - t.Redriven; rest > 0 || t.Expired > 0 { // two letters may name different records at one offset
		return fmt.Errorf("%d re-driven; %d removed by retention or otherwise no longer in the log; %d already re-driven or otherwise not dead",
			t.Redriven, t.Expired, max(rest-t.Expired, 0))
	}
	return nil
}
