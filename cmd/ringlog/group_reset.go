package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/group/offsetreset"
	"ringlog/internal/base/seek"
)

// resetFlags are the flags that group reset and queue reset share.
type resetFlags struct {
	topics  []string // NAME or NAME:0,2
	to      string
	execute bool
}

func newGroupReset(app *application) *cobra.Command {
	var reset resetFlags
	var shift int64
	var file string
	command := &cobra.Command{
		Use:   "reset GROUP",
		Short: "Reset the committed offsets of a consumer group",
		Long: `Set the committed offsets of a consumer group that has no active members. This
is a dry run unless --execute is given. Offsets outside the log are clamped to
its start or end. -N and shifts count committed records, not offsets.

` + positionHelp + ` --to +N is --shift N.

--from-file reads the output of group export, kafka-consumer-groups --export and
rpk: rows of [group,]topic,partition,offset separated by commas, semicolons, tabs
or spaces. An optional heading row may name the columns in any order.`,
		Example: `  ringlog group reset billing --to beginning
  ringlog group reset billing --topic orders --to 2026-05-01T12:00:00Z --execute
  ringlog group reset billing --topic orders:0,3 --to 2h --execute
  ringlog group reset billing --shift -1000 --execute
  ringlog group reset billing --from-file offsets.csv --execute`,
		Args: exactly("GROUP"),
	}
	app.clientFlags(command)
	flags := command.Flags()
	flags.StringArrayVar(&reset.topics, "topic", nil, "only this `topic`, or topic:0,2 for some of its partitions; may be repeated (default all that the group has committed)")
	flags.StringVar(&reset.to, "to", "", "`position` to move to")
	flags.Int64Var(&shift, "shift", 0, "number of `records` to shift the offsets by; negative moves back")
	flags.StringVar(&file, "from-file", "", "`file` of lines topic,partition,offset")
	flags.BoolVar(&reset.execute, "execute", false, "write the offsets; without it nothing is changed")
	command.RunE = app.runs(func(ctx context.Context, arguments []string) error {
		ways := 0
		for _, name := range []string{"to", "shift", "from-file"} {
			if command.Flags().Changed(name) {
				ways++
			}
		}
		if ways != 1 {
			return usageErrorf("give one of --to, --shift and --from-file")
		}
		request, err := app.resetRequest(reset, command.Flags().Changed("to"))
		switch {
		case err != nil:
		case command.Flags().Changed("shift"):
			request.Shift = &shift
		case command.Flags().Changed("to"):
		case len(reset.topics) > 0:
			err = usageErrorf("--from-file names the partitions itself: leave --topic out")
		default:
			request.Rows, err = readOffsetsFile(file, arguments[0])
		}
		if err != nil {
			return err
		}
		return app.withClientAndAdmin(ctx, func(client *kgo.Client, admin *kadm.Client) error {
			request.Walk = kafkaWalker(client, readCommitted)
			return app.resetGroup(ctx, admin, arguments[0], request, reset.execute)
		})
	})
	return command
}

func (app *application) resetRequest(flags resetFlags, hasTarget bool) (r offsetreset.Request, err error) {
	if r.Rows, err = offsetreset.Select(flags.topics); err != nil {
		return r, usageErrorf("--topic %w", err)
	}
	if shift, relative := offsetreset.ParseAdvance(flags.to); relative {
		r.Shift = &shift
	} else if hasTarget {
		r.To = new(seek.Position)
		*r.To, err = app.pastPosition("--to", flags.to)
	}
	return r, err
}

func (app *application) resetGroup(ctx context.Context, admin *kadm.Client, id string, request offsetreset.Request, execute bool) error {
	app.awaitCoordinators(ctx, admin, id)
	listed, err := admin.ListGroups(ctx)
	if err != nil {
		return fmt.Errorf("listing groups: %w", err)
	}
	described, exists := listed[id]
	if isQueue(described) {
		return notAConsumerGroup(id)
	}
	commits, err := fetchCommits(ctx, admin, id)
	if err != nil {
		return err
	}
	group := offsetreset.Group{ID: id, Exists: exists, Active: exists && hasMembers(described.State)}
	for _, commit := range commits.Sorted() {
		if commit.At >= 0 {
			group.Add(commit.Topic, commit.Partition, commit.At)
		}
	}
	plan, err := offsetreset.New(ctx, kafkaLogs{admin}, group, request)
	if err == nil && execute {
		err = admin.CommitAllOffsets(ctx, id, plannedOffsets(plan))
	}
	if err != nil {
		return resetFailure(id, err)
	}
	plan.Executed = execute
	return app.print(plan, func() { app.printReset(plan) })
}

