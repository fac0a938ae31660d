// Package redrive makes dead jobs available to their queue again, for the command line and the console. The queue's list
// says which jobs are dead, and Job.RunKept needs nothing else.
//
// Job.Run reads dead letters. The queue checks each against its list, so a letter cannot run a job that is not dead. For
// a letter whose record is gone, and below feature level 7, two other records keep a job from running twice:
//
//   - The position, an offset of the consumer group [PositionGroup], is the first letter that is not dealt with.
//   - The marks of package share cover the letters after it: those selected out of order, and those of a run that has
//     not saved its position yet. A leader stores them in the same write as the re-drive.
//
// A request that is sent again after a lost response has the same run and step, so the queue only repeats its result.
//
// The position moves only after a re-drive is durable, so no failure skips a letter. A log that has lost its end uses
// offsets again, so a position also identifies the letter before it, and a letter has a checksum of its source.
//
// This package is implementation, and can change in any release.
package redrive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"ringlog/group/share"
)

const (
	// PageLetters is how many letters a run handles before it saves its position. The marks cover two pages.
	PageLetters = share.RecentMarksMax / 2
	// rememberedMax bounds the sources that a run remembers to recognize duplicate letters.
	rememberedMax = 1 << 18
	retryPause    = 100 * time.Millisecond
)

// Errors that stop a re-drive. Its position is saved, so it can be repeated.
var (
	ErrExpired   = errors.New("the source record is no longer in the log")
	ErrQueueFull = errors.New("the queue has too many unfinished records to take more")
	ErrPosition  = errors.New("the log has lost the letters before the saved position")
	// ErrUnconfirmed precedes the first copy that would count as Job.Unconfirmed.
	ErrUnconfirmed = errors.New("the queue no longer knows whether the job has succeeded since it died")
)

// ErrRejected marks an error of [Cluster.Revive] if the user may not re-drive, or the queue has no state for the partition.
// Neither stops a dry run or the letters whose source has expired.
var ErrRejected = errors.New("the queue rejects the request")

// Range is the offsets from From up to, but excluding, Until.
type Range struct{ From, Until int64 }

// Letter is a record of the dead-letter topic.
type Letter struct {
	Offset, Millis int64
	// Source is zero for a record that is no dead letter.
	Source share.Source
	// Death is needed only by Adopt.
	Death share.Letter
	// Copy is what a Republisher needs to produce the letter's copy of an expired source. It may be nil.
	Copy any
}

// Republisher is implemented by a Cluster whose letters have a Copy.
type Republisher interface {
	// Republish produces the copies of the first letters, and returns how many. That is at least one unless it fails.
	Republish(context.Context, []Letter) (int, error)
}

// Cluster gives a Job access to its queue and dead-letter topic. Each call has its own timeout.
type Cluster interface {
	// Logs returns the offsets that the dead-letter topic holds, by partition.
	Logs(context.Context) (map[int32]Range, error)
	// Read returns the records of one fetch, and the offset after them.
	Read(ctx context.Context, partition int32, from int64) (letters []Letter, next int64, err error)
	Positions(context.Context) (map[int32]Position, error)
	SavePosition(ctx context.Context, partition int32, position Position) error
	// Source returns the id of a topic and the log start of a partition. The id is "" if either is gone.
	Source(ctx context.Context, topic string, partition int32) (id string, start int64, err error)
	// Revive sends a request to the queue. After an error, retry says that it may succeed later.
	Revive(ctx context.Context, topic string, partition int32, request share.Redrive) (result share.Redriven, retry bool, err error)
}

