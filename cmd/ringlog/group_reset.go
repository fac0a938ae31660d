package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// groupReset is what one `group reset` asks for.
type groupReset struct {
	topics  []string // NAME or NAME:0,2; none is all that the group has committed
	to      string
	target  position // to, parsed
	shift   int64
	file    string
	execute bool
}

// resetReport is what a reset does to a group, or would.
type resetReport struct {
	Group string `json:"group"`
	// Executed says that it was written; else it was only worked out.
	Executed bool `json:"executed"`
	// New says that there was no such group: it may be a name that was misspelt.
	New        bool          `json:"new,omitempty"`
	Partitions []resetOffset `json:"partitions"`
	// LeftOut are partitions of the same topics that the group has committed nothing in, by topic, when no --topic named any.
	LeftOut map[string][]int32 `json:"left_out,omitempty"`
}

// resetOffset is one partition of a reset.
type resetOffset struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	From      *int64 `json:"from"` // what is committed now; null is nothing
	To        int64  `json:"to"`
	// Earliest and Latest are the offsets that the log begins with and goes on with.
	Earliest int64 `json:"earliest"`
	Latest   int64 `json:"latest"`
	// Asked is what was asked for, where the log does not hold it.
	Asked *int64 `json:"asked,omitempty"`

	line int // in --from-file
}

