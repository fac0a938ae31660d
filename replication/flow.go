package replication

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"ringlog/engine"
	"ringlog/meta"
)

// A disk that has hung for 5 s stops no partitions of the broker's other disks. A leader sends their batches without
// waiting for a read that includes the hung disk, and a follower frees the credit of the frames that wait for it.

// laneID names one of the independent flows of a link. Each has its own credit and its own read, so a replica that is
// catching up from disk does not delay those that producers wait for.
type laneID uint8

const (
	laneLive laneID = iota
	laneCatchUp
	laneThrottled
	laneCount
)

// laneWindows are the bytes that a follower lets be in flight on a link, at most.
var laneWindows = [laneCount]int64{8 << 20, 2 << 20, 2 << 20}

// window shrinks with the number of workers, so that the memory for frames grows more slowly than the number of links.
// The windows are 2, 1 and 1 MiB if either broker has eight workers.
func (l *Link) window(id laneID) int64 {
	return max(laneWindows[id]/int64(min(max(l.siblings/2, 1), 4)), readBytesMax)
}

type lane struct {
	// credit is what the follower has granted and the leader has not sent; on the follower, what it has not appended.
	// One oversized batch can make it negative.
	credit  int64
	window  int64   // on the leader: the highest credit so far
	ready   []*feed // have batches to send
	reading *Frame  // the read that the lane waits for, or nil
	// appending has the frames that a follower with several disks has passed to its engine, oldest first.
	appending []pendingAppend
	lanePriority
}

type pendingAppend struct {
	frame *Frame
	since time.Duration
}

// stalledAppendAge is how long a frame for a hung disk keeps its credit at least. It limits how fast such frames pile up.
const stalledAppendAge = time.Second

// releaseStalledAppends frees the credit of frames that wait for a hung disk, once they hold half of a lane's window.
// Their partitions on that disk lose their cursors, so that the leader sends no more for them.
func (l *Link) releaseStalledAppends(id laneID) {
	n, lane := l.node, &l.lanes[id]
	stalled := func(a *engine.Append) bool { return n.disks[a.Log.Disk()].Stalled }
	var stuck []*Frame
	var held int64
	for _, p := range lane.appending {
		if n.now-p.since < stalledAppendAge {
			break
		}
		for i := range p.frame.group.Appends {
			if stalled(&p.frame.group.Appends[i]) {
				stuck, held = append(stuck, p.frame), held+p.frame.payloadBytes
				break
			}
		}
	}
	if held < l.window(id)/2 {
		return
	}
	for _, frame := range stuck {
		lane.credit, frame.payloadBytes = lane.credit-frame.payloadBytes, 0
		for i := range frame.group.Appends {
			if a := &frame.group.Appends[i]; stalled(a) && l.followers[a.Cursor] != nil {
				l.followers[a.Cursor].p.retry()
			}
		}
	}
}

// grant renews the leader's credit when a quarter of it is used. The follower's throttle withholds part of the window.
func (l *Link) grant(id laneID) {
	window, lane := l.window(id), &l.lanes[id]
	usable := window
	if id == laneThrottled {
		if usable = l.node.received.allowance(window); l.withheld != window-usable {
			l.withheld = window - usable
			l.pending()
		}
	}
	if used := window - lane.credit; used > usable/4 {
		l.pending().grants[id] = used
		lane.credit = window
	}
}

// throttledReplicas is a topic's leader.replication.throttled.replicas and follower.replication.throttled.replicas.
type throttledReplicas struct{ leaders, followers replicaList }

func throttledReplicasOf(topic *meta.Topic) throttledReplicas {
	return throttledReplicas{
		leaders:   parseReplicaList(topic.Configs["leader.replication.throttled.replicas"]),
		followers: parseReplicaList(topic.Configs["follower.replication.throttled.replicas"]),
	}
}

type replicaList struct {
	all     bool
	brokers map[int32][]int32 // by partition
}

// parseReplicaList reads "*" or a list of partition:broker. Package meta has validated the text.
func parseReplicaList(text string) replicaList {
	list := replicaList{all: strings.TrimSpace(text) == "*", brokers: make(map[int32][]int32)}
	for _, item := range meta.ParseConfigList(text) {
		left, right, _ := strings.Cut(item, ":")
		partition, partitionErr := strconv.ParseInt(left, 10, 32)
		broker, brokerErr := strconv.ParseInt(right, 10, 32)
		if partitionErr == nil && brokerErr == nil {
			list.brokers[int32(partition)] = append(list.brokers[int32(partition)], int32(broker))
		}
	}
	return list
}

func (r replicaList) has(partition, broker int32) bool {
	return r.all || slices.Contains(r.brokers[partition], broker)
}
