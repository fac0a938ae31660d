package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"ringlog/admin/drill/devcluster"
	"ringlog/internal/base/pacing"
	"ringlog/internal/base/wallclock"
)

const (
	sessionTimeout = 1500 * time.Millisecond
	// historyTimeout ends a history as inconclusive.
	historyTimeout = 6 * time.Minute
	// fullDisk makes a node treat its disks as full.
	fullDisk  = "ringlog.disk.free.min.bytes=1000000GiB"
	remoteDir = "remote"
	// forwardOnly, as Step.What of Upgrade, rolls no node back.
	forwardOnly = "to-current"
)

// settings shorten every interval that a history would otherwise wait for.
var settings = []string{
	fmt.Sprint("broker.session.timeout.ms=", sessionTimeout.Milliseconds()), fmt.Sprint("replica.lag.time.max.ms=", sessionTimeout.Milliseconds()),
	"shutdown-timeout=3s", "leader.imbalance.check.interval.seconds=1", "auto.create.topics.enable=false",
	"log.retention.check.interval.ms=250", "log.cleaner.backoff.ms=250", "log.segment.delete.delay.ms=100", "offsets.retention.check.interval.ms=250",
	"remote.log.manager.task.interval.ms=250", "offsets.topic.num.partitions=2", "transaction.state.log.num.partitions=1",
	"ringlog.disk.free.min.bytes=0", "ringlog.network.zero.copy=false", "log.cleaner.dedupe.buffer.size=1048576",
	"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS",
}

// Binaries are the programs under test. Previous may be empty.
type Binaries struct{ Current, Previous string }

// run executes one plan. Only its own goroutine uses it.
type run struct {
	ctx      context.Context
	plan     Plan
	binaries Binaries
	dir      string
	trace    io.Writer
	began    time.Time

	nodes    []*node
	source   source
	cuts     []step
	ledger   *ledger
	findings []finding
	// noticed is when the latest cut or clock change can have had an effect.
	noticed time.Time
	// reassigned topics have the replicas that a user chose.
	reassigned map[string]bool
	// adopted are the topics that the operator made of logs whose name was taken.
	adopted []string
	// nameless are those of them whose log named no topic.
	nameless []string
	// uploaded is what the remote store had at each snapshot.
	uploaded map[string]marks
	// unknownToStore is set once a broker has started that had not used the remote store.
	unknownToStore bool
	// commands counts the launches of the CLI.
	commands   int
	commandCPU time.Duration
	// unread is the first offset of each partition that no Read step has asked for.
	unread map[partition]int64
}

// Execute runs a plan in dir, which afterwards holds the nodes' logs and disks and the file trace.txt.
func Execute(ctx context.Context, plan Plan, binaries Binaries, dir string) []finding {
	r := &run{ctx: ctx, plan: plan, binaries: binaries, dir: dir, began: time.Now(), ledger: newLedger(), reassigned: map[string]bool{}, unread: map[partition]int64{}}
	if err := r.execute(); err != nil {
		r.findings = append(r.findings, finding{inconclusive, err.Error()})
	}
	for _, n := range r.nodes {
		if line := n.panicLine(); line != "" {
			return append(r.findings, finding{crashed, fmt.Sprintf("node %d: %s", n.ID, line)})
		}
	}
	return r.findings
}

func (r *run) execute() error {
	ctx, cancel := context.WithTimeout(r.ctx, historyTimeout)
	defer cancel()
	r.ctx = ctx
	if err := emptyDir(r.dir); err != nil {
		return err
	}
	trace, err := os.Create(filepath.Join(r.dir, "trace.txt"))
	if err != nil {
		return err
	}
	defer trace.Close()
	r.trace = trace
	defer func() { r.logf("%d commands took %.2f CPU seconds", r.commands, r.commandCPU.Seconds()) }()
	base, reservation, err := devcluster.ReservePorts()
	if err != nil {
		return err
	}
	defer reservation.Close()
	defer func() { r.halt(r.nodes, (*node).kill) }()
	if err := r.deploy(base); err != nil {
		return err
	}
	if t := r.plan.mirrored(); t.Mirrored {
		err := r.startSource(base, t)
		if r.source.Node != nil {
			defer r.source.Kill()
		}
		if err != nil {
			return err
		}
	}
	for i, s := range r.plan.Steps {
		r.logf("step %d: %v", i+1, s)
		if err := errors.Join(r.step(s), r.ctx.Err()); err != nil {
			return fmt.Errorf("step %d (%v): %w", i+1, s, err)
		}
		r.noteExits()
	}
	return r.conclude()
}

