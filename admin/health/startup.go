package health

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"ringlog/internal/adminwire"
)

// StartupWaiting is the kind of nodes that do not serve because their startup waits for other nodes, or for an approval.
const StartupWaiting Kind = "startup-waiting"

const discardLastCopies = "ringlog.discard.last.copies=true"

var startupWaitingRule = Rule{Kind: StartupWaiting, Severity: Critical, Unhealthy: true, doc: "operating/recovery.md#nodes-that-wait-at-startup", Gathered: true, problems: func(f *Facts) []Problem {
	reports := slices.Clone(f.Waits)
	for _, b := range f.Brokers {
		if b.Waiting != nil {
			reports = append(reports, *b.Waiting)
		}
	}
	for _, b := range f.Brokers { // last, because a node's own report is newer and has the reason
		reports = append(reports, b.AwaitedApprovals...)
	}
	return waitProblems(reports, len(f.Waits) > 0)
}}

// WaitRemedy is what one waiting node can advise from its own report.
func WaitRemedy(report adminwire.StartupWait) string {
	return startupWaitingRule.find(&Facts{Brokers: []Broker{{Waiting: &report}}})[0].Advice()
}

// IsRoutineWait reports whether a restart or the first start of a cluster explains a wait, so that time will end it.
func IsRoutineWait(report adminwire.StartupWait) bool {
	return report.Approval == "" && mergeWaits([]adminwire.StartupWait{report}).routine()
}

// waitProblems returns a problem for each node that needs an approval, and one for all others. hasController is set if
// the cluster is known to have one, which a node that is cut off cannot tell.
func waitProblems(reports []adminwire.StartupWait, hasController bool) (problems []Problem) {
	w := mergeWaits(reports)
	var others []adminwire.StartupWait
	for _, r := range w.reports {
		if r.Approval != "" {
			problems = append(problems, approvalProblem(r))
		} else {
			others = append(others, r)
		}
	}
	if w.reports = others; len(others) > 0 {
		problems = append(problems, w.problem(hasController))
	}
	return problems
}

func approvalProblem(r adminwire.StartupWait) Problem {
	fix := lossless("", adminwire.Run("user", "list"), adminwire.Run("acl", "list"),
		manual("if the node's log says that a user has the bootstrap password, change it unless it was never revoked").On(r.NodeID),
		manual("check that no revoked password or permission is back; after a change, get the new setting from ringlog cluster status"),
		manual("set "+r.Approval).On(r.NodeID), adminwire.Step{Action: adminwire.ActionRestart}.On(r.NodeID))
	return Problem{Broker: &r.NodeID, Fixes: []adminwire.Fix{fix},
		Summary: fmt.Sprintf("node %d waits at startup for a review of the users and ACLs, because it has lost its metadata and the cluster does not know its logs", r.NodeID),
		Remedy:  "Read the reason in its log, check the ACLs and `ringlog user list` for revoked access, and restart it with --set " + r.Approval + "."}
}

// waits is what the reports of waiting nodes say together.
type waits struct {
	reports []adminwire.StartupWait // by node id
	holds   map[int32]adminwire.Holding
	silent  []string
}

func mergeWaits(reports []adminwire.StartupWait) waits {
	slices.SortStableFunc(reports, func(a, b adminwire.StartupWait) int { return cmp.Compare(a.NodeID, b.NodeID) })
	w := waits{reports: slices.CompactFunc(reports, func(a, b adminwire.StartupWait) bool { return a.NodeID == b.NodeID }), holds: map[int32]adminwire.Holding{}}
	for _, r := range w.reports {
		maps.Copy(w.holds, r.Others)
		w.silent = append(w.silent, r.Silent...)
	}
	for _, r := range w.reports {
		w.holds[r.NodeID] = r.Holds
	}
	slices.Sort(w.silent)
	w.silent = slices.Compact(w.silent)
	return w
}

// with returns the nodes that have one of the holdings, in order.
func (w waits) with(holdings ...adminwire.Holding) []int32 {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(w.holds)), func(id int32) bool { return !slices.Contains(holdings, w.holds[id]) })
}

// routine reports whether all waits are recent, and none has a cause that a restart does not bring.
func (w waits) routine() bool {
	for _, r := range w.reports {
		if !r.Recent || strings.Contains(r.Reason, discardLastCopies) || strings.HasPrefix(r.Reason, adminwire.AwaitsTokenVoters) {
			return false
		}
	}
	return len(w.with(adminwire.HoldsUnreadable)) == 0
}

func (w waits) directory(node int32) string {
	for _, r := range w.reports {
		if r.NodeID == node {
			return r.Directory
		}
	}
	return adminwire.DataDirs
}

