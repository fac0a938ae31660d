package group

import (
	"cmp"

	"ringlog/internal/base/streams"
)

func (g *streamsGroup) isReconciled(member *streamsMember) bool {
	return member.state == memberStable && member.epoch == g.assignmentEpoch
}

// mayOwn reports whether a member may still run one of the tasks. A nil report says nothing.
func mayOwn(report *StreamsTasks, tasks StreamsTasks) bool {
	return tasks.count() > 0 && (report == nil || tasks.minus(*report).count() < tasks.count())
}

// reconcile moves a member towards its target. It first revokes, at its old epoch, and then gets the tasks that are free.
func (g *streamsGroup) reconcile(c call, member *streamsMember, owned *StreamsTasks) {
	if g.isReconciled(member) || mayOwn(owned, member.revoking) {
		return
	}
	to := member.streamsMemberState
	if surplus := member.assigned.minus(member.target); mayOwn(owned, surplus) {
		to.state, to.assigned, to.revoking = memberUnrevoked, member.assigned.minus(surplus), surplus
	} else {
		to.epoch, to.state, to.assigned, to.revoking = g.assignmentEpoch, memberStable, g.available(member), StreamsTasks{}
		if to.assigned.count() < to.target.count() {
			to.state = memberUnreleased
		}
	}
	if to.epoch == member.epoch && to.state == member.state && to.assigned.equal(member.assigned) {
		return
	}
	to.previous, to.since = member.epoch, map[streams.Task]int32{}
	for _, task := range to.held().Active {
		if member.assigned.Active.Has(task) {
			to.since[task] = member.since[task]
		}
		to.since[task] = cmp.Or(to.since[task], to.epoch)
	}
	g.update(c, member, to)
}

// available returns the part of a member's target that no other member blocks.
func (g *streamsGroup) available(member *streamsMember) StreamsTasks {
	held := member.held()
	freeInProcess := func(task streams.Task) bool {
		return g.copies[taskCopy{member.ProcessID, task}] == 0 || held.Active.Has(task) || held.Standby.Has(task)
	}
	return StreamsTasks{
		Active: member.target.Active.Filter(func(task streams.Task) bool {
			return freeInProcess(task) && (g.active[task] == 0 || held.Active.Has(task))
		}),
		Standby: member.target.Standby.Filter(freeInProcess),
	}
}
