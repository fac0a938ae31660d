package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/clusterstatus"
	"ringlog/admin/queueadmin"
	"ringlog/meta"
)

func newQueue(app *application) *cobra.Command {
	command := &cobra.Command{
		Use:   "queue",
		Short: "List, describe, reset and re-drive work queues",
		Long: `A queue is a share group: its workers take single records from the same
partitions. It is created by its first worker or by queue reset, configured with
config set group, and deleted with group delete.`,
		Example: `  ringlog queue list
  ringlog queue describe mailer
  ringlog queue redrive mailer --execute`,
		Args: cobra.NoArgs,
		RunE: func(command *cobra.Command, _ []string) error { return command.Help() },
	}
	for _, below := range []*cobra.Command{newQueueList(app), newQueueDescribe(app), newQueueReset(app), newQueueRedrive(app)} {
		command.AddCommand(app.needsFeature(meta.FeatureQueues, below))
	}
	return command
}

const backlogHelp = `  LAG         unfinished records
  WAITING     not delivered yet, or due for a retry
  IN-FLIGHT   locked by a worker
  BACKED-OFF  waiting for a retry's delay
  DEAD        rejected or out of attempts; queue redrive lists them
  OLDEST      age of the oldest unfinished record`

var backlogHeadings = []string{"LAG", "WAITING", "IN-FLIGHT", "BACKED-OFF", "DEAD", "OLDEST"}

func newQueueList(app *application) *cobra.Command {
	command := &cobra.Command{
		Use:     "list",
		Short:   "List queues with their backlog",
		Long:    "List queues with their workers and records.\n\n" + backlogHelp,
		Example: "  ringlog queue list --json",
		Args:    exactly(),
	}
	app.showQueues(command, nil, func(queues []*queueadmin.Queue) {
		rows := [][]string{append([]string{"GROUP", "STATE", "WORKERS"}, backlogHeadings...)}
		for _, q := range queues {
			rows = append(rows, append([]string{q.Group, q.State, strconv.Itoa(len(q.Workers))}, backlogCells(q.Backlog)...))
		}
		table(app.output, rows)
	})
	return command
}

func newQueueDescribe(app *application) *cobra.Command {
	command := &cobra.Command{
		Use:     "describe [GROUP...]",
		Short:   "Show the partitions and workers of queues",
		Long:    "Show the partitions and workers of the given queues, or of all.\n\n  START       offset of the oldest unfinished record\n" + backlogHelp,
		Example: "  ringlog queue describe mailer",
		Args:    cobra.ArbitraryArgs,
	}
	app.showQueues(command, (*queueadmin.Queue).ReadSettings, func(queues []*queueadmin.Queue) {
		for i, q := range queues {
			if i > 0 {
				fmt.Fprintln(app.output)
			}
			app.printQueue(q)
		}
	})
	return command
}

// showQueues makes command describe the queues of its arguments, or all. addDetails may be nil.
func (app *application) showQueues(command *cobra.Command, addDetails func(*queueadmin.Queue, context.Context, *kgo.Client) error, forPeople func([]*queueadmin.Queue)) {
	app.clientFlags(command)
	command.RunE = app.runs(func(ctx context.Context, names []string) error {
		return app.withClientAndAdmin(ctx, func(client *kgo.Client, admin *kadm.Client) error {
			queues, err := describeQueues(ctx, client, admin, names)
			for _, q := range queues {
				if err == nil && addDetails != nil {
					err = addDetails(q, ctx, client)
				}
			}
			if err != nil {
				return err
			}
			return app.print(queues, func() {
				if len(queues) == 0 {
					fmt.Fprintln(app.errorOutput, "there are no queues yet:",
						cmp.Or(clusterstatus.ExplainPending(ctx, client, meta.FeatureQueues), "a queue is created by its first worker"))
					return
				}
				forPeople(queues)
				for _, q := range queues {
					app.warnAboutQueue(q)
				}
			})
		})
	})
}

func isQueue(g kadm.ListedGroup) bool { return strings.EqualFold(g.GroupType, queueadmin.GroupType) }

// notAQueue is the failure for a consumer group that was named as a queue.
func notAQueue(group string) error {
	return &failure{exitRefused, fmt.Errorf("group %q is a consumer group, not a queue", group), "see: ringlog group describe " + printable(group)}
}

// listedConsumerGroups is listedGroups without queues. Naming one is an error.
func listedConsumerGroups(ctx context.Context, admin *kadm.Client, names []string) ([]kadm.ListedGroup, error) {
	listed, err := listedGroups(ctx, admin, names)
	if at := slices.IndexFunc(listed, isQueue); at >= 0 && len(names) > 0 {
		return nil, notAConsumerGroup(listed[at].Group)
	}
	return slices.DeleteFunc(listed, isQueue), err
}