func (r *run) logf(format string, arguments ...any) {
	fmt.Fprintf(r.trace, "%s %6.2fs %s\n", time.Now().UTC().Format("15:04:05.000"), time.Since(r.began).Seconds(), fmt.Sprintf(format, arguments...))
}

func (r *run) deploy(basePort int) (err error) {
	d := r.plan.Deployment
	if len(d.Previous) > 0 && r.binaries.Previous == "" {
		return errors.New("the history needs -previous")
	}
	options := devcluster.Options{Binary: r.binaries.Current, Dir: r.dir, Nodes: d.Brokers, Controllers: d.Controllers, BasePort: basePort,
		MemoryBytes: int64(d.Brokers*max(2, d.Shards)) * devcluster.NodeMemoryMin,
		Settings: slices.Concat(settings, []string{fmt.Sprint("shards=", d.Shards), fmt.Sprint("auto.leader.rebalance.enable=", d.Rebalance),
			"ringlog.journal.bytes=" + map[bool]string{false: "1MiB", true: "0"}[d.NoJournal]})}
	if d.Shards > 1 && len(d.Previous) == 0 { // a release does not know the setting
		options.Settings = append(options.Settings, "ringlog.shard.placement=random")
	}
	if slices.ContainsFunc(r.plan.Topics, func(t Topic) bool { return t.Tiered }) {
		options.Settings = append(options.Settings, "ringlog.remote.url=file://"+filepath.Join(r.dir, remoteDir))
	}
	options.Place = func(process *devcluster.Node) {
		n := &node{Node: process, dir: process.DataDir, disks: d.disks(process.ID), previous: slices.Contains(d.Previous, process.ID), early: r.plan.fencesEarly(), spoiled: marks{}}
		r.nodes = append(r.nodes, n)
		n.Env = append(n.Env, wallclock.Variable+"="+n.clockFile())
		if n.DataDir = n.dataDirs(); n.disks[0] == "m" {
			n.DataDir = strings.Join(n.paths("")[1:], ",")
		}
		for _, path := range n.paths("") {
			err = errors.Join(err, emptyDir(path))
		}
		if r.plan.has(Cut) || r.plan.has(Isolate) {
			n.PeerAdvertised = options.ProxyAddress(process)
		}
	}
	if _, layoutErr := devcluster.New(options); layoutErr != nil || err != nil {
		return errors.Join(layoutErr, err)
	}
	for _, n := range r.nodes {
		for _, flag := range []string{"--peer-addr", "--peers"} {
			if at := slices.Index(n.Argv, flag); r.plan.Deployment.Standalone {
				n.Argv = slices.Delete(n.Argv, at, at+2)
			}
		}
		if n.argv = n.Argv; n.disks[0] == "m" {
			n.argv = append(n.argv, "--set", "metadata.log.dir="+n.paths("m")[0])
		}
	}
	for _, n := range r.selected(d.Late) { // they join a cluster that the others found
		r.unlist(n)
	}
	first := r.selected(without(d.nodes(), d.Late))
	err = r.start(first)
	for _, n := range first {
		if err == nil {
			err = n.Start(r.ctx) // waits until it is ready
		}
	}
	r.settle()
	return err
}

func (r *run) filter(keep func(*node) bool) []*node {
	return slices.DeleteFunc(slices.Clone(r.nodes), func(n *node) bool { return n.removed || !keep(n) })
}

func (r *run) members() []*node { return r.filter(func(*node) bool { return true }) }

func (r *run) selected(ids []int32) []*node {
	return r.filter(func(n *node) bool { return slices.Contains(ids, n.ID) })
}

// serving returns the brokers that may respond.
func (r *run) serving() []*node {
	return r.filter(func(n *node) bool { return n.isBroker() && n.Running() && !n.frozen })
}

func (r *run) binaryOf(n *node) string {
	if n.previous {
		return r.binaries.Previous
	}
	return r.binaries.Current
}

func (r *run) start(nodes []*node) (err error) {
	for _, n := range nodes {
		r.noteUnknownToStore(n)
		err = errors.Join(err, n.launch(r.binaryOf(n)))
	}
	return err
}

