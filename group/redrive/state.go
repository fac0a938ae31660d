package redrive

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"ringlog/group/share"
)

// State is what has become of a dead letter.
type State string

const (
	// Unknown is the state of a letter that could not be checked.
	Unknown State = ""
	// Dead letters are taken by the next re-drive.
	Dead State = "dead"
	// Redriven letters have a source that was re-driven and has not died since.
	Redriven State = "redriven"
	// Passed letters precede the position and have no mark: an earlier run has re-driven or skipped them.
	Passed State = "passed"
	// Expired letters have lost their source.
	Expired State = "expired"
)

var errNoDryRun = errors.New("the leader of a source partition is too slow or may run an older release")

// Listed is a letter with its place in the dead-letter topic.
type Listed struct {
	Partition int32
	Offset    int64
	Source    share.Source
	State     State
}

// FillStates sets the states of letters without changing the queue. After an error, some stay Unknown.
func FillStates(ctx context.Context, cluster Cluster, letters []*Listed) error {
	r := run{cluster: cluster}
	passed, err := r.verifiedPositions(ctx)
	if err != nil {
		return err
	}
	rest := slices.SortedFunc(slices.Values(letters), func(a, b *Listed) int {
		s, t := a.Source, b.Source
		return cmp.Or(cmp.Compare(s.Topic, t.Topic), cmp.Compare(s.TopicID, t.TopicID), cmp.Compare(s.Partition, t.Partition), cmp.Compare(s.Offset, t.Offset))
	})
	for len(rest) > 0 {
		count := 1
		for count < len(rest) && (rest[count].Source == rest[count-1].Source || follows(rest[count].Source, rest[count-1].Source)) {
			count++
		}
		err, rest = cmp.Or(err, r.readMarks(ctx, rest[:count])), rest[count:]
	}
	for _, l := range letters {
		if l.Offset < passed[l.Partition] && l.State != Redriven {
			l.State = Passed
		}
	}
	return err
}

// verifiedPositions leaves out a position whose letters the log has lost.
func (r *run) verifiedPositions(ctx context.Context) (map[int32]int64, error) {
	positions, err := r.cluster.Positions(ctx)
	if err != nil || len(positions) == 0 {
		return nil, err
	}
	logs, err := r.cluster.Logs(ctx)
	verified := map[int32]int64{}
	for r.partition, r.log = range logs {
		if _, lost, err := r.verify(ctx, positions[r.partition]); err != nil {
			return nil, err
		} else if !lost {
			verified[r.partition] = positions[r.partition].Next
		}
	}
	return verified, err
}

// readMarks makes a dry run for ascending records of one partition.
func (r *run) readMarks(ctx context.Context, batch []*Listed) error {
	source := batch[0].Source
	id, _, err := r.locate(ctx, source)
	if err != nil {
		return err
	}
	request := share.Redrive{Once: true, List: true, Checksums: map[int64]uint32{}}
	for _, l := range batch {
		request.Check, request.Checksums[l.Source.Offset] = append(request.Check, l.Source.Offset), l.Source.Checksum
	}
	request.Check = slices.Compact(request.Check)
	result := share.Redriven{Handled: len(request.Check), Expired: request.Check}
	if id != "" && (source.TopicID == "" || source.TopicID == id) {
		if result, _, err = r.cluster.Revive(ctx, source.Topic, source.Partition, request); err != nil {
			return err
		}
	}
	for _, l := range batch {
		switch offset := l.Source.Offset; {
		case slices.Index(request.Check, offset) >= result.Handled:
			return errNoDryRun
		case slices.Contains(result.Repeated, offset):
			l.State = Redriven
		case slices.Contains(result.Expired, offset):
			l.State = Expired
		default:
			l.State = Dead
		}
	}
	return nil
}
