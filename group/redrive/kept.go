package redrive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"ringlog/group/share"
)

// A queue forgets a dead job in the write that re-drives it. A re-drive therefore needs no position: it lists the jobs and
// sends their offsets back.

// Keeper gives a Job access to the dead jobs that its queue keeps. After an error, retry says that it may succeed later.
type Keeper interface {
	DeadJobs(ctx context.Context, topic string, partition int32, from int64) (list share.DeadList, retry bool, err error)
	Revive(ctx context.Context, topic string, partition int32, request share.Redrive) (result share.Redriven, retry bool, err error)
}

// SourcePartition is a partition that a queue reads.
type SourcePartition struct {
	Topic     string `json:"topic"`
	TopicID   string `json:"-"`
	Partition int32  `json:"partition"`
}

// DeadJobs are consecutive jobs that a queue keeps.
type DeadJobs struct {
	SourcePartition
	share.DeadRange
}

// RunKept re-drives the dead jobs that the queue keeps, or those in a selection that is not nil, and adds them to the
// tally. It leaves out those that Run has re-driven. A dry run lists them all in DeadJobs. An ErrRejected for one partition
// does not stop the others.
func (j *Job) RunKept(ctx context.Context, keeper Keeper, partitions []SourcePartition, selection Selection) (rejected error) {
	for _, p := range partitions {
		r := keptRun{Job: j, SourcePartition: p, keeper: keeper, id: rand.Int64() | 1}
		if selection != nil {
			r.selected = selection.offsetsIn(p)
			if len(r.selected) == 0 {
				continue
			}
		}
		err := r.run(ctx)
		if err == nil {
			continue
		}
		err = fmt.Errorf("dead jobs of %s-%d: %w", p.Topic, p.Partition, err)
		if !errors.Is(err, ErrRejected) {
			return err
		}
		rejected = cmp.Or(rejected, err)
	}
	for _, s := range selection {
		if _, reached := j.outcomes[idOf(s)]; !reached && rejected == nil {
			j.note(idOf(s), unlisted, true)
		}
	}
	return rejected
}

// offsetsIn returns the selected offsets of a partition in ascending order.
func (s Selection) offsetsIn(p SourcePartition) (offsets []int64) {
	for _, e := range s {
		if e.Topic == p.Topic && e.Partition == p.Partition && (e.TopicID == "" || e.TopicID == p.TopicID) {
			offsets = append(offsets, e.Offset)
		}
	}
	slices.Sort(offsets)
	return slices.Compact(offsets)
}

// keptRun is a Job in one source partition.
type keptRun struct {
	*Job
	SourcePartition
	keeper Keeper
	// selected is nil for all jobs.
	selected []int64
	// id and step identify the next request to the queue.
	id, step int64
}

// run goes up the offsets once, and only as far as the queue had come when it began. Jobs that die meanwhile thus
// cannot keep it going.
func (r *keptRun) run(ctx context.Context) error {
	from, until := int64(0), int64(math.MaxInt64)
	if r.selected != nil {
		from, until = r.selected[0], min(r.selected[len(r.selected)-1], math.MaxInt64-1)+1
	}
	for from < until {
		list, err := r.list(ctx, from)
		if err != nil {
			return err
		}
		until = min(until, list.Next)
		r.noteUnlisted(list, from)
		if err := r.handle(ctx, r.wanted(list.Ranges, until)); err != nil || !list.More || len(list.Ranges) == 0 {
			return err
		}
		from = list.Ranges[len(list.Ranges)-1].Last + 1
	}
	return nil
}

func (r *keptRun) idAt(offset int64) jobID { return jobID{r.Topic, r.Partition, offset} }

// noteUnlisted records the selected offsets that a part of the list, which begins at from, shows not to be dead.
func (r *keptRun) noteUnlisted(list share.DeadList, from int64) {
	ranges := list.Ranges
	for _, offset := range r.selected {
		for len(ranges) > 0 && ranges[0].Last < offset {
			ranges = ranges[1:]
		}
		switch {
		case offset < from, len(ranges) > 0 && ranges[0].First <= offset, len(ranges) == 0 && list.More:
		case offset < list.Start:
			r.Expired++
			r.note(r.idAt(offset), share.OutcomeRemoved, true)
		case list.ExactFrom != nil && offset >= *list.ExactFrom:
			r.note(r.idAt(offset), share.OutcomeNotDead, true)
		}
	}
}