// halt ends the nodes at the same time.
func (r *run) halt(nodes []*node, how func(*node)) {
	var halting sync.WaitGroup
	for _, n := range nodes {
		halting.Go(func() { how(n) })
	}
	halting.Wait()
}

func (r *run) step(s step) error {
	nodes := r.selected(s.Nodes)
	switch s.Action {
	case Kill:
		r.halt(nodes, (*node).kill)
	case Stop:
		r.shutDown(nodes)
	case Start:
		return r.start(nodes)
	case Freeze, Slow, Thaw, Clock, Setting, Upgrade:
		for _, n := range nodes {
			if err := r.alter(n, s); err != nil {
				return err
			}
		}
	case Reboot, ColdCopy, Readdress:
		return r.maintain(nodes, s)
	case Snapshot:
		return r.snapshot(nodes, s)
	case Restore:
		if metadata := r.nodes[0].paths("")[0]; !r.plan.Deployment.clustered() && slices.Contains(r.nodes[0].paths(s.Disk), metadata) && exists(snapshotPath(metadata, s.What)) {
			defer r.noteUnlisted(s.What)
		}
		return r.changeDisks(nodes, s.Disk, func(_ *node, path string) error { return restore(path, s.What) })
	case Wipe:
		return r.changeDisks(nodes, s.Disk, wipe)
	case Unmount:
		if s.Live {
			r.noticed = time.Now().Add(sessionTimeout)
			return r.changeLiveDisks(nodes, s.Disk, unmount)
		}
		return r.changeDisks(nodes, s.Disk, unmount)
	case Mount:
		if s.Live {
			return r.mountLive(nodes, s.Disk)
		}
		return r.changeDisks(nodes, s.Disk, mount)
	case Swap:
		return r.changeDisks(nodes, "a", swap)
	case Exchange:
		return r.exchange(nodes, s.Disk)
	case WriteSource:
		return r.writeSource(r.plan.topic(s.Topic))
	case Remove, Flip:
		return r.destroy(nodes, func(n *node) error { return r.damage(n, s) })
	case Cut:
		r.cut(s)
	case Isolate:
		return r.isolate(s)
	case Reconnect:
		r.setCuts(nil)
	case Wait:
		return pacing.Sleep(r.ctx, s.Duration)
	case Settle:
		r.settle()
	case CreateTopic, DeleteTopic, Configure, Churn, Grant, Revoke, Deny, Write, Read, Commit, TakeJobs, ResetQueue, Reassign:
		r.work(s)
	default:
		return r.operate(s)
	}
	return nil
}

// alter changes how a node runs. A setting or release takes effect at its next startup.
func (r *run) alter(n *node, s step) error {
	switch s.Action {
	case Freeze:
		n.freeze()
	case Slow:
		n.slow(r.ctx)
	case Thaw:
		n.thaw()
	case Upgrade:
		n.previous = !n.previous && s.What != forwardOnly && r.binaries.Previous != ""
	case Setting:
		if n.settings = append(n.settings, s.What); !r.plan.Routine {
			r.ledger.faulty[n.ID] = true
		}
		if strings.HasPrefix(s.What, "log.retention.") {
			r.ledger.shortRetention[n.ID] = true
		}
	case Clock:
		r.noticed = time.Now().Add(sessionTimeout)
		r.ledger.faulty[n.ID], r.ledger.wrongClock[n.ID] = true, true
		r.ledger.loneClock = r.ledger.loneClock || !r.plan.Deployment.clustered()
		return wallclock.WriteOffset(n.clockFile(), s.Duration)
	}
	return nil
}

func (r *run) cut(s step) {
	r.setCuts(append(slices.Clone(r.cuts), s))
	r.noticed = time.Now().Add(3 * sessionTimeout / 2)
}

func (r *run) setCuts(cuts []step) {
	rule := func(from, to int32) bool {
		return slices.ContainsFunc(cuts, func(s step) bool {
			return s.What != inbound && slices.Contains(s.Nodes, from) && slices.Contains(s.To, to) ||
				s.What != outbound && slices.Contains(s.Nodes, to) && slices.Contains(s.To, from)
		})
	}
	r.cuts = cuts
	for _, n := range r.nodes {
		n.proxy.Cut(rule)
	}
}