func notAConsumerGroup(group string) error {
	return &failure{exitRefused, fmt.Errorf("group %q is a queue, which has no committed offsets", group), "see: ringlog queue --help"}
}

func describeQueues(ctx context.Context, client *kgo.Client, admin *kadm.Client, names []string) ([]*queueadmin.Queue, error) {
	listed, err := listedGroups(ctx, admin, names)
	queues := []*queueadmin.Queue{}
	for _, g := range listed {
		if isQueue(g) {
			q, err := queueadmin.Describe(ctx, client, g.Group)
			if len(names) == 0 && errors.Is(err, kerr.GroupIDNotFound) {
				continue // deleted since the listing
			}
			if err != nil {
				return nil, groupFailure(g.Group, err)
			}
			queues = append(queues, q)
		} else if len(names) > 0 {
			return nil, notAQueue(g.Group)
		}
	}
	return queues, err
}

func backlogCells(b queueadmin.Backlog) []string {
	cells := []string{known(b.Lag), "-", "-", "-", "-", "-"}
	if b.Counts != nil {
		cells[1], cells[2], cells[3], cells[4] = known(&b.Waiting), known(&b.InFlight), known(&b.BackedOff), known(&b.Dead)
	}
	if b.OldestSeconds != nil {
		cells[5] = roundDuration(*b.OldestSeconds)
	}
	return cells
}

func (app *application) printQueue(q *queueadmin.Queue) {
	fmt.Fprintf(app.output, "queue %s: %s, %s, dead-letter topic: %s\n", printable(q.Group), q.State, count(len(q.Workers), "worker"), printable(cmp.Or(q.DeadLetterTopic, "none")))
	if q.Defaults == meta.QueueDefaultsUndecided.String() {
		fmt.Fprintf(app.output, "defaults: %s (the first worker decides)\n", q.Defaults)
	} else if q.Defaults != "" {
		fmt.Fprintf(app.output, "defaults: %s\n", printable(q.Defaults))
	}
	if len(q.Settings) > 0 {
		fmt.Fprintf(app.output, "in effect: %s\n", escapeControls(q.Settings.String()))
	}
	partitions := [][]string{append([]string{"TOPIC", "PARTITION", "START"}, backlogHeadings...)}
	for _, p := range q.Partitions {
		partitions = append(partitions, append([]string{p.Topic, strconv.Itoa(int(p.Partition)), known(p.Start)}, backlogCells(p.Backlog)...))
	}
	workers := [][]string{{"WORKER", "CLIENT", "HOST", "TOPICS", "PARTITIONS"}}
	for _, w := range q.Workers {
		workers = append(workers, []string{w.Member, w.Client, w.Host, strings.Join(w.Topics, ","), strconv.Itoa(w.Partitions)})
	}
	for _, rows := range [][][]string{partitions, workers} {
		if len(rows) > 1 {
			fmt.Fprintln(app.output)
			table(app.output, rows)
		}
	}
}

// warnAboutQueue prints what the tables cannot show.
func (app *application) warnAboutQueue(q *queueadmin.Queue) {
	for _, p := range q.Partitions {
		warn := func(format string, arguments ...any) {
			fmt.Fprintf(app.errorOutput, "warning: queue %s, %s-%d: %s\n", printable(q.Group), p.Topic, p.Partition, escapeControls(fmt.Sprintf(format, arguments...)))
		}
		if p.Error != "" {
			warn("not counted: %s", p.Error)
		}
		if p.DeadLetterWarning != "" {
			warn("%s", p.DeadLetterWarning)
		}
		if p.DeadLetterError != "" {
			warn("dead letters cannot be written and are being retried: %s", p.DeadLetterError)
		}
		if p.Counts != nil && p.Lost > 0 {
			warn("retention, a trim or a loss in the log removed %s", count(int(p.Lost), "unfinished record"))
		}
		if p.Counts != nil && p.DeadRemoved > 0 {
			warn("retention, a trim or compaction removed %s", count(int(p.DeadRemoved), "dead job"))
		}
	}
	if q.Counts != nil && q.Lost > 0 && q.DeadLetterTopic != "" {
		fmt.Fprintln(app.errorOutput, lostJobsHint(q.Group))
	}
}

// isRinglogQueueDefault reports whether a group has a value in which Ringlog's defaults differ from Kafka's.
func isRinglogQueueDefault(r configReport) bool {
	key, known := meta.GroupConfigKey(r.Name)
	return known && meta.DependsOnQueueDefaults(key) && textOf(r.Value) != key.Default
}