func newGroupReset(app *application) *cobra.Command {
	var reset groupReset
	command := &cobra.Command{
		Use:   "reset GROUP",
		Short: "Reset the committed offsets of a consumer group",
		Long: `Set the committed offsets of a consumer group that has no active members. This
is a dry run unless --execute is given. Offsets outside the log are clamped to
its start or end.

` + positionHelp + `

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
	flags.Int64Var(&reset.shift, "shift", 0, "number of `records` to shift the offsets by; negative moves back")
	flags.StringVar(&reset.file, "from-file", "", "`file` of lines topic,partition,offset")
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
		if reset.file != "" && len(reset.topics) > 0 {
			return usageErrorf("--from-file names the partitions itself: leave --topic out")
		}
		if command.Flags().Changed("to") {
			var err error
			if reset.target, err = app.position("--to", reset.to); err != nil {
				return err
			}
		}
		return app.withAdmin(ctx, func(admin *kadm.Client) error { return app.resetGroup(ctx, admin, arguments[0], &reset) })
	})
	return command
}

func (app *application) resetGroup(ctx context.Context, admin *kadm.Client, group string, reset *groupReset) error {
	isNew, err := mayReset(ctx, admin, group)
	if err != nil {
		return err
	}
	commits, err := admin.FetchOffsets(ctx, group)
	if err != nil {
		return groupFailure(group, err)
	}
	report := resetReport{Group: group, New: isNew, Partitions: []resetOffset{}}
	if reset.file != "" {
		err = report.fromFile(ctx, admin, reset.file)
	} else {
		err = report.wanted(ctx, admin, commits, reset)
	}
	if err != nil {
		return err
	}
	if len(report.Partitions) == 0 {
		return &failure{exitNotFound, fmt.Errorf("group %q has committed nothing", group), "choose topics with --topic TOPIC"}
	}
	if err := report.bound(ctx, admin, commits); err != nil {
		return err
	}
	if reset.file != "" || len(reset.topics) > 0 {
		report.LeftOut = nil // as it was asked for
	}
	if reset.execute {
		if err := report.write(ctx, admin); err != nil {
			return err
		}
	}
	return app.print(report, func() { app.printReset(&report) })
}

// mayReset makes sure that the group has no members. One that is not there yet may get offsets, and is new.
func mayReset(ctx context.Context, admin *kadm.Client, group string) (isNew bool, err error) {
	listed, err := admin.ListGroups(ctx)
	if err != nil {
		return false, fmt.Errorf("listing groups: %w", err)
	}
	switch g, ok := listed[group]; {
	case isQueue(g):
		return false, notAConsumerGroup(group)
	case !ok, !hasMembers(g.State):
		return !ok, nil
	default:
		return false, &failure{exitRefused, fmt.Errorf("cannot reset offsets: group %q is %s, and active members would overwrite them", group, g.State),
			fmt.Sprintf("stop the members first; to list them: ringlog group describe %s", printable(group))}
	}
}

// wanted works out the partitions that --topic names, and where --to or --shift puts them.
func (r *resetReport) wanted(ctx context.Context, admin *kadm.Client, commits kadm.OffsetResponses, reset *groupReset) error {
	topics := reset.topics
	if len(topics) == 0 {
		for topic, partitions := range commits {
			for partition := range partitions {
				topics = append(topics, topic+":"+strconv.Itoa(int(partition)))
			}
		}
	}
	for _, text := range topics {
		topic, only, err := parseTopicPartitions(text)
		if err != nil {
			return err
		}
		if len(only) == 0 {
			if only, err = partitionsOf(ctx, admin, topic); err != nil {
				return err
			}
		}
		for _, partition := range only {
			offset := resetOffset{Topic: topic, Partition: partition}
			if reset.to == "" {
				commit, ok := commits.Lookup(topic, partition)
				if !ok || commit.At < 0 {
					return &failure{exitNotFound, fmt.Errorf("group %q has no committed offset to shift in partition %d of %q", r.Group, partition, topic),
						"set a position with --to"}
				}
				offset.To = commit.At + reset.shift
			}
			r.Partitions = append(r.Partitions, offset)
		}
	}
	if reset.to == "" {
		return nil
	}
	return r.moveTo(ctx, admin, reset.target)
}

// moveTo asks what a position means in each partition.
func (r *resetReport) moveTo(ctx context.Context, admin *kadm.Client, to position) error {
	topics := r.topics()
	starts, err := admin.ListStartOffsets(ctx, topics...)
	if err != nil {
		return fmt.Errorf("listing start offsets: %w", err)
	}
	ends, err := admin.ListEndOffsets(ctx, topics...)
	if err != nil {
		return fmt.Errorf("listing end offsets: %w", err)
	}
	times := kadm.ListedOffsets{}
	if to.kind == positionTime {
		if times, err = admin.ListOffsetsAfterMilli(ctx, max(to.at.UnixMilli(), 0), topics...); err != nil {
			return fmt.Errorf("listing offsets by timestamp: %w", err)
		}
	}
	for i := range r.Partitions {
		p := &r.Partitions[i]
		start, end := starts[p.Topic][p.Partition], ends[p.Topic][p.Partition]
		time := times[p.Topic][p.Partition]
		if err := cmp.Or(start.Err, end.Err, time.Err); err != nil {
			return topicFailure(ctx, admin, p.Topic, err)
		}
		p.To = to.offset(start.Offset, end.Offset, time.Offset)
	}
	return nil
}

func (r *resetReport) topics() (topics []string) {
	for _, p := range r.Partitions {
		topics = append(topics, p.Topic)
	}
	slices.Sort(topics)
	return slices.Compact(topics)
}

// bound notes what is committed now, and moves what the logs do not hold to where they begin or end.
func (r *resetReport) bound(ctx context.Context, admin *kadm.Client, commits kadm.OffsetResponses) error {
	slices.SortFunc(r.Partitions, func(a, b resetOffset) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	starts, err := admin.ListStartOffsets(ctx, r.topics()...)
	if err != nil {
		return fmt.Errorf("listing start offsets: %w", err)
	}
	ends, err := admin.ListEndOffsets(ctx, r.topics()...)
	if err != nil {
		return fmt.Errorf("listing end offsets: %w", err)
	}
	for i := range r.Partitions {
		p := &r.Partitions[i]
		if i > 0 && p.Topic == r.Partitions[i-1].Topic && p.Partition == r.Partitions[i-1].Partition {
			return usageErrorf("partition %d of %q is named twice", p.Partition, p.Topic)
		}
		start, ok := starts.Lookup(p.Topic, p.Partition)
		end, hasEnd := ends.Lookup(p.Topic, p.Partition)
		switch {
		case !ok, !hasEnd:
			return &failure{exitNotFound, fmt.Errorf("topic %q has no partition %d", p.Topic, p.Partition), "list partitions: ringlog topic describe " + p.Topic}
		case start.Err != nil, end.Err != nil:
			return topicFailure(ctx, admin, p.Topic, cmp.Or(start.Err, end.Err))
		}
		if commit, ok := commits.Lookup(p.Topic, p.Partition); ok && commit.At >= 0 {
			p.From = &commit.At
		}
		p.Earliest, p.Latest = start.Offset, end.Offset
		if bounded := min(max(p.To, start.Offset), end.Offset); bounded != p.To {
			asked := p.To
			p.To, p.Asked = bounded, &asked
		}
	}
	r.LeftOut = map[string][]int32{}
	for _, start := range starts.Offsets().Sorted() {
		if !slices.ContainsFunc(r.Partitions, func(p resetOffset) bool { return p.Topic == start.Topic && p.Partition == start.Partition }) {
			r.LeftOut[start.Topic] = append(r.LeftOut[start.Topic], start.Partition)
		}
	}
	return nil
}

// write commits the offsets.
func (r *resetReport) write(ctx context.Context, admin *kadm.Client) error {
	offsets := kadm.Offsets{}
	for _, p := range r.Partitions {
		offsets.AddOffset(p.Topic, p.Partition, p.To, -1)
	}
	responses, err := admin.CommitOffsets(ctx, r.Group, offsets)
	if err == nil {
		err = responses.Error()
	}
	if errors.Is(err, kerr.UnknownMemberID) || errors.Is(err, kerr.RebalanceInProgress) {
		return &failure{exitRefused, fmt.Errorf("members joined group %q during the reset", r.Group), "stop them and try again"}
	}
	if err != nil {
		return groupFailure(r.Group, err)
	}
	r.Executed = true
	return nil
}

// fromFile reads the offsets from a file and checks that their partitions exist.
func (r *resetReport) fromFile(ctx context.Context, admin *kadm.Client, name string) (err error) {
	if r.Partitions, err = readOffsetsFile(name, r.Group); err != nil {
		return err
	}
	partitions := make(map[string][]int32)
	for _, p := range r.Partitions {
		if partitions[p.Topic] == nil {
			if partitions[p.Topic], err = partitionsOf(ctx, admin, p.Topic); err != nil {
				return atLine(p.line, err)
			}
		}
		if int(p.Partition) >= len(partitions[p.Topic]) {
			return atLine(p.line, noPartition(p.Topic, p.Partition, partitions[p.Topic]))
		}
	}
	return nil
}

// parseTopicPartitions reads NAME or NAME:0,2.
func parseTopicPartitions(text string) (topic string, partitions []int32, err error) {
	topic, list, some := strings.Cut(text, ":") // no topic's name has a colon
	if topic == "" {
		return "", nil, usageErrorf("--topic %q names no topic", text)
	}
	if !some {
		return topic, nil, nil
	}
	for number := range strings.SplitSeq(list, ",") {
		partition, err := strconv.ParseInt(strings.TrimSpace(number), 10, 32)
		if err != nil || partition < 0 {
			return "", nil, usageErrorf("--topic %q: %q is not a partition number", text, number)
		}
		partitions = append(partitions, int32(partition))
	}
	return topic, partitions, nil
}

func (app *application) printReset(r *resetReport) {
	rows := [][]string{{"TOPIC", "PARTITION", "FROM", "TO", "CHANGE", "NOTE"}}
	for _, p := range r.Partitions {
		change, note := "-", ""
		if p.From != nil {
			change = fmt.Sprintf("%+d", p.To-*p.From)
		}
		if p.Asked != nil {
			note = fmt.Sprintf("%d is not in the log (earliest %d, latest %d)", *p.Asked, p.Earliest, p.Latest)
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
