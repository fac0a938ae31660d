package health

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"ringlog/internal/adminwire"
)

type (
	fix  = adminwire.Fix
	step = adminwire.Step
)

// subject is what a problem is about. Only the fields that its rule has looked at are set.
type subject struct {
	*Facts
	broker *Broker
	// partitions have the problem, and topics names the first of those that the user may see.
	partitions []Partition
	topics     []string
}

var run = adminwire.Run

func do(action adminwire.Action, node int32) step { return step{Action: action}.On(node) }
func manual(note string) step                     { return step{Action: adminwire.ActionManual, Note: note} }
func wait(note string) step                       { return step{Action: adminwire.ActionWait, Note: note} }

func lossless(when string, steps ...step) fix { return fix{When: when, Steps: steps} }

func lossy(when, loss string, steps ...step) fix {
	return fix{When: when, Steps: steps, LosesData: true, Loss: loss}
}

func counted(f fix, offsets int64) fix {
	f.LostOffsets = &offsets
	return f
}

// always is for fixes that depend on no fact.
func always(fixes ...fix) func(subject) []fix { return func(subject) []fix { return fixes } }

// runOn appends topics, whose names may look like flags, to a command.
func runOn(topics []string, arguments ...string) step {
	return run(append(arguments, strings.Fields(adminwire.Operands(topics...))...)...)
}

// dataDir returns the directory that commands take for a disk, whose Path is its subdirectory logs.
func (d Disk) dataDir() string { return filepath.Dir(d.Path) }

// nodes returns the ids of all brokers and dedicated controllers, and the further ones, in order.
func (f *Facts) nodes(further ...int32) []int32 {
	for _, b := range f.Brokers {
		further = append(further, b.ID)
	}
	for _, c := range f.Controllers {
		further = append(further, c.ID)
	}
	return slices.Compact(slices.Sorted(slices.Values(further)))
}

func each(action adminwire.Action, nodes []int32) (steps []step) {
	for _, node := range nodes {
		steps = append(steps, do(action, node))
	}
	return steps
}

func joinEach(nodes []int32) (steps []step) {
	for _, node := range nodes {
		steps = append(steps, run("cluster", "recover", "--data-dir", adminwire.DataDirs, "--join").On(node))
	}
	return steps
}

// startDown brings back the brokers that are down. If there are none, the cluster is left to do what the note says.
func (s subject) startDown(note string) fix {
	var steps []step
	for _, b := range s.Brokers {
		if b.Down != "" {
			steps = append(steps, s.outageOf(b.ID).bringBack(b.ID)...)
		}
	}
	return lossless("", append(steps, wait(note))...)
}

func catchUpFixes(s subject) []fix { return []fix{s.startDown("the replicas catch up")} }

func noControllerFixes(s subject) []fix {
	return []fix{
		lossless("a majority of the voters can return", manual("repair the network and the disks of the voters that still run, without a restart"),
			exportStopped, manual("start the stopped voters")),
		lossy("their disks are lost", "what was acknowledged after the surviving node stopped, and partitions that no surviving broker holds; --dry-run lists them",
			manual("stop every node"), exportStopped,
			step{Action: adminwire.ActionRun, Command: []string{"ringlog", "cluster", "recover", "--data-dir", adminwire.DataDirs}, Note: "on the surviving node for which --dry-run shows the highest term, then index"},
			manual("repeat that with --join on the other survivors"),
			manual("start all nodes, the survivors first, and the lost ones with empty data directories and the recovered node in their peers")),
	}
}

func controllerDownFixes(s subject) []fix {
	var down []int32
	for _, c := range s.Controllers {
		if c.State != adminwire.ControllerUp {
			down = append(down, c.ID)
		}
	}
	return []fix{
		lossless("its process has ended", each(adminwire.ActionStart, down)...),
		lossless("it still runs", manual(unknownOutage.repair), wait("it rejoins")),
	}
}

