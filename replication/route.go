package replication

import "cmp"

// Route names the workers at the ends of a link. The zero value is not sent: a link that begins without a route
// connects the first workers.
type Route struct{ follower, leader int }

// Route returns the route that the first frame of a follower names.
func (f *Frame) Route() Route {
	if len(f.entries) == 0 || f.entries[0].kind != kindRoute {
		return Route{}
	}
	return Route{int(f.entries[0].start), int(f.entries[0].end)}
}

// Worker returns which of the leader's workers accepts the link. The follower may have assumed that there are more.
func (r Route) Worker(workers int) int { return r.leader % workers }

// routable reports whether the worker numbers in an entry, if it has any, are in range.
func (e *entry) routable() bool {
	switch e.kind {
	case kindRoute:
		return e.start < WorkersMax && e.end < WorkersMax
	case kindMisrouted:
		return e.end > 0 && e.end <= WorkersMax
	}
	return true
}

// workersOf returns how many workers a leader has. Until it corrects that, it is assumed to have as many as this broker.
func (n *Node) workersOf(broker int32) int { return cmp.Or(n.peerWorkers[broker], n.team.size) }

func (p *partition) routeToLeader() Route {
	return Route{p.node.index, WorkerOf(p.key.topic, p.key.id, p.node.workersOf(p.meta.Leader))}
}

// reroute opens another cursor, because the leader has this many workers and another one owns the partition.
func (f *follower) reroute(workers int) {
	p := f.p
	if p.node.peerWorkers[f.link.Broker] = workers; p.routeToLeader() == f.link.route {
		p.retry()
		return
	}
	if p.stopFollowing(); len(f.link.followers) == 0 {
		f.link.Close()
	}
	p.touch()
}
