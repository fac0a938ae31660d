package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"ringlog/internal/adminwire"
	"ringlog/meta"
	"ringlog/raftctl"
	"ringlog/server"
)

func newClusterRecover(app *application) *cobra.Command {
	command := &cobra.Command{
		Use:   "recover --data-dir DIRECTORY",
		Short: "Rebuild a cluster from one node after most voters lost their disks",
		Long: `Make a stopped node the only voter of its cluster. Then start all nodes as usual, the lost ones with empty data directories. The cluster has the records and group offsets that this node holds; anything acknowledged after it stopped is lost.

The command names the partitions that need cluster elect --unclean. It deletes no record, and refuses while a majority of the voters respond. A voter that does not respond may only be unreachable, so the command names each one and asks you to confirm that it has stopped.

If several nodes kept their data, recover the one with the highest term and index in --dry-run, and use --join on the others.`,
		Example: `  ringlog cluster recover --data-dir /var/lib/ringlog --dry-run
  ringlog cluster recover --data-dir /var/lib/ringlog
  ringlog cluster recover --data-dir /var/lib/ringlog --join
  ringlog cluster recover --data-dir ./backup --copy`,
		Args: exactly(),
	}
	var options server.RecoverOptions
	flags := command.Flags()
	flags.SortFlags = false
	dir := flags.String("data-dir", "", "data `directory` of the stopped survivor; of several, any one or a comma-separated list")
	_ = command.RegisterFlagCompletionFunc("data-dir", completeDirectories) // fails only for an unknown flag
	flags.BoolVar(&options.DryRun, "dry-run", false, "show the last metadata term and index and the partitions, but change nothing")
	flags.BoolVar(&options.Copy, "copy", false, "the directory is a copy for a rehearsal: never contact the original cluster")
	flags.BoolVar(&options.TakeStore, "take-store", false, "write to and delete from the remote store of tiered storage (default true, or false with --copy)")
	join := flags.Bool("join", false, "on another survivor or a replaced directory: take the cluster's metadata at the next startup, and keep its logs")
	yes := flags.BoolP("yes", "y", false, "confirm that the voters that do not respond have stopped")
	command.RunE = app.runs(func(ctx context.Context, _ []string) error {
		switch {
		case *dir == "":
			return usageErrorf("--data-dir is missing")
		case *join && (options.DryRun || options.Copy || options.TakeStore):
			return usageErrorf("--join cannot be combined with --dry-run, --copy or --take-store")
		case *join:
			return app.joinRecovered(*dir)
		case !flags.Changed("take-store"):
			options.TakeStore = !options.Copy
		}
		options.Confirm = func(r server.RecoverReport) error {
			printSilentVoters(app.errorOutput, r.SilentVoters)
			return app.confirmLoss(ctx, *yes, "Continue only if you have checked that each has stopped.", "nothing was changed")
		}
		report, err := server.RecoverCluster(ctx, *dir, options)
		if err != nil {
			return explainRecover(err)
		}
		return app.print(report, func() { app.printRecovery(report, options) })
	})
	return command
}

func printSilentVoters(out io.Writer, voters []server.SilentVoter) {
	for _, v := range voters {
		fmt.Fprintf(out, "Voter %d does not respond at %s.\n", v.NodeID, printable(v.Address))
	}
	if len(voters) > 0 {
		fmt.Fprintln(out, "If these voters are running and only unreachable from here, a recovery creates a second cluster.")
	}
}

// joinReport is the result of `cluster recover --join`.
type joinReport struct {
	ClusterID string `json:"cluster_id"`
	NodeID    int32  `json:"node_id"`
	Join      bool   `json:"join"`
}

func (app *application) joinRecovered(dir string) error {
	owner, err := server.JoinRecoveredCluster(dir)
	if err != nil {
		return explainRecover(err)
	}
	return app.print(joinReport{owner.ClusterID, owner.NodeID, true}, func() {
		fmt.Fprintf(app.output, "At its next startup node %d fetches the cluster's metadata. It keeps its logs, and waits for you if it has changes that the cluster lacks.\n", owner.NodeID)
	})
}

func explainRecover(err error) error {
	f := &failure{code: exitFailed, cause: err}
	switch {
	case errors.Is(err, server.ErrNoData):
		f.code, f.hint = exitNotFound, "run this on a node that kept its data, and check that its disk is mounted; empty nodes need no command"
	case errors.Is(err, server.ErrLocked):
		f.hint = "stop that process first"
	case errors.Is(err, server.ErrQuorumIntact):
		f.hint = "start this node as usual; if the other nodes have lost their data, stop them and repeat; for a rehearsal on a copy, add --copy"
	case errors.Is(err, server.ErrOtherGeneration):
		f.hint = "add --join to bring this node's logs into it; to recover from this node instead, stop all nodes first"
	case errors.Is(err, meta.ErrNotClustered):
		f.hint = "a standalone broker needs no recovery: start it with ringlog serve"
	case errors.Is(err, meta.ErrRecoveredAlready):
		f.hint = "start all nodes as usual; ringlog cluster status then shows the partitions that are offline"
	case errors.Is(err, raftctl.ErrCorrupt), errors.Is(err, raftctl.ErrMissing):
		f.hint = "recover from another node or from a backup, and use --join here; if no node has intact metadata, run ringlog cluster metadata reset on each"
	case errors.Is(err, meta.ErrNotMember):
		f.hint = "recover from another node or from a backup; ringlog dump can still export this directory's records"
	default:
		return err
	}
	return f
}