// mayAcceptLoss reports whether accept-loss may bring offline partitions back. It comes before an unclean election,
// which may choose an empty log and use its offsets again. If a partition is offline although all its brokers run,
// one of them may still have a log that it gave up for a copy from a replica that is now empty.
func (s subject) mayAcceptLoss() bool {
	allUp := func(p Partition) bool {
		return len(p.Brokers) > 0 && !slices.ContainsFunc(s.Brokers, func(b Broker) bool { return b.Down != "" && slices.Contains(p.Brokers, b.ID) })
	}
	return slices.ContainsFunc(s.partitions, allUp) || slices.ContainsFunc(s.Brokers, func(b Broker) bool { return b.LostLogs > 0 || b.ReturnedLogs > 0 })
}

func offlineFixes(s subject) []fix {
	condition := "no such replica can return"
	returned := slices.IndexFunc(s.Brokers, func(b Broker) bool { return b.ReturnedLogs > 0 })
	if s.mayAcceptLoss() {
		condition += ", and `ringlog cluster accept-loss` has not brought them back"
	}
	elect := runOn(s.topics, "cluster", "elect", "--unclean")
	fixes := []fix{
		s.startDown("a replica that has all committed records takes over"),
		lossy(condition, fmt.Sprintf("in %d partition(s), the committed records that the elected replica lacks; the command prints their first offsets, "+
			"and a replica that returns sets them aside as salvage", len(s.partitions)), elect),
	}
	if returned >= 0 {
		fixes = slices.Insert(fixes, 1, lossy(fmt.Sprintf("no such replica can return, and the former logs on broker %d are the best copies", s.Brokers[returned].ID),
			"the records that those logs lack; --dry-run lists their offsets", runOn(s.topics, "cluster", "accept-loss", "--yes")))
	}
	for _, p := range s.partitions {
		if len(p.Brokers) > 0 && !slices.ContainsFunc(s.Brokers, func(b Broker) bool { return b.Down == "" && slices.Contains(p.Brokers, b.ID) }) {
			replace := manual("start once with new data directories and --set ringlog.discard.last.copies=true; keep any old ones")
			return append(fixes, lossy(fmt.Sprintf("brokers %v are gone for good, and no replica of another offline partition can return", p.Brokers),
				"all records that only those brokers have and, in other offline partitions, those that the elected replica lacks",
				replace.On(p.Brokers[0]), wait("the broker joins"), elect))
		}
	}
	return fixes
}

func disputedFixes(s subject) []fix {
	offsets := int64(0)
	for _, p := range s.partitions {
		if len(s.topics) < topicsNamedMax || slices.Contains(s.topics, p.Topic) {
			offsets += p.DisputedOffsets
		}
	}
	setAside := lossless("", manual("free disk space on the follower, or raise ringlog.salvage.max.bytes"), wait("it sets the records aside"))
	return []fix{setAside, counted(lossy("they cannot be set aside", fmt.Sprintf("%d offsets that only a follower has", offsets), runOn(s.topics, "cluster", "elect", "--unclean")), offsets)}
}

func unlistedFixes(s subject) []fix {
	return []fix{
		lossless("their topics no longer exist", run("cluster", "logs", "adopt", "--all")),
		lossy("the topics have all records that you need", fmt.Sprintf("the records of all unlisted logs, %d of them on broker %d; `ringlog cluster logs list` has their offsets",
			s.broker.UnlistedLogs+s.broker.LeftOverLogs, s.broker.ID), run("cluster", "logs", "drop", "--all", "--yes")),
	}
}

func supersededFixes(s subject) []fix {
	return []fix{lossless("no other copy of the cluster uses the store", run("tier", "take"))}
}

// mismatchFixes starts with the mount, because tier take can claim an empty mount point.
func mismatchFixes(s subject) []fix {
	mount := lossless("the store is unmounted, or its URL is wrong", manual("mount the store or correct its URL"), wait("tiering resumes"))
	return append([]fix{mount}, supersededFixes(s)...)
}

// heldFixes offers the release only if the cluster owns the store. Taking the store may set more records aside, so no
// fix has both commands.
func heldFixes(s subject) []fix {
	if !slices.ContainsFunc(s.Brokers, func(b Broker) bool { return b.TierMismatch || b.TierSuperseded }) {
		return []fix{releaseHeld}
	}
	return supersededFixes(s)
}

var releaseHeld = lossy("no other copy of the cluster needs the store, and you have exported what you need", "the records in the held objects; `ringlog tier held` has their offsets",
	run("tier", "release", "--execute"))
