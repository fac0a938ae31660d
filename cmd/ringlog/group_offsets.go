package main

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"ringlog/group/offsetreset"
)

// groupOffset is one offset of a group.
type groupOffset struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
}

const topicSelectorUsage = "`topic`, or topic:0,2 for some of its partitions; may be repeated"

func newGroupExport(app *application) *cobra.Command {
	command := &cobra.Command{
		Use:   "export GROUP",
		Short: "Print a group's committed offsets as CSV",
		Long: `Print a group's committed offsets as topic,partition,offset. Both group reset
--from-file and kafka-consumer-groups read this format.`,
		Example: "  ringlog group export billing > offsets.csv",
		Args:    exactly("GROUP"),
	}
	app.clientFlags(command)
	topics := command.Flags().StringArrayP("topic", "t", nil, "only this "+topicSelectorUsage)
	command.RunE = app.runs(func(ctx context.Context, arguments []string) error {
		return app.withAdmin(ctx, func(admin *kadm.Client) error {
			offsets, err := selectOffsets(ctx, admin, arguments[0], *topics)
			if err != nil {
				return err
			}
			return app.print(offsets, func() {
				for _, o := range offsets {
					fmt.Fprintf(app.output, "%s,%d,%d\n", o.Topic, o.Partition, o.Offset)
				}
			})
		})
	})
	return command
}

func newGroupOffsetDelete(app *application) *cobra.Command {
	command := &cobra.Command{
		Use:     "offset-delete GROUP",
		Aliases: []string{"delete-offsets"},
		Short:   "Delete a group's committed offsets for some topics",
		Long: `Delete a group's committed offsets for some topics or partitions. The broker
rejects this for a topic that a member of the group subscribes to. On a terminal,
asks for confirmation.`,
		Example: "  ringlog group offset-delete billing --topic orders:0,2",
		Args:    exactly("GROUP"),
	}
	app.clientFlags(command)
	topics := command.Flags().StringArrayP("topic", "t", nil, topicSelectorUsage)
	yes := command.Flags().BoolP("yes", "y", false, "do not ask for confirmation")
	command.RunE = app.runs(func(ctx context.Context, arguments []string) error {
		if len(*topics) == 0 {
			return usageErrorf("--topic is required; to delete all offsets, use ringlog group delete")
		}
		return app.withAdmin(ctx, func(admin *kadm.Client) error { return app.deleteOffsets(ctx, admin, arguments[0], *topics, *yes) })
	})
	return command
}

func (app *application) deleteOffsets(ctx context.Context, admin *kadm.Client, group string, topics []string, yes bool) error {
	offsets, err := selectOffsets(ctx, admin, group, topics)
	if err != nil {
		return err
	}
	if app.interactive && !yes {
		fmt.Fprintf(app.errorOutput, "This deletes %s of group %s.\n", count(len(offsets), "committed offset"), printable(group))
		if err := app.confirmLossOfOffsets(ctx); err != nil {
			return err
		}
	}
	var partitions kadm.TopicsSet
	for _, o := range offsets {
		partitions.Add(o.Topic, o.Partition)
	}
	responses, err := admin.DeleteOffsets(ctx, group, partitions)
	if err != nil {
		return groupFailure(group, err)
	}
	deleted := slices.DeleteFunc(offsets, func(o groupOffset) bool {
		rejection := responses[o.Topic][o.Partition]
		if rejection != nil && err == nil {
			err = fmt.Errorf("deleting the offset of %s, partition %d: %w", o.Topic, o.Partition, rejection)
		}
		return rejection != nil
	})
	return errors.Join(err, app.print(deleted, func() {
		for _, o := range deleted {
			fmt.Fprintf(app.output, "deleted offset %d of %s, partition %d\n", o.Offset, o.Topic, o.Partition)
		}
	}))
}

// selectOffsets returns a group's offsets that match any selector, or all without selectors.
func selectOffsets(ctx context.Context, admin *kadm.Client, group string, selectors []string) ([]groupOffset, error) {
	if _, err := listedConsumerGroups(ctx, admin, []string{group}); err != nil {
		return nil, err
	}
	commits, err := fetchCommits(ctx, admin, group)
	if err != nil {
		return nil, err
	}
	selected := make(map[topicPartition]bool)
	for _, selector := range selectors {
		topic, only, err := offsetreset.ParseSelector(selector)
		if err != nil {
			return nil, usageErrorf("--topic %w", err)
		}
		found := false
		for partition := range commits[topic] {
			if len(only) == 0 || slices.Contains(only, partition) {
				selected[topicPartition{topic, partition}], found = true, true
			}
		}
		if !found {
			return nil, &failure{code: exitNotFound, cause: fmt.Errorf("group %q has no committed offset for %q", group, selector)}
		}
	}
	offsets := []groupOffset{}
	for _, c := range commits.Sorted() {
		if c.At >= 0 && (len(selectors) == 0 || selected[topicPartition{c.Topic, c.Partition}]) {
			offsets = append(offsets, groupOffset{c.Topic, c.Partition, c.At})
		}
	}
	return offsets, nil
}

func fetchCommits(ctx context.Context, admin *kadm.Client, group string) (kadm.OffsetResponses, error) {
	commits, err := admin.FetchOffsets(ctx, group)
	if err == nil {
		err = commits.Error()
	}
	if err != nil {
		return nil, groupFailure(group, err)
	}
	return commits, nil
}