func (w waits) problem(hasController bool) (p Problem) {
	var ids []int32
	for _, r := range w.reports {
		ids = append(ids, r.NodeID)
	}
	p.Summary = fmt.Sprintf("nodes %v wait at startup", ids)
	if lost := w.with(adminwire.HoldsUnreadable); len(lost) > 0 {
		p.Summary += fmt.Sprintf(", and the metadata of nodes %v is missing or corrupt", lost)
	}
	p.Summary += fmt.Sprintf(" (node %d: %s)", ids[0], strings.ReplaceAll(w.reports[0].Reason, "\n", "; "))
	if w.routine() {
		p.Fixes = []fix{lossless("", wait("all nodes have started, and DNS has their addresses"))}
		p.Remedy = "Wait for the other nodes and for DNS to learn new addresses, and check `ringlog cluster status` again in two minutes, or the log of a node that exits."
		return p
	}

	lead := "If "
	add := func(fix adminwire.Fix, remedy string) {
		p.Fixes, p.Remedy = append(p.Fixes, fix), lead+fix.When+", "+remedy+"."
	}
	if len(w.silent) > 0 {
		nodes := "the nodes at " + strings.Join(w.silent, ", ")
		p.Fixes = []fix{lossless("the absent nodes can return", exportStopped, manual("start "+nodes+", and check their mounts and the network"))}
		lead = "Export acks=1 records, start " + nodes + " or, if "
	}
	// A node that has started without its disk looks like one that has lost it.
	checkMounts := func() {
		if bare := w.with(adminwire.HoldsNothing, adminwire.HoldsUnreadable); len(bare) > 0 {
			p.Fixes = append(p.Fixes, lossless(fmt.Sprintf("nodes %v have started without their disks", bare), manual("stop them, mount their disks and start them")))
			if len(w.silent) == 0 {
				lead = "Check mounts or, if "
			}
		}
	}
	switch {
	case !slices.ContainsFunc(w.reports, func(r adminwire.StartupWait) bool { return !strings.Contains(r.Reason, discardLastCopies) }):
		const mount, discard = "check the mounts of the waiting nodes, and start the other replicas", "start each waiting node once with --set " + discardLastCopies
		p.Fixes = append(p.Fixes, lossless("their disks or the other replicas can return", manual(mount)))
		lead = "Check their mounts and start the other replicas or, if "
		add(lossy("their disks are lost for good", "the records that only those disks had", manual(discard)), "give up what only those disks had with `ringlog serve --set "+discardLastCopies+"`, once")
	case slices.ContainsFunc(w.reports, func(r adminwire.StartupWait) bool { return strings.HasPrefix(r.Reason, adminwire.AwaitsTokenVoters) }):
		p.Fixes = []fix{lossless("the absent voters can return", manual("start all voters"))}
		p.Remedy = "Start all voters with `ringlog serve`, or all delegation tokens are revoked within 30 seconds."
	case hasController || len(w.with(adminwire.HoldsQuorum)) > 0:
		const follow = "do what the reason in each waiting node's log says, without discarding anything"
		add(lossless("a quorum is running and does not admit them", manual(follow)), "do what their logs and `ringlog doctor` say, without discarding anything")
	case len(w.with(adminwire.HoldsMetadata)) > 0:
		checkMounts()
		add(w.recovery(), "stop all nodes and choose the one to recover with `ringlog cluster recover --dry-run --data-dir "+adminwire.DataDirs+"`")
	case len(w.with(adminwire.HoldsUnreadable)) > 0:
		checkMounts()
		add(w.reset(), "stop all nodes and run "+adminwire.ResetStep(w.reports[0].Directory, w.reports[0].Peers).String()+" on each directory with data, which loses users, ACLs, settings and group offsets")
	default:
		const correct = "correct the peers of every node, which must list exactly the founding nodes, and restart them"
		add(lossless("a node in peers is gone for good, or has another address", manual(correct)), "restart every node with exactly the founding nodes in `ringlog serve --peers PEERS`")
	}
	return p
}

// recovery starts from the reported metadata that knows the most. A node that knows more then waits with a conflict.
func (w waits) recovery() adminwire.Fix {
	survivor := w.with(adminwire.HoldsMetadata)[0]
	best := slices.MaxFunc(w.reports, func(a, b adminwire.StartupWait) int {
		return cmp.Or(cmp.Compare(a.LastTerm, b.LastTerm), cmp.Compare(a.LastIndex, b.LastIndex))
	})
	if best.Holds == adminwire.HoldsMetadata {
		survivor = best.NodeID
	}
	first := adminwire.Run("cluster", "recover", "--data-dir", w.directory(survivor)).On(survivor)
	first.Note = "or on a node for which --dry-run shows a higher term or index"
	steps := []adminwire.Step{exportStopped, first}
	for _, id := range w.with(adminwire.HoldsMetadata, adminwire.HoldsUnreadable) {
		if id != survivor {
			steps = append(steps, adminwire.JoinStep(w.directory(id)).On(id))
		}
	}
	steps = append(steps, manual(fmt.Sprintf("add node %d to the peers of the nodes that lack it", survivor)))
	return lossy("a majority of the voters cannot return with their metadata", "the metadata changes that the recovered node lacks, and the records that only lost nodes had", w.whileStopped(steps)...)
}

func (w waits) reset() adminwire.Fix {
	var steps []adminwire.Step
	for _, id := range w.with(adminwire.HoldsUnreadable) {
		step := adminwire.ResetStep(w.directory(id), w.reports[0].Peers).On(id)
		step.Command = append(step.Command, "--yes")
		steps = append(steps, step)
	}
	return lossy("no broker or controller has intact metadata", adminwire.ResetLoss, w.whileStopped(steps)...)
}

func (w waits) whileStopped(steps []adminwire.Step) []adminwire.Step {
	nodes := slices.Sorted(maps.Keys(w.holds))
	return slices.Concat(each(adminwire.ActionStop, nodes), steps, each(adminwire.ActionStart, nodes))
}
