package redrive

import (
	"cmp"
	"fmt"
	"maps"
	"math/bits"
	"slices"

	"ringlog/group/share"
)

// Result is what a Job has done with one selected record.
type Result struct {
	Topic     string        `json:"topic"`
	Partition int32         `json:"partition"`
	Offset    int64         `json:"offset"`
	Outcome   share.Outcome `json:"outcome"`
}

// JobRange is consecutive jobs of one partition.
type JobRange struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	First     int64  `json:"first"`
	Last      int64  `json:"last"`
}

type jobID struct {
	topic     string
	partition int32
	offset    int64
}

func idOf(s share.Source) jobID { return jobID{s.Topic, s.Partition, s.Offset} }

// jobSet is a bitmap. Each key has the first of 64 offsets.
type jobSet map[jobID]uint64

func (id jobID) word() (key jobID, bit uint64) {
	return jobID{id.topic, id.partition, id.offset &^ 63}, 1 << (id.offset & 63)
}

func (s jobSet) has(id jobID) bool {
	key, bit := id.word()
	return s[key]&bit != 0
}

// unlisted is the outcome of a selected job that is not in its queue's list, but may have a valid dead letter.
const unlisted share.Outcome = ""

// progress is what a Job remembers of single records.
type progress struct {
	// ran has the jobs that were re-driven, or would be. A job that dies again is left for the next Job.
	ran jobSet
	// outcomes has those of a selection.
	outcomes map[jobID]share.Outcome
	// lettersStopped says that Run has failed.
	lettersStopped bool
}

// note records an outcome. If two letters name one offset, a re-drive counts for both.
func (p *progress) note(id jobID, outcome share.Outcome, selected bool) {
	if p.ran == nil {
		p.ran, p.outcomes = jobSet{}, map[jobID]share.Outcome{}
	}
	if outcome == share.OutcomeRedriven || outcome == share.OutcomeUnknown {
		key, bit := id.word()
		p.ran[key] |= bit
	}
	if selected && p.outcomes[id] != share.OutcomeRedriven {
		p.outcomes[id] = outcome
	}
}

// Results says what has happened to each record of the Job's selection. It is valid after an error too.
func (j *Job) Results(selection Selection) []Result {
	results := make([]Result, len(selection))
	for i, s := range selection {
		outcome, reached := j.outcomes[idOf(s)]
		if !reached || outcome == unlisted && j.lettersStopped {
			outcome = share.OutcomeNotReached
		}
		results[i] = Result{s.Topic, s.Partition, s.Offset, cmp.Or(outcome, share.OutcomeNotDead)}
	}
	return results
}

// CheckTopics finds the selected jobs that are not dead because the queue does not read their topic. See checkSources.
func (j *Job) CheckTopics(selection Selection, reads func(topic string) bool) error {
	return j.checkSources(selection, func(s share.Source) error {
		if reads(s.Topic) {
			return nil
		}
		return fmt.Errorf("queue %q does not read topic %q", j.Group, s.Topic)
	})
}

// CheckPartitions finds the selected jobs that are not dead because their partition does not exist. See checkSources.
func (j *Job) CheckPartitions(selection Selection, partitions func(topic string) (count int, known bool)) error {
	return j.checkSources(selection, func(s share.Source) error {
		switch count, known := partitions(s.Topic); {
		case !known || int(s.Partition) < count:
			return nil
		case count == 0:
			return fmt.Errorf("there is no topic %q", s.Topic)
		}
		return fmt.Errorf("topic %q has no partition %d", s.Topic, s.Partition)
	})
}

// CheckEnds finds the selected jobs that are not dead because their partition ends before them. See checkSources.
func (j *Job) CheckEnds(selection Selection, end func(share.Source) (offset int64, known bool)) error {
	return j.checkSources(selection, func(s share.Source) error {
		if offset, known := end(s); known && s.Offset >= offset {
			return fmt.Errorf("%s-%d has no offset %d: its log ends at %d", s.Topic, s.Partition, s.Offset, offset)
		}
		return nil
	})
}

// checkSources calls check for the selected jobs that are not dead. It gives those that fail share.OutcomeNoSuchJob, and
// returns the first error.
func (j *Job) checkSources(selection Selection, check func(share.Source) error) (first error) {
	for i, result := range j.Results(selection) {
		if result.Outcome != share.OutcomeNotDead {
			continue
		}
		if err := check(selection[i]); err != nil {
			j.note(idOf(selection[i]), share.OutcomeNoSuchJob, true)
			first = cmp.Or(first, err)
		}
	}
	return first
}

// Undecided returns the part of a selection that RunKept has left to the dead letters.
func (j *Job) Undecided(selection Selection) Selection {
	return slices.DeleteFunc(slices.Clone(selection), func(s share.Source) bool {
		outcome := j.outcomes[idOf(s)]
		lettersDecide := outcome == unlisted || outcome == share.OutcomeNotDead && (j.Again || j.EarlierTopic)
		return !lettersDecide
	})
}

// Ran returns the jobs that were re-driven, in order. After an error it includes those of an unconfirmed request.
func (j *Job) Ran() (ranges []JobRange) {
	keys := slices.SortedFunc(maps.Keys(j.ran), func(a, b jobID) int {
		return cmp.Or(cmp.Compare(a.topic, b.topic), cmp.Compare(a.partition, b.partition), cmp.Compare(a.offset, b.offset))
	})
	for _, key := range keys {
		for word := j.ran[key]; word != 0; word &= word - 1 {
			offset := key.offset + int64(bits.TrailingZeros64(word))
			if n := len(ranges) - 1; n >= 0 && ranges[n].Topic == key.topic && ranges[n].Partition == key.partition && ranges[n].Last+1 == offset {
				ranges[n].Last = offset
			} else {
				ranges = append(ranges, JobRange{key.topic, key.partition, offset, offset})
			}
		}
	}
	return ranges
}