// Job is one re-drive.
type Job struct {
	Group           string `json:"group"`
	DeadLetterTopic string `json:"dead_letter_topic"`
	// Execute is false for a dry run.
	Execute bool `json:"executed"`
	// Ranges, unless nil, limit the letters that are read.
	Ranges map[int32]Range `json:"-"`
	// Selects, unless nil, picks letters. The others, and those that have expired, are left for a later run.
	Selects func(share.Source) bool `json:"-"`
	// EarlierTopic says that DeadLetterTopic is not the one that the queue writes to.
	EarlierTopic bool `json:"-"`
	// Again ignores the position and the marks.
	Again bool `json:"-"`
	// KeepPosition makes a selection leave only marks.
	KeepPosition bool `json:"-"`
	// SkipExpired passes over the letters whose source has expired and that are not republished.
	SkipExpired bool `json:"-"`
	// Republishes says that each letter with a copy has Letter.Copy.
	Republishes bool `json:"-"`
	// AllowUnconfirmed lets Run republish the copies that count as Unconfirmed, which Again does too.
	AllowUnconfirmed bool `json:"-"`
	// HoldExpired makes Run go on after an expired letter, leave the position before it, and return ErrExpired at the end.
	// The next run reads the later letters again, so the queue must list all dead jobs, and none may be republished.
	HoldExpired bool `json:"-"`
	// Patience is how long Run waits without progress.
	Patience time.Duration `json:"-"`
	// Progress, unless nil, is told how many letters of a partition have been handled, and how many there are.
	Progress func(partition int32, done, total int64) `json:"-"`
	Tally
	// Unconfirmed counts the republished copies about which the queue could not be asked, as after the deletion of
	// their topic. Their jobs may have succeeded since they died.
	Unconfirmed int64 `json:"unconfirmed,omitempty"`
	// DeadJobs are those that a dry run has found in the queue itself.
	DeadJobs []DeadJobs `json:"dead_jobs,omitempty"`
	// Unverified counts the letters that were matched to their source, or to the position, by offset alone: they have
	// neither a checksum nor a copy, or the broker that would check them runs release 6d14751.
	Unverified int64 `json:"unverified,omitempty"`

	progress
	adoption *adoption
	// expiredErr is for the first letter that fails a run because its source has expired.
	expiredErr error
	// expiredCopy says that such a letter has a copy.
	expiredCopy bool
}

// DryRun returns a dry run with the settings of j.
func (j *Job) DryRun() *Job {
	dry := *j
	dry.Execute, dry.Progress = false, nil
	dry.Tally, dry.Unconfirmed, dry.progress = Tally{}, 0, progress{}
	return &dry
}

// ExpiredError returns the ErrExpired with which a dry run would have ended if it had been executed, or nil.
func (j *Job) ExpiredError() error { return j.expiredErr }

// CopiesMayRemain reports, after an ErrExpired, whether a run that republishes could save more jobs than this one.
func (j *Job) CopiesMayRemain() bool {
	stopped := j.Execute && !j.HoldExpired // later letters were not read
	return !j.Republishes && (j.expiredCopy || stopped)
}

// Tally counts what happened, or would happen, to dead jobs and the records of a dead-letter topic.
type Tally struct {
	Redriven    int64 `json:"redriven"`
	Republished int64 `json:"republished"`
	// Expired have neither a source nor a republished copy.
	Expired int64 `json:"expired"`
	// Duplicates stand for a record that is in the queue, or was re-driven before.
	Duplicates int64 `json:"duplicates"`
	// Foreign are not dead letters of this queue.
	Foreign int64 `json:"foreign"`
}

// run is a Job in one partition of the dead-letter topic.
type run struct {
	*Job
	cluster   Cluster
	seen      map[share.Source]bool
	partition int32
	log       Range
	// previous is the position that the next read must continue.
	previous Position
	// position follows the letters until one is left for a later run, which sets held.
	position Position
	held     bool
	// saved is the position when this run last saved it, and stored the latest one that was read back.
	saved, stored int64
	// id and step identify the next request to the queue.
	id, step int64
}

