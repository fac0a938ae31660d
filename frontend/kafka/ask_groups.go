package kafka

import "ringlog/broker"

// groupsAtOnceMax bounds the groups of one request that are with their coordinators. They share fsyncs and load side by
// side, but leave the coordinators' queue to heartbeats and commits.
const groupsAtOnceMax = 1024

// askGroups calls start and then finish for 0 to count-1, each in order. start runs ahead by up to groupsAtOnceMax.
func askGroups(count int, start func(i int) broker.GroupAnswer, finish func(i int, pending broker.GroupAnswer)) {
	window := make([]broker.GroupAnswer, min(count, groupsAtOnceMax))
	for i := range window {
		window[i] = start(i)
	}
	for i := range count {
		slot := &window[i%len(window)]
		finish(i, *slot)
		if next := i + len(window); next < count {
			*slot = start(next)
		}
	}
}
