package meta

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
)

const kindChangeRemoteLog commandKind = 25

// ErrStaleRemoteLog rejects a ChangeRemoteLog that is based on an old leader epoch or version.
var ErrStaleRemoteLog = errors.New("meta: stale change of a remote log")

// RemoteLog is the committed state of a partition in tiered storage. The list of its segments is an object that
// Version and Nonce name. A RemoteLog outlives its topic until the objects are deleted.
type RemoteLog struct {
	Topic     TopicID
	Partition int32
	// Version counts commits. Nonce distinguishes attempts to commit the same version.
	Version, Nonce uint64
	// Start and End bound the readable offsets. Start may lie above End.
	Start, End int64
	// StartEpoch is the leader epoch under which Start was set; EndEpoch is that of the batch before End.
	StartEpoch, EndEpoch int32
	Segments, Bytes      int64
}

// Empty reports whether no record is readable from tiered storage.
func (r RemoteLog) Empty() bool { return r.Start >= r.End }

// RemoteLogOp is the operation of a ChangeRemoteLog.
type RemoteLogOp uint8

const (
	// RemoteCommit installs the next version. It never lowers Start.
	RemoteCommit RemoteLogOp = iota
	// RemoteRewind is a RemoteCommit that may lower Start, after the partition has lost records.
	RemoteRewind
	// RemoteTrim raises Start and leaves the rest as it is.
	RemoteTrim
	// RemoteForget removes the remote logs of a deleted topic.
	RemoteForget
)

// ChangeRemoteLog changes a RemoteLog on behalf of the partition's leader.
type ChangeRemoteLog struct {
	Op          RemoteLogOp
	LeaderEpoch int32
	Log         RemoteLog
}

// ChangeRemoteLogResult is the result of ChangeRemoteLog.
type ChangeRemoteLogResult struct{ Index uint64 }

func (ChangeRemoteLogResult) result() {}

// RemoteLogs returns all remote logs by topic id and partition. They must not be modified.
func (i *Image) RemoteLogs() []*RemoteLog { return i.remoteLogs }

// RemoteLog returns the remote log of a partition; without one it is empty and has version 0.
func (i *Image) RemoteLog(topic TopicID, partition int32) RemoteLog {
	log := RemoteLog{Topic: topic, Partition: partition}
	if at, found := slices.BinarySearchFunc(i.remoteLogs, log, compareRemoteLog); found {
		return *i.remoteLogs[at]
	}
	return log
}

// RemoteEnd returns the end of a partition's readable records in tiered storage, or 0 if it has none.
func (i *Image) RemoteEnd(topic *Topic, partition int32) int64 {
	if log := i.RemoteLog(topic.ID, partition); !log.Empty() && topic.Tiered() {
		return log.End
	}
	return 0
}

// RequiredStart returns the offset below which an in-sync replica must have deleted its records, given the leader's
// local start. A replica may keep records that the leader has only moved to tiered storage.
func (i *Image) RequiredStart(id TopicID, partition int32, localStart int64) int64 {
	if log := i.RemoteLog(id, partition); log.Version > 0 {
		if topic, exists := i.TopicByID(id); exists && topic.Tiered() {
			return min(log.Start, localStart)
		}
	}
	return localStart
}

func compareRemoteLog(a *RemoteLog, b RemoteLog) int {
	return cmp.Or(bytes.Compare(a.Topic[:], b.Topic[:]), cmp.Compare(a.Partition, b.Partition))
}

func (command ChangeRemoteLog) apply(c *change) (Result, error) {
	next, result := command.Log, ChangeRemoteLogResult{c.next.Index}
	topic, exists := c.next.TopicByID(next.Topic)
	if exists == (command.Op == RemoteForget) {
		return nil, fmt.Errorf("%w: topic %s", ErrStaleRemoteLog, next.Topic)
	}
	logs := slices.Clone(c.next.remoteLogs)
	if !exists {
		c.next.remoteLogs = append([]*RemoteLog(nil), slices.DeleteFunc(logs, func(r *RemoteLog) bool { return r.Topic == next.Topic })...)
		return result, nil
	}
	if p, ok := topic.Partition(next.Partition); !ok || p.LeaderEpoch != command.LeaderEpoch {
		return nil, fmt.Errorf("%w: leader epoch %d", ErrStaleRemoteLog, command.LeaderEpoch)
	}
	old := c.next.RemoteLog(next.Topic, next.Partition)
	if command.Op == RemoteTrim {
		next = old
	} else if next.Version != old.Version+1 {
		return nil, fmt.Errorf("%w: version %d does not follow %d", ErrStaleRemoteLog, next.Version, old.Version)
	}
	next.Start, next.StartEpoch = old.Start, old.StartEpoch
	if command.Log.Start > old.Start || command.Op == RemoteRewind {
		next.Start, next.StartEpoch = command.Log.Start, command.LeaderEpoch
	}
	at, found := slices.BinarySearchFunc(logs, next, compareRemoteLog)
	if !found {
		logs = slices.Insert(logs, at, nil)
	}
	logs[at], c.next.remoteLogs = &next, logs
	return result, nil
}

func (ChangeRemoteLog) kind() commandKind { return kindChangeRemoteLog }

func (command ChangeRemoteLog) encode(e *encoder) {
	e.unsigned(uint64(command.Op))
	e.signed(int64(command.LeaderEpoch))
	e.remoteLog(&command.Log)
}

func decodeChangeRemoteLog(d *decoder) Command {
	return ChangeRemoteLog{RemoteLogOp(d.enum("remote log operation", uint64(RemoteForget))), d.int32(), *d.remoteLog()}
}

func (e *encoder) remoteLog(r *RemoteLog) {
	e.id(r.Topic)
	e.signed(int64(r.Partition))
	e.unsigned(r.Version)
	e.unsigned(r.Nonce)
	for _, v := range []int64{r.Start, r.End, int64(r.StartEpoch), int64(r.EndEpoch), r.Segments, r.Bytes} {
		e.signed(v)
	}
}

func (d *decoder) remoteLog() *RemoteLog {
	return &RemoteLog{d.id(), d.int32(), d.unsigned(), d.unsigned(), d.signed(), d.signed(), d.int32(), d.int32(), d.signed(), d.signed()}
}

func hasRemoteLogs(image *Image) bool           { return len(image.remoteLogs) > 0 }
func encodeRemoteLogs(e *encoder, image *Image) { encodeList(e, image.remoteLogs, e.remoteLog) }
func decodeRemoteLogs(d *decoder, image *Image) { image.remoteLogs = decodeList(d, d.remoteLog) }
