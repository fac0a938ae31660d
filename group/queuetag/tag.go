// Package queuetag encodes the tagged fields that extend Kafka's share group APIs for `ringlog queue`. Other
// brokers and clients ignore them. Each value is a JSON object, so fields can be added.
//
//	DescribeShareGroupOffsets response   group: Queue; partition: Partition
//	AlterShareGroupOffsets               partition RedrivePartition: Redrive in the request, Redriven in the response
//	ShareAcknowledge request             Verdicts
//	ShareFetch                           Watch in the request, Watched in the response
//	OffsetFetch response, version 8+     partition of a group with PositionSuffix: Commit
//
// This package is implementation, and can change in any release.
package queuetag

import (
	"encoding/json"
	"strings"

	"ringlog/group/share"
	"ringlog/internal/base/retentiontag"
)

// tag is far above the numbers that Kafka assigns.
const tag = 0x5251

// RedrivePartition is the partition number that carries a Redrive. No topic has it, so a broker that ignores
// the tag moves no offset.
const RedrivePartition = -1

// PositionSuffix ends the name of the consumer group that holds a queue's position in its dead-letter topic.
const PositionSuffix = ".redrive"

// QueueOfPosition returns the queue whose position a consumer group has, if there is a queue with that id. That group is
// no consumer: it moves only with a re-drive, so its lag means nothing.
func QueueOfPosition(groupID string) (queue string, ok bool) {
	return strings.CutSuffix(groupID, PositionSuffix)
}

// Commit describes a committed offset.
type Commit struct {
	// Millis is the coordinator's time of the commit.
	Millis int64 `json:"ms"`
}

// Queue describes a share group.
type Queue struct {
	DeadLetterTopic string `json:"dead_letter_topic,omitempty"`
	// KeepsDeadJobs says that a job which dies without a dead-letter topic is kept for a re-drive.
	KeepsDeadJobs bool `json:"keeps_dead_jobs,omitempty"`
	// ListsAllDeadJobs says that the queue lists a dead job even if it has a dead-letter topic.
	ListsAllDeadJobs bool `json:"lists_all_dead_jobs,omitempty"`
	// Defaults is the name of a meta.QueueDefaults.
	Defaults string `json:"defaults,omitempty"`
}

// Counts are a queue's records by state.
type Counts struct {
	Waiting   int64 `json:"waiting"`
	InFlight  int64 `json:"in_flight"`
	BackedOff int64 `json:"backed_off"`
	// DeadPending are dead records whose dead letter is not committed yet.
	DeadPending int64 `json:"dead_pending"`
	// Dead can be re-driven. Lost were removed by retention while they were unfinished, since the last reset.
	Dead int64 `json:"dead"`
	Lost int64 `json:"lost"`
	// DeadRemoved were removed by retention while they were dead, since the last reset.
	DeadRemoved int64 `json:"dead_removed"`
	// DeadUnlisted is the part of Dead that only dead letters from below feature level 7 know.
	DeadUnlisted int64 `json:"dead_unlisted,omitempty"`
}

// Add adds other to c.
func (c *Counts) Add(other Counts) {
	*c = Counts{c.Waiting + other.Waiting, c.InFlight + other.InFlight, c.BackedOff + other.BackedOff, c.DeadPending + other.DeadPending, c.Dead + other.Dead, c.Lost + other.Lost,
		c.DeadRemoved + other.DeadRemoved, c.DeadUnlisted + other.DeadUnlisted}
}

// Partition describes a share group in one partition.
type Partition struct {
	Counts
	// Finished counts the finished offsets after the start offset.
	Finished int64 `json:"finished"`
	// OldestMillis is the timestamp of the oldest unfinished record, or -1.
	OldestMillis int64 `json:"oldest_ms"`
	// DeadLetterError says why dead letters cannot be written.
	DeadLetterError string `json:"dead_letter_error,omitempty"`
	// DeadLetterWarning says why dead letters of the topic get no copy.
	DeadLetterWarning string `json:"dead_letter_warning,omitempty"`
	// Error says why the leader could not be asked. Only Dead and Lost are known then.
	Error string `json:"error,omitempty"`
}

// Redrive makes finished records available again. The fields from Offsets on are those of share.Redrive.
type Redrive struct {
	Partition int32 `json:"partition"`
	// ListFrom, unless nil, changes nothing and asks for the dead jobs from that offset on.
	ListFrom *int64 `json:"list_from,omitempty"`

	Offsets   []int64          `json:"offsets"`
	Check     []int64          `json:"check,omitempty"`
	Once      bool             `json:"once,omitempty"`
	Kept      bool             `json:"kept,omitempty"`
	Pin       bool             `json:"pin,omitempty"`
	Checksums map[int64]uint32 `json:"checksums,omitempty"`
	Run       int64            `json:"run,omitempty"`
	Step      int64            `json:"step,omitempty"`

	EarlierTopic bool `json:"earlier_topic,omitempty"`
}

// Redriven is the result of a Redrive.
type Redriven struct {
	// Handled is the length of the prefix of offsets that was dealt with.
	Handled int `json:"handled"`
	Revived int `json:"revived"`
	// Expired are the handled offsets that are no longer in the log.
	Expired []int64 `json:"expired,omitempty"`
	// Checked says that the records were compared with the checksums.
	Checked bool `json:"checked,omitempty"`
	// Skipped are the handled offsets that were not dead.
	Skipped []int64 `json:"skipped,omitempty"`
	// List is the result of Redrive.ListFrom.
	List *share.DeadList `json:"list,omitempty"`
}

// Value is what a tag can hold.
type Value interface {
	Queue | Partition | Redrive | Redriven | Commit | Export | Exported | Origin | Verdicts | Watch | Watched
}

// Set writes value into tags.
func Set[T Value](tags retentiontag.Tags, value T) {
	encoded, _ := json.Marshal(value) // cannot fail for these types
	tags.Set(tag, encoded)
}

// Get reads what Set wrote. ok is false if the tag is missing or malformed.
func Get[T Value](tags retentiontag.Tags) (value T, ok bool) {
	tags.Each(func(key uint32, encoded []byte) {
		if key == tag {
			ok = json.Unmarshal(encoded, &value) == nil
		}
	})
	return value, ok
}
