package drill

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/drill/history"
	"ringlog/internal/base/pacing"
)

// probeEnds checks that latest offsets cover all earlier acknowledgements.
func (r *Run) probeEnds() {
	floors := make([]int64, r.options.Partitions)
	for pacing.Sleep(r.load, 2*retryInterval) == nil {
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
	commits := history.NewCommits()
	for next := int64(0); r.load.Err() == nil; next++ {
		client, err := r.newClient(r.ctx, kgo.RequestRetries(0)) // each offset is sent at most once
		if err != nil {
			r.abort(err)
			return
		}
		next = r.commitUntilSilence(kadm.NewClient(client), group, next, commits)
		commits.Abandon(next)
		client.Close() // without retries it would never look for another coordinator
	}
}

// commitUntilSilence commits offsets from next on and returns the first that gets no response.
func (r *Run) commitUntilSilence(committer *kadm.Client, group string, next int64, commits *history.Commits) int64 {
	for ; pacing.Sleep(r.load, 2*retryInterval) == nil; next++ {
		if commits.Floor >= 0 && !r.checkCommits(group, commits) {
			continue // a new commit would hide the loss of the last one
		}
		var offsets kadm.Offsets
		offsets.AddOffset(Topic, 0, next, -1)
		if err := committer.CommitAllOffsets(r.ctx, group, offsets); err == nil {
			commits.Floor = next
			r.commits.Add(1)
		} else if _, responded := errors.AsType[*kerr.Error](err); !responded {
			break
		}
	}
	return next
}

// checkCommits reports whether the group's offset could be fetched.
func (r *Run) checkCommits(group string, commits *history.Commits) bool {
	fetched, err := r.Admin.FetchOffsets(r.ctx, group)
	if err != nil || fetched.Error() != nil {
		return false
	}
	got, ok := fetched.Lookup(Topic, 0)
	if !ok {
		got.At = -1
	}
	floor := commits.Floor
	detail := fmt.Sprintf("group %s returned offset %d after %d was committed", group, got.At, floor)
	if !commits.Observe(got.At) {
		r.history.Flag(history.LostCommit, detail)
		r.Log(detail)
	} else if got.At < floor {
		r.Log(detail + ": a request that had timed out arrived late")
	}
	return true
}
