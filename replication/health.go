package replication

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"ringlog/engine"
	"ringlog/meta"
)

const (
	// sweepInterval is how often the disk's condition is polled.
	sweepInterval = 500 * time.Millisecond
	// fullPause is how long a replica that found no space stays out of the ISR after the disk has room again.
	fullPause = 3 * time.Second
)

// DiskHealth is the condition of a disk.
type DiskHealth struct {
	// Full: free space is below the minimum. Stalled: an operation has been pending for seconds.
	// Failed: a shard is poisoned until the next startup.
	Full, Stalled, Failed bool
}

// health is what a partition tracks in order to report its log to the controller.
type health struct {
	found     bool          // the log is older than this process
	since     time.Duration // when the log was opened
	noSpace   int64         // LogState.NoSpace, as last seen
	fullUntil time.Duration
	queued    bool // a report is queued or in flight
	retryAt   time.Duration
	logged    meta.LogState
}

var (
	errDiskFull    = errors.New("the disk is full")
	errDiskStalled = errors.New("the disk is slow or not responding")
)

// sweep steps all partitions when the disk's condition has changed.
func (n *Node) sweep() {
	n.sweepAt = n.now + sweepInterval
	var disks []DiskHealth
	if n.options.Disks != nil {
		disks = n.options.Disks()
	} else {
		disks = []DiskHealth{n.options.Disk()}
	}
	if !slices.Equal(disks, n.disks) {
		n.disks = disks
		for _, p := range n.partitions {
			p.touch()
		}
	}
}

// disk returns the condition of the log's disk, as of the last sweep.
func (p *partition) disk() DiskHealth {
	n, index, known := p.node, 0, true
	switch {
	case len(n.disks) <= 1:
	case p.log != nil:
		index = p.log.Disk()
	default:
		index, known = n.options.Engine.DiskOf(engine.LogID(p.replica.ID))
	}
	if !known || index >= len(n.disks) {
		return DiskHealth{}
	}
	return n.disks[index]
}

// diskOffline reports whether the log's disk has failed or is missing. Such a log may be intact, so it is not replaced.
func (p *partition) diskOffline() bool {
	return errors.Is(p.openErr, engine.ErrDiskOffline) || p.log != nil && p.log.DiskErr() != nil
}

func (p *partition) unwritable() bool { return p.disk().Stalled || p.node.now < p.health.fullUntil }

// checkHealth queues a report if the controller's view of the log is out of date.
func (p *partition) checkHealth() {
	n, h := p.node, &p.health
	if p.state.NoSpace != h.noSpace || n.now < h.fullUntil && p.disk().Full {
		h.noSpace, h.fullUntil = p.state.NoSpace, n.now+fullPause
	}
	state, due := meta.LogMade, false
	if p.replica.Made && p.fault() == nil {
		h.logged = meta.LogMade
	} else if state, due = p.diagnose(); due || !p.diskOffline() { // an offline disk does not change before a restart
		p.later()
	}
	p.departure.setDue(due && state != meta.LogMade, n.now)
	if (due && p.mayReport(state) || p.departure.unsettled) && !h.queued && n.now >= h.retryAt {
		h.queued, n.reports = true, append(n.reports, p)
	}
}

func (p *partition) mayReport(state meta.LogState) bool {
	return state == meta.LogMade || p.readyToDepart()
}

// fault returns what is wrong with the local log, or nil.
func (p *partition) fault() error {
	switch err := cmp.Or(p.openErr, p.state.Err, p.state.Damage, p.outdated); {
	case err != nil:
		return err
	case p.disk().Stalled:
		return errDiskStalled
	case p.unwritable():
		return errDiskFull
	}
	return nil
}

// diagnose returns the state to report, if a report is due.
func (p *partition) diagnose() (state meta.LogState, due bool) {
	n, m, fault := p.node, p.meta, p.fault()
	isOther := func(broker int32) bool { return broker != n.options.NodeID }
	inISR, backed := slices.Contains(m.ISR, n.options.NodeID), slices.ContainsFunc(m.ISR, isOther)
	usable := p.log != nil && p.state.Err == nil
	incomplete := errors.Is(fault, engine.ErrCorrupt) || errors.Is(fault, engine.ErrUnknownLog)
	settled := n.now-p.health.since >= faultRetry
	unopenable := p.log == nil && p.replica.Made && settled && !errors.Is(fault, engine.ErrNewerFormat)
	broken := incomplete || errors.Is(fault, errMissedTombstones) || errors.Is(fault, engine.ErrUnreadable) || p.disk() == DiskHealth{} && (unopenable || errors.Is(fault, engine.ErrPoisoned))
	// A replacement that fails too points to a bad disk, so it is not replaced again at once, except once per startup.
	mayReplace := p.replica.Previous == (meta.LogID{}) || settled || p.health.found && incomplete && !usable
	if incomplete && usable && n.options.Repairable != nil {
		mayReplace = mayReplace && n.options.Repairable(p.log)
	}
	switch {
	case p.removed || errors.Is(fault, engine.ErrClosed):
		return 0, false
	case usable && !p.replica.Made:
		return meta.LogMade, true
	case broken && mayReplace && !p.diskOffline() && (backed || incomplete && !usable && slices.ContainsFunc(m.ELR, isOther)):
		return meta.LogLost, true
	case !usable:
		return meta.LogUnwritable, inISR && backed
	}
	return meta.LogUnwritable, inISR && p.unwritable() && len(m.ISR) > int(m.MinISR)
}

// reportLogs sends the queued reports in one command.
func (n *Node) reportLogs() {
	if len(n.reports) == 0 || n.reporting {
		return
	}
	n.sweep() // a poisoned shard must not be mistaken for many broken logs
	count := min(len(n.reports), commandItemsMax)
	batch := n.reports[:count]
	n.reports, n.reporting = n.reports[count:], true
	command := meta.ReportLogs{Broker: n.options.NodeID, BrokerEpoch: n.options.BrokerEpoch}
	var departures []*departure
	for _, p := range batch {
		state, due := p.diagnose()
		due = due && p.mayReport(state)
		if due && state != meta.LogMade || p.departure.unsettled {
			p.departure.beginReport()
			departures = append(departures, p.departure)
		}
		if due {
			command.Logs = append(command.Logs, meta.LogReport{Topic: p.key.topic, Partition: p.key.id, LogID: p.replica.ID, State: state})
			p.logReport(state)
		}
	}
	n.options.Propose(command, func(result meta.Result, err error) { // the image shows the outcome
		n.post(eventFunc(func() {
			n.reporting = false
			for _, d := range departures {
				d.endReport(result, err)
			}
			for _, p := range batch {
				p.health.queued, p.health.retryAt = false, n.now+proposalRetry
			}
		}))
	})
}

func (p *partition) logReport(state meta.LogState) {
	switch logger := p.node.options.Logger; state {
	case p.health.logged:
	case meta.LogLost:
		p.node.metrics.Repairs++
		logger.Warn("replacing a failed replica with a copy from another broker", "topic", p.topic, "partition", p.key.id, "id", p.replica.ID, "error", p.fault())
	case meta.LogUnwritable:
		logger.Warn("leaving the ISR because the log cannot be written", "topic", p.topic, "partition", p.key.id, "error", p.fault())
	}
	p.health.logged = state
}