// survivorStates describes each meta.SurvivorState, in the order of the report.
var survivorStates = []struct {
	state meta.SurvivorState
	text  string
}{
	{meta.SurvivorInSync, "in sync when this node stopped"},
	{meta.SurvivorShutDown, "in sync until this node shut down; other replicas were still running"},
	{meta.SurvivorOnBrokers, "in sync on other nodes when this node stopped"},
	{meta.SurvivorOutOfSync, "out of sync, so acknowledged records may be missing"},
	{meta.SurvivorLogMissing, "assigned to this node, but missing from its directory"},
	{meta.SurvivorNoReplica, "stored on other nodes only"},
}

func (app *application) printRecovery(r server.RecoverReport, options server.RecoverOptions) {
	out := app.output
	fmt.Fprintf(out, "Node %d of cluster %s, voters %v. Last metadata entry: term %d, index %d.\n", r.NodeID, printable(r.ClusterID), r.Voters, r.LastTerm, r.LastIndex)
	for _, s := range survivorStates {
		app.printPartitions(r, s.text, s.state != meta.SurvivorInSync && s.state != meta.SurvivorOnBrokers, func(p server.RecoveredPartition) bool { return p.State == s.state })
	}
	app.printPartitions(r, "being reassigned; the moves resume", true, func(p server.RecoveredPartition) bool { return p.Reassigning })
	if r.Conflict != nil {
		fmt.Fprintln(out, "This node's metadata takes the place of the quorum's:")
		app.printDifferences(*r.Conflict)
	}
	for _, path := range r.RestoredDisks {
		fmt.Fprintf(out, "The disk %s is older than the metadata: its replicas may lack records even if they are listed as in sync.\n", printable(path))
	}
	if r.BrokersSurvive {
		fmt.Fprintln(out, "Metadata changes after this node stopped are lost. Brokers have the metadata too: if --dry-run shows a higher term or index on another node, recover that one.")
		fmt.Fprintln(out, "Run recover --join on every broker and controller that kept its data, except the recovered one. Brokers keep their records.")
	} else if !options.Copy {
		fmt.Fprintln(out, "Anything that the cluster acknowledged after this node stopped is not in this directory.")
	}
	if r.RemoteStore != "" && options.TakeStore {
		fmt.Fprintln(out, "The cluster will take over its remote store at startup. Check the result with ringlog tier status.")
	} else if r.RemoteStore != "" {
		fmt.Fprintln(out, "The remote store will be read-only until you run ringlog tier take.")
	}
	if len(r.Responding) > 0 && r.Refusal == "" {
		fmt.Fprintf(out, "Nodes %v may still be running. Stop them and run recover --join on them.\n", r.Responding)
	}
	if r.DryRun {
		printSilentVoters(out, r.SilentVoters)
	}
	switch {
	case r.Refusal != "":
		fmt.Fprintf(out, "\nNothing was changed. A recovery would be refused: %s\n", printable(r.Refusal))
		return
	case r.DryRun:
		fmt.Fprintln(out, "\nNothing was changed.")
	default:
		fmt.Fprintf(out, "\nRecovered: node %d is the only voter. The previous metadata is in %s.\n", r.NodeID, r.OldMetadata)
		next := "Start all nodes as usual, with this node in their --peers. First run recover --join on every other node that still has its data; only the lost ones start empty."
		if options.Copy {
			next = "Start this node and empty ones at new addresses, with a --peers list that names no node of the original."
		}
		fmt.Fprintln(out, next)
	}
	var topics []string
	for _, p := range r.Partitions {
		if p.NeedsUncleanElection {
			topics = append(topics, p.Topic)
		}
	}
	if len(topics) > 0 {
		fmt.Fprintf(out, "After the start, to bring %s online and accept the loss:\n  ringlog cluster elect --unclean %s\n",
			count(len(topics), "offline partition"), adminwire.Operands(slices.Compact(topics)...))
	}
}

// printPartitions counts the selected partitions and, if named is set, lists them by topic.
func (app *application) printPartitions(r server.RecoverReport, text string, named bool, selected func(server.RecoveredPartition) bool) {
	var names strings.Builder
	total, topic := 0, ""
	for _, p := range r.Partitions {
		if !selected(p) {
			continue
		}
		if total++; p.Topic != topic {
			names.WriteString("\n ")
		}
		topic = p.Topic
		fmt.Fprintf(&names, " %s-%d", p.Topic, p.Partition)
	}
	switch {
	case total > 0 && named:
		fmt.Fprintf(app.output, "%s %s:%s\n", count(total, "partition"), text, names.String())
	case total > 0:
		fmt.Fprintf(app.output, "%s %s.\n", count(total, "partition"), text)
	}
}