// Run fills in the tally. It takes the letters that exist now, so that a record that fails again does not loop.
func (j *Job) Run(ctx context.Context, cluster Cluster) (err error) {
	defer func() { j.lettersStopped = err != nil }()
	j.expiredErr = nil
	positions, err := cluster.Positions(ctx)
	if err != nil {
		return err
	}
	logs, err := cluster.Logs(ctx)
	if err != nil {
		return err
	}
	seen := map[share.Source]bool{}
	for _, partition := range slices.Sorted(maps.Keys(logs)) {
		r := run{Job: j, cluster: cluster, seen: seen, partition: partition, log: logs[partition], saved: -1, id: rand.Int64() | 1}
		wanted, err := r.start(ctx, positions[partition])
		if err != nil {
			return fmt.Errorf("partition %d of %s: %w", partition, j.DeadLetterTopic, err)
		}
		if err := r.handleRange(ctx, wanted); err != nil {
			return err
		}
	}
	if j.Execute {
		return j.expiredErr
	}
	return nil
}

// start checks the stored position and returns the letters to read.
func (r *run) start(ctx context.Context, stored Position) (wanted Range, err error) {
	found, lost, err := r.verify(ctx, stored)
	log := r.log
	first := log.From
	if !r.Again {
		if first = max(first, stored.Next); lost {
			err = ErrPosition
		}
		if err != nil {
			return wanted, err
		}
		if newest, identified := stored.newest(); !identified && newest == 0 {
			r.Unverified += max(stored.Next-log.From, 0)
		}
		r.previous = stored
	}
	if wanted = (Range{first, log.Until}); r.Ranges != nil {
		wanted = Range{max(first, r.Ranges[r.partition].From), min(log.Until, r.Ranges[r.partition].Until)}
	}
	r.position, r.held = found, r.Selects != nil && (r.Again || r.KeepPosition || wanted.From > first)
	if r.Selects != nil || wanted.From >= wanted.Until && !lost { // an empty range only repairs a position that would skip letters
		r.saved = wanted.From
	}
	if wanted.From != found.Next {
		if r.position.Next = wanted.From; r.saved < 0 {
			r.position, _ = r.positionAt(ctx, wanted.From) // --from must get past an unreadable letter
		}
	}
	return wanted, nil
}

func (r *run) handleRange(ctx context.Context, left Range) error {
	err := r.save(ctx) // before any change, in case that is not allowed
	first := left.From
	for err == nil && left.From < left.Until {
		var letters []Letter
		if letters, left.From, err = r.readVerified(ctx, left); err != nil {
			return fmt.Errorf("reading partition %d of %s: %w", r.partition, r.DeadLetterTopic, err)
		}
		for page := range slices.Chunk(letters, PageLetters) {
			err = r.handle(ctx, page)
			if err = errors.Join(err, r.save(ctx)); err != nil {
				break
			}
			if r.Progress != nil {
				r.Progress(r.partition, page[len(page)-1].Offset+1-first, left.Until-first)
			}
		}
	}
	return err
}

// readVerified checks afterwards that the letters continue those before them: the log can lose its end during a run.
func (r *run) readVerified(ctx context.Context, left Range) (letters []Letter, next int64, err error) {
	if letters, next, err = r.cluster.Read(ctx, r.partition, left.From); err != nil {
		return nil, 0, err
	}
	if r.previous.Last != "" || r.previous.CommitMillis != 0 {
		if _, lost, err := r.verify(ctx, r.previous); lost || err != nil {
			return nil, 0, cmp.Or(err, ErrPosition)
		}
	}
	if letters = slices.DeleteFunc(letters, func(l Letter) bool { return l.Offset >= left.Until }); len(letters) > 0 {
		r.previous = letters[len(letters)-1].after()
	}
	return letters, next, nil
}

// handle works strictly in the order of the letters, so that one offset records its progress.
func (r *run) handle(ctx context.Context, letters []Letter) error {
	for len(letters) > 0 {
		l, count := letters[0], 1
		switch {
		case l.Source.Group != r.Group:
			r.Foreign++
			r.pass(l)
		case r.seen[l.Source]:
			r.Duplicates++
			r.pass(l)
		case !r.wants(l):
			r.held = true
		default:
			id, start, err := r.locate(ctx, l.Source)
			if err != nil {
				return fmt.Errorf("source topic %q: %w", l.Source.Topic, err)
			}
			gone := id == "" || l.Source.TopicID != "" && l.Source.TopicID != id // a new topic has other records at those offsets
			expired := gone || l.Source.Offset < start
			for count < len(letters) && r.wants(letters[count]) && follows(letters[count].Source, letters[count-1].Source) && (!expired || gone || letters[count].Source.Offset < start) {
				count++
			}
			if err := r.revive(ctx, letters[:count], gone, expired); err != nil {
				return err
			}
		}
		letters = letters[count:]
	}
	return nil
}

