package drill

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"

	"ringlog/internal/devcluster"
	"ringlog/internal/history"
)

// probeEnds checks that latest offsets cover all earlier acknowledgements.
func (r *Run) probeEnds() {
	floors := make([]int64, r.options.Partitions)
	for devcluster.Sleep(r.load, 2*retryInterval) == nil {
		for partition := range floors {
			floors[partition] = r.history.End(int32(partition))
		}
		ends, _ := r.Admin.ListEndOffsets(r.ctx, Topic) // errors are expected during faults
		ends.Each(func(end kadm.ListedOffset) {
			if end.Err == nil && end.Offset < floors[end.Partition] {
				r.history.Flag(history.StaleEnd, fmt.Sprintf("partition %d ended at %d after %d records were acknowledged", end.Partition, end.Offset, floors[end.Partition]))
			}
		})
	}
}

// probeCommits commits rising offsets and checks that a fetch never returns an older one.
func (r *Run) probeCommits(group string) {
	acknowledged := int64(-1)
	for next := int64(0); devcluster.Sleep(r.load, 2*retryInterval) == nil; next++ {
		fetched, err := r.Admin.FetchOffsets(r.ctx, group)
		if err != nil || fetched.Error() != nil {
			if acknowledged >= 0 {
				continue // a new commit would hide the loss of the last one
			}
		} else if got, ok := fetched.Lookup(Topic, 0); acknowledged >= 0 && (!ok || got.At < acknowledged) {
			r.history.Flag(history.LostCommit, fmt.Sprintf("group %s returned offset %d after %d was committed", group, got.At, acknowledged))
		}
		var offsets kadm.Offsets
		offsets.AddOffset(Topic, 0, next, -1)
		if r.Admin.CommitAllOffsets(r.ctx, group, offsets) == nil {
			acknowledged = next
			r.commits.Add(1)
		}
	}
}