func plannedOffsets(plan *offsetreset.Plan) (offsets kadm.Offsets) {
	for _, row := range plan.Rows {
		offsets.AddOffset(row.Topic, row.Partition, row.To, -1)
	}
	return offsets
}

// resetFailure adds the exit code and the remedy.
func resetFailure(group string, err error) error {
	if f, is := errors.AsType[*failure](err); is {
		return &failure{f.code, err, f.hint}
	}
	var missing offsetreset.NoPartition
	switch {
	case errors.Is(err, offsetreset.ErrActive):
		return &failure{exitRefused, err, "stop the members first; to list them: ringlog group describe " + printable(group)}
	case errors.Is(err, kerr.UnknownMemberID), errors.Is(err, kerr.RebalanceInProgress):
		return &failure{exitRefused, fmt.Errorf("members joined group %q during the reset", group), "stop them and try again"}
	case errors.Is(err, offsetreset.ErrNoOffsets):
		return &failure{exitNotFound, err, "choose topics with --topic TOPIC"}
	case errors.Is(err, offsetreset.ErrNoShift):
		return &failure{exitNotFound, err, "set a position with --to"}
	case errors.As(err, &missing):
		return &failure{exitNotFound, err, "list partitions: ringlog topic describe " + missing.Topic}
	case errors.Is(err, offsetreset.ErrTwice):
		return usageErrorf("%w", err)
	}
	return groupFailure(group, err)
}

// kafkaLogs implements offsetreset.Logs.
type kafkaLogs struct{ admin *kadm.Client }

func (k kafkaLogs) Partitions(ctx context.Context, topic string) (int, error) {
	partitions, err := partitionsOf(ctx, k.admin, topic)
	return len(partitions), err
}

func (k kafkaLogs) Describe(ctx context.Context, topic string, partitions []int32, to seek.Position) (logs []offsetreset.Log, err error) {
	if to.Kind != seek.Time { // the plan places the others, and accepts an offset outside the log
		to = seek.Position{Kind: seek.Beginning}
	}
	spans, err := resolveSpans(ctx, k.admin, topic, partitions, to, seek.Position{Kind: seek.End}, readUncommitted)
	for i := 0; err == nil && i < len(partitions); i++ {
		s := spans[partitions[i]]
		logs = append(logs, offsetreset.Log{Start: s.logStart, End: s.logEnd, ByTime: s.next})
	}
	return logs, err
}

func (app *application) printReset(r *offsetreset.Plan) {
	rows := [][]string{{"TOPIC", "PARTITION", "FROM", "TO", "CHANGE", "NOTE"}}
	for _, p := range r.Rows {
		change, note := "-", ""
		if p.From != nil {
			change = fmt.Sprintf("%+d", p.To-*p.From)
		}
		if p.Asked != nil {
			note = fmt.Sprintf("%d is not in the log (earliest %d, latest %d)", *p.Asked, p.Earliest, p.Latest)
		} else if p.Estimated {
			note = estimatedNote
		}
		rows = append(rows, []string{p.Topic, strconv.Itoa(int(p.Partition)), known(p.From), strconv.FormatInt(p.To, 10), change, note})
	}
	table(app.output, rows)
	for _, topic := range slices.Sorted(maps.Keys(r.LeftOut)) {
		fmt.Fprintf(app.errorOutput, "%s of %s skipped: the group has no committed offset there, so auto.offset.reset applies.\n"+
			"  to reset all partitions: --topic %s --to POSITION\n", count(len(r.LeftOut[topic]), "partition"), topic, topic)
	}
	switch {
	case r.New && r.Executed:
		fmt.Fprintf(app.errorOutput, "group %s is new: its consumers will start at these offsets\n", printable(r.Group))
	case r.New:
		fmt.Fprintf(app.errorOutput, "group %q does not exist and would be created; list groups: ringlog group list\n", r.Group)
	}
	if !r.Executed {
		fmt.Fprintln(app.errorOutput, "nothing was changed: to write this, add --execute")
	}
}