func (r *run) wants(l Letter) bool {
	return !r.seen[l.Source] && (r.Selects == nil || r.Selects(l.Source))
}

func follows(s, before share.Source) bool {
	return s.Group == before.Group && s.Topic == before.Topic && s.TopicID == before.TopicID && s.Partition == before.Partition && s.Offset > before.Offset &&
		(s.Checksum == 0) == (before.Checksum == 0) // locate depends on it
}

func (r *run) pass(l Letter) {
	if !r.held {
		r.position = l.after()
	}
}

// revive re-drives ascending records of one partition. While the queue is at its lock limit, it waits for the workers.
func (r *run) revive(ctx context.Context, batch []Letter, gone, expired bool) error {
	source := batch[0].Source
	for progressed := time.Now(); ; {
		if err := cmp.Or(ctx.Err(), r.readPosition(ctx)); err != nil {
			return err
		}
		for ; len(batch) > 0 && batch[0].Offset < r.stored; batch = batch[1:] { // a concurrent run was faster
			r.Duplicates++
			r.pass(batch[0])
			r.step++
		}
		if len(batch) == 0 {
			return nil
		}
		result, retry, err := r.request(ctx, batch, gone)
		unanswered := gone || errors.Is(err, ErrRejected) || err == nil && result.Handled == 0 && !r.Execute // an older broker has no dry run
		if unanswered && (expired || !r.Execute) {
			result, err = assumedResult(batch, expired), nil
		}
		if err == nil {
			r.step++
		}
		if result.Handled == 0 {
			if err != nil && !retry || time.Since(progressed) > r.Patience {
				return fmt.Errorf("re-driving %s-%d: %w", source.Topic, source.Partition, cmp.Or(err, ErrQueueFull))
			}
			time.Sleep(retryPause)
			continue
		}
		r.Redriven += int64(result.Revived)
		r.Duplicates += int64(result.Handled - result.Revived - len(result.Expired))
		for i, l := range batch[:result.Handled] { // before any of them can stop the run
			r.noteLetter(l, result.Outcome(i, l.Source.Offset), gone)
		}
		republished := r.Republished
		err = r.settle(ctx, batch[:result.Handled], result, unanswered)
		if unanswered {
			r.Unconfirmed += r.Republished - republished
		}
		if err != nil {
			return err
		}
		if batch, progressed = batch[result.Handled:], time.Now(); len(batch) == 0 {
			return nil
		}
	}
}

// settle republishes the expired ones of the letters that the queue has handled, and moves the position over them all.
// assumed says that the result is not from the queue.
func (r *run) settle(ctx context.Context, letters []Letter, result share.Redriven, assumed bool) error {
	isExpired := func(l Letter) bool { return slices.Contains(result.Expired, l.Source.Offset) }
	var produced int // copies that are produced, and whose letters the loop has yet to reach
	var failure error
	for i, l := range letters {
		switch {
		case !isExpired(l):
			if l.Source.Checksum == 0 || !result.Checked {
				r.Unverified++
			}
		case l.Copy == nil:
			if err := r.expire(l); err != nil {
				return err
			}
		case assumed && r.Execute && !r.Again && !r.AllowUnconfirmed:
			return fmt.Errorf("dead letter %d of %s-%d: %w", l.Offset, r.DeadLetterTopic, r.partition, ErrUnconfirmed)
		default:
			if produced == 0 && failure == nil {
				produced, failure = r.republish(ctx, letters[i:], isExpired)
			}
			if produced == 0 {
				return failure
			}
			produced--
			r.Republished++
		}
		if len(r.seen) == rememberedMax {
			clear(r.seen)
		}
		r.seen[l.Source] = true
		r.pass(l)
	}
	return failure
}

