package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"ringlog/admin/unlisted"
	"ringlog/meta"
	"ringlog/replication/lostlogs"
)

// acceptedLoss is the JSON output of `cluster accept-loss`.
type acceptedLoss struct {
	Partitions []lostPartition `json:"partitions"`
	Missing    []int32         `json:"missing_brokers,omitempty"`
}

type lostPartition struct {
	lostlogs.Partition
	Accepted bool `json:"accepted"`
}

func newClusterAcceptLoss(app *application) *cobra.Command {
	command := &cobra.Command{
		Use:   "accept-loss [TOPIC...]",
		Short: "Bring back partitions whose last log is missing or corrupt",
		Long: `List the partitions that are offline because no replica has a complete log, with what is left of each, and after confirmation serve that. ` +
			`New records get offsets above the lost ones, so consumers continue without a reset. Damaged files are kept as left-over logs. ` +
			`If the files or their disk can be brought back, do that instead. The command needs Alter on the cluster.`,
		Example: `  ringlog cluster accept-loss --dry-run
  ringlog cluster accept-loss orders --yes`,
	}
	var request lostlogs.Request
	flags := command.Flags()
	yes := flags.BoolP("yes", "y", false, "do not ask for confirmation")
	dryRun := flags.Bool("dry-run", false, "show what is lost, but change nothing")
	flags.BoolVar(&request.Partial, "partial", false, "go on although some replicas are on brokers or disks that are down")
	flags.Int64Var(&request.NextOffset, "next-offset", 0, "least `offset` for new records, if a partition had more than the brokers know of")
	app.runsOnUnlistedLogs(command, func(send sendUnlisted, topics []string) error {
		request.Topics = topics
		exchange := func(r lostlogs.Request) (lostlogs.Response, error) {
			response, err := send(unlisted.Request{Op: unlisted.OpAcceptLoss, Loss: &r})
			if err != nil {
				return lostlogs.Response{}, err
			}
			return *response.Loss, nil
		}
		plan, err := lostlogs.Await(exchange, request, app.lossProgress("reading"))
		if err != nil {
			return err
		}
		result := acceptedLoss{Partitions: []lostPartition{}, Missing: plan.Missing}
		for _, p := range plan.Partitions {
			if result.Partitions = append(result.Partitions, lostPartition{Partition: p}); p.Error == "" {
				request.Accept = append(request.Accept, p.Token)
				if !slices.Contains(request.Topics, p.Topic) { // for the audit log, if no topic was named
					request.Topics = append(request.Topics, p.Topic)
				}
			}
		}
		if !app.json {
			app.printLostPartitions(plan.Partitions)
		}
		if !*dryRun && len(request.Accept) > 0 {
			if err := app.confirmLoss(command.Context(), *yes, "The lost records cannot be put back afterwards.", "nothing was changed"); err != nil {
				return err
			}
			outcome, err := lostlogs.Await(exchange, request, app.lossProgress("copying"))
			if err != nil {
				return fmt.Errorf("%w; the brokers may still be working, so repeat the command", err)
			}
			for i := range result.Partitions {
				p := &result.Partitions[i]
				p.Accepted, p.Error = outcome.Outcome(p.Partition)
			}
		}
		return errors.Join(app.print(result, func() { app.printAcceptedLoss(result, *dryRun) }), result.failure(request.Partial))
	})
	return command
}

func (app *application) lossProgress(activity string) func(pending int, bytes int64) {
	return func(pending int, bytes int64) {
		if !app.json {
			fmt.Fprintf(app.errorOutput, "%s %s: %d MB\n", activity, count(pending, "log"), bytes/1e6)
		}
	}
}

func (r acceptedLoss) failure(partial bool) error {
	if slices.ContainsFunc(r.Partitions, func(p lostPartition) bool { return p.Error != "" }) {
		return &failure{code: exitRefused, cause: errors.New("some partitions stay offline")}
	}
	if !partial {
		return missingBrokers(unlisted.Response{Missing: r.Missing})
	}
	return nil
}

func (app *application) printLostPartitions(partitions []lostlogs.Partition) {
	if len(partitions) == 0 {
		fmt.Fprintln(app.output, "No partition has lost its last log.")
		return
	}
	rows := [][]string{{"PARTITION", "BROKER", "KEPT OFFSETS", "LOST", "NEXT OFFSET", "GROUPS"}}
	for _, p := range partitions {
		next := fmt.Sprint(p.NextOffset)
		if p.Error != "" {
			next = "-"
		}
		rows = append(rows, []string{fmt.Sprintf("%s-%d", p.Topic, p.Partition), fmt.Sprint(p.Broker), fmt.Sprint(p.Kept()), p.Loss(), next, strings.Join(p.Groups, ",")})
	}
	table(app.output, rows)
	has := func(topic string) bool {
		return slices.ContainsFunc(partitions, func(p lostlogs.Partition) bool { return p.Topic == topic })
	}
	if has(meta.OffsetsTopic) {
		fmt.Fprintln(app.output, "Groups and queues whose offsets are lost start again from an older commit, or by their auto.offset.reset.")
	}
	if has(meta.TransactionsTopic) {
		fmt.Fprintln(app.output, "Transactions whose state is lost stay open and block read_committed consumers. A few seconds afterwards, ringlog txn hanging lists them.")
	}
}

func (app *application) printAcceptedLoss(result acceptedLoss, dryRun bool) {
	accepted, kept := 0, 0
	for _, p := range result.Partitions {
		if p.Error != "" {
			fmt.Fprintf(app.output, "%s-%d: %s\n", printable(p.Topic), p.Partition.Partition, printable(p.Error))
		} else if p.Accepted {
			if accepted++; p.HasFiles {
				kept++
			}
		}
	}
	if accepted > 0 {
		fmt.Fprintf(app.output, "Brought back %s.\n", count(accepted, "partition"))
	} else if dryRun && len(result.Partitions) > 0 {
		fmt.Fprintln(app.output, "Nothing was changed.")
	}
	if kept > 0 {
		fmt.Fprintf(app.output, "The files of %s are kept. When you no longer need them, see ringlog cluster logs list.\n", count(kept, "damaged log"))
	}
}