func (r *keptRun) list(ctx context.Context, from int64) (share.DeadList, error) {
	for began := time.Now(); ; time.Sleep(retryPause) {
		list, retry, err := r.keeper.DeadJobs(ctx, r.Topic, r.Partition, from)
		if err == nil || !retry || ctx.Err() != nil || time.Since(began) > r.Patience {
			return list, err
		}
	}
}

// wanted returns the parts of ranges that are selected and below until.
func (r *keptRun) wanted(ranges []share.DeadRange, until int64) (parts []share.DeadRange) {
	for _, whole := range ranges {
		whole.Last = min(whole.Last, until-1)
		if r.selected == nil && whole.First <= whole.Last {
			parts = append(parts, whole)
		}
		for i, _ := slices.BinarySearch(r.selected, whole.First); i < len(r.selected) && r.selected[i] <= whole.Last; i++ {
			one := whole
			one.First, one.Last, one.Accepted = r.selected[i], r.selected[i], 0
			parts = append(parts, one)
		}
	}
	return parts
}

func (r *keptRun) handle(ctx context.Context, ranges []share.DeadRange) error {
	if !r.Execute {
		for _, dead := range ranges {
			r.Job.DeadJobs = append(r.Job.DeadJobs, DeadJobs{r.SourcePartition, dead})
			r.preview(dead)
		}
		return nil
	}
	for offsets := range r.pagesOf(ranges) {
		if err := r.revive(ctx, offsets); err != nil {
			return err
		}
	}
	return nil
}

// preview counts the offsets of a range that would be re-driven, in addition to those of the letters.
func (r *keptRun) preview(dead share.DeadRange) {
	var lettered int64
	for offset := dead.First; offset <= dead.Last && len(r.ran) > 0; offset++ {
		if r.ran.has(r.idAt(offset)) {
			lettered++
		}
	}
	if lettered < dead.Jobs() { // a mixed range ends with its last letter
		r.Redriven += dead.Last - dead.First + 1 - lettered
	}
	if r.selected != nil {
		r.note(r.idAt(dead.First), share.OutcomeRedriven, true)
	}
}

// pagesOf yields the offsets of ranges that have not run yet, up to PageLetters at a time.
func (r *keptRun) pagesOf(ranges []share.DeadRange) iter.Seq[[]int64] {
	return func(yield func([]int64) bool) {
		var page []int64
		for _, dead := range ranges {
			for offset := dead.First; offset <= dead.Last; offset++ {
				if len(page) == PageLetters {
					if !yield(page) {
						return
					}
					page = nil
				}
				if !r.ran.has(r.idAt(offset)) {
					page = append(page, offset)
				}
			}
		}
		if len(page) > 0 {
			yield(page)
		}
	}
}

// revive waits for the workers while the queue is at its lock limit.
func (r *keptRun) revive(ctx context.Context, offsets []int64) error {
	for progressed := time.Now(); len(offsets) > 0; {
		if err := ctx.Err(); err != nil {
			return err
		}
		request := share.Redrive{Offsets: offsets, Kept: true, Run: r.id, Step: r.step}
		result, retry, err := r.keeper.Revive(context.WithoutCancel(ctx), r.Topic, r.Partition, request) // an interrupt must not hide the result
		if err == nil {
			r.step++
		}
		if result.Handled == 0 {
			if err != nil && !retry || time.Since(progressed) > r.Patience {
				if err != nil && !errors.Is(err, ErrRejected) {
					for _, offset := range offsets {
						r.note(r.idAt(offset), share.OutcomeUnknown, r.selected != nil)
					}
				}
				return cmp.Or(err, ErrQueueFull)
			}
			time.Sleep(retryPause)
			continue
		}
		r.Redriven += int64(result.Revived)
		r.Expired += int64(len(result.Expired))
		r.Duplicates += int64(result.Handled - result.Revived - len(result.Expired))
		for i, offset := range offsets[:result.Handled] {
			r.note(r.idAt(offset), result.Outcome(i, offset), r.selected != nil)
		}
		offsets, progressed = offsets[result.Handled:], time.Now()
	}
	return nil
}