// republish is Republisher.Republish for the expired letters up to the first without a copy, which may stop the run.
func (r *run) republish(ctx context.Context, letters []Letter, isExpired func(Letter) bool) (int, error) {
	var copies []Letter
	for _, l := range letters {
		if !isExpired(l) {
			continue
		}
		if l.Copy == nil {
			break
		}
		copies = append(copies, l)
	}
	if !r.Execute {
		return len(copies), nil
	}
	return r.cluster.(Republisher).Republish(ctx, copies)
}

// noteLetter records an outcome. gone says that the letter's topic was deleted.
func (r *run) noteLetter(l Letter, outcome share.Outcome, gone bool) {
	switch {
	case r.adoption == nil:
		r.note(idOf(l.Source), outcome, r.Selects != nil)
	case outcome == share.OutcomeRemoved && !gone:
		r.adoption.expired[partitionOf(l.Source)]++
	}
}

// request also sends expired records, because the queue knows which of them were re-driven in time.
func (r *run) request(ctx context.Context, batch []Letter, gone bool) (result share.Redriven, retry bool, err error) {
	var offsets []int64
	checksums := map[int64]uint32{}
	for _, l := range batch {
		offsets, checksums[l.Source.Offset] = append(offsets, l.Source.Offset), l.Source.Checksum
	}
	request := share.Redrive{Offsets: offsets, Once: !r.Again, EarlierTopic: r.EarlierTopic, Pin: r.held, Checksums: checksums, Run: r.id, Step: r.step}
	if !r.Execute {
		request.Offsets, request.Check = nil, offsets
	}
	if r.adoption != nil {
		request.Adopt = new(share.Adoption)
		for _, l := range batch {
			request.Adopt.Letters = append(request.Adopt.Letters, l.Death)
		}
	}
	if !gone { // an interrupt must not hide what was re-driven
		result, retry, err = r.cluster.Revive(context.WithoutCancel(ctx), batch[0].Source.Topic, batch[0].Source.Partition, request)
	}
	return result, retry, err
}

// assumedResult stands in for a response of the queue, and takes every job to be dead.
func assumedResult(batch []Letter, expired bool) share.Redriven {
	result := share.Redriven{Handled: len(batch)}
	for _, l := range batch {
		if expired {
			result.Expired = append(result.Expired, l.Source.Offset)
		} else {
			result.Revived++
		}
	}
	return result
}

// expire deals with a letter whose source has expired, and that is not republished.
func (r *run) expire(l Letter) error {
	if !r.SkipExpired && r.Selects == nil {
		if r.expiredErr == nil {
			r.expiredErr = fmt.Errorf("dead letter %d of %s-%d: %w", l.Offset, r.DeadLetterTopic, r.partition, ErrExpired)
			if !l.Source.Copied {
				r.expiredErr = fmt.Errorf("%w, and the letter has no copy of it", r.expiredErr)
			}
		}
		r.expiredCopy = r.expiredCopy || l.Source.Copied
		if r.Execute && !r.HoldExpired {
			return r.expiredErr
		}
		r.Expired++
		r.held = true
		return nil
	}
	r.Expired++
	r.held = r.Selects != nil
	return nil
}

func (r *run) readPosition(ctx context.Context) error {
	if r.Again || !r.Execute {
		return nil
	}
	positions, err := r.cluster.Positions(ctx)
	r.stored = positions[r.partition].Next
	return err
}

// save also runs after an interrupt. It does not take back the progress of a concurrent run.
func (r *run) save(ctx context.Context) error {
	if !r.Execute || r.position.Next == r.saved {
		return nil
	}
	ctx = context.WithoutCancel(ctx)
	err := r.readPosition(ctx)
	if r.saved = r.position.Next; err == nil && r.saved >= r.stored {
		err = r.cluster.SavePosition(ctx, r.partition, r.position)
	}
	if err != nil {
		return fmt.Errorf("saving the position in group %q: %w", PositionGroup(r.Group), err)
	}
	return nil
}
