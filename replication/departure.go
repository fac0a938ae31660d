package replication

import (
	"slices"
	"time"

	"ringlog/meta"
)

// A replica that cannot store asks to be replaced, with meta.ReportLogs or meta.ReportOfflineLogs. The other brokers act
// on that at once, but this one learns the outcome only after its own disk has stored the metadata. Its lease does not
// cover that time, so a departing leader acknowledges only committed records:
//
//   - It yields, which covers new batches and lets the followers copy what it has acknowledged.
//   - The shard may hang, or hold batches from before the yield. So the broker also checks Service.Departing when an
//     append completes, and then uses Wait.Acknowledge.
//
// A departure ends when the image shows the outcome of every request. These commands name no partition epoch, so one
// that has timed out may still be committed. A later report settles it, even an empty one, because the quorum applies
// the commands of one broker in order.

// departureWait is how long a leader delays its report for followers to copy what it has acknowledged.
const departureWait = time.Second

// departure tracks a replica's requests to be replaced. It outlasts the reopening of the log.
type departure struct {
	// due says that a report should be sent, and has been since dueSince.
	due      bool
	dueSince time.Duration
	inFlight int
	// unsettled says that the outcome of a request is unknown.
	unsettled bool
	// settledAt is the index of the first image that shows all known outcomes.
	settledAt uint64
}

func (d *departure) setDue(due bool, now time.Duration) {
	if due && !d.due {
		d.dueSince = now
	}
	d.due = due
}

// beginReport precedes a meta.ReportLogs, which settles all requests that have ended before.
func (d *departure) beginReport() {
	d.inFlight++
	d.unsettled = false
}

func (d *departure) endReport(result meta.Result, err error) {
	d.inFlight--
	applied, _ := result.(meta.Applied)
	d.settledAt = max(d.settledAt, applied.Index)
	d.unsettled = d.unsettled || err != nil
}

// departing reports whether a request of this broker may have replaced the replica, or is about to.
func (p *partition) departing() bool {
	d := p.departure
	if d.due || d.inFlight > 0 || d.unsettled || p.node.image.Index < d.settledAt {
		return true
	}
	return p.leader != nil && p.leader.succession != nil
}

// readyToDepart reports whether a report that is due may be sent.
func (p *partition) readyToDepart() bool {
	d, l := p.departure, p.leader
	switch {
	case !d.due:
		return false
	case l == nil || p.state.Err != nil || p.node.now-d.dueSince >= departureWait:
		return true
	}
	copying := func(r *remote) bool { return r.inISR && r.feed != nil && r.end < l.yield.mark }
	return l.yield.marked && !slices.ContainsFunc(l.remotes, copying)
}

// publishDeparture updates Service.Departing. It ends each step of a partition, so it precedes the Node's proposals.
func (p *partition) publishDeparture() {
	if p.departing() {
		p.later()
	}
	departing, team := p.leader != nil && p.departing(), p.node.team
	switch {
	case departing && !p.departurePublished:
		team.departing.Add(1)
	case !departing && p.departurePublished:
		team.departed.Add(1) // first, so that a reader sees at least one of the two
		team.departing.Add(-1)
	}
	p.departurePublished = departing
}

// Depart must precede a meta.ReportOfflineLogs that lists logs. Call done, which counts as a method of the Node, when
// the proposal has returned.
func (n *Node) Depart(logs map[meta.LogID]bool) (done func()) {
	var listed []*partition
	for _, p := range n.partitions {
		if logs[p.replica.ID] && p.log != nil {
			listed = append(listed, p)
			p.departure.inFlight++
			p.publishDeparture()
			p.touch()
		}
	}
	return func() {
		for _, p := range listed {
			p.departure.inFlight--
			p.departure.unsettled = true
			p.touch()
		}
	}
}

// Departing reports whether any leader on this broker is departing. It does not block.
func (s *Service) Departing() bool { return s.workers[0].node.team.departing.Load() > 0 }

// Departed returns a number that grows before Departing becomes false. It does not block.
func (s *Service) Departed() uint64 { return s.workers[0].node.team.departed.Load() }
