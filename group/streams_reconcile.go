package group

import (
	"cmp"
	"slices"

	"ringlog/group/streams"
)

func (g *streamsGroup) isReconciled(member *streamsMember) bool {
	return member.state == memberStable && member.epoch == g.assignmentEpoch
}

// mayOwn reports whether a member may still run a revoked task, other than as a standby that it keeps. A nil report says
// nothing. A report can have a task in its previous role.
func mayOwn(report *StreamsTasks, revoked, kept StreamsTasks) bool {
	return slices.ContainsFunc(revoked.all(), func(task streams.Task) bool {
		return report == nil || report.Active.Has(task) || report.Standby.Has(task) && !kept.Standby.Has(task)
	})
}

// retained returns the assigned tasks that are in the target in either role. Those that change roles are standbys in
// between: a client closes a task that is absent from one assignment, and would have to restore its in-memory stores.
func (s *streamsMemberState) retained() StreamsTasks {
	active := s.assigned.Active.Filter(s.target.Active.Has)
	return StreamsTasks{active, s.assigned.Active.Minus(active).Union(s.assigned.Standby).Filter(s.target.has)}
}

// reconcile moves a member towards its target. It first revokes, at its old epoch, and then gets the tasks that are free.
func (g *streamsGroup) reconcile(c call, member *streamsMember, owned *StreamsTasks) {
	if g.isReconciled(member) || mayOwn(owned, member.revoking, member.assigned) {
		return
	}
	to, kept := member.streamsMemberState, member.retained()
	if surplus := member.assigned.minus(kept); mayOwn(owned, surplus, kept) {
		to.state, to.assigned, to.revoking = memberUnrevoked, kept, surplus
		g.machine.timers.disarm(&member.revocation) // the previous revocation is complete
	} else {
		to.epoch, to.state, to.assigned, to.revoking = g.assignmentEpoch, memberStable, g.available(member), StreamsTasks{}
		to.assigned.Standby = to.assigned.Standby.Union(kept.Standby.Minus(to.assigned.Active))
		if !to.assigned.equal(to.target) {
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
		return g.copies[taskCopy{member.ProcessID, task}] == 0 || held.has(task)
	}
	return StreamsTasks{
		Active: member.target.Active.Filter(func(task streams.Task) bool {
			return freeInProcess(task) && (g.active[task] == 0 || held.Active.Has(task))
		}),
		Standby: member.target.Standby.Filter(freeInProcess),
	}
}
