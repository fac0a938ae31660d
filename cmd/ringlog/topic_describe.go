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
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/readable"
	"ringlog/internal/base/bulk"
)

// topicDescription is all that a broker tells of a topic.
type topicDescription struct {
	Topic      string                 `json:"topic"`
	ID         string                 `json:"id"`
	Internal   bool                   `json:"internal"`
	Partitions []partitionDescription `json:"partitions"`
	Configs    []configDescription    `json:"configs"` // what differs from the defaults, or all
	// RecordAge is null when time alone deletes no record.
	RecordAge *recordAge `json:"record_age"`
	// RetentionBytes is the size of a partition above which its oldest records are deleted, whatever their age; null when none is too large.
	RetentionBytes *int64 `json:"retention_bytes"`
}

type partitionDescription struct {
	Partition     int32   `json:"partition"`
	Leader        int32   `json:"leader"` // -1: none
	LeaderEpoch   int32   `json:"leader_epoch"`
	Replicas      []int32 `json:"replicas"`
	InSync        []int32 `json:"in_sync"`
	StartOffset   int64   `json:"start_offset"`   // first offset that can be read
	HighWatermark int64   `json:"high_watermark"` // one past the last that can be read
	Error         string  `json:"error,omitempty"`
	// Unconfirmed is set, with Error, if the offsets are readable but another leader may have committed more.
	Unconfirmed bool `json:"unconfirmed,omitempty"`
	// LocalStartOffset is set on tiered topics: older records are in tiered storage only.
	LocalStartOffset *int64 `json:"local_start_offset,omitempty"`
}

type configDescription struct {
	Name   string `json:"name"`
	Value  string `json:"value"`
	Source string `json:"source"`
}

func newTopicDescribe(app *application) *cobra.Command {
	var allConfigs bool
	command := &cobra.Command{
		Use:   "describe [TOPIC...]",
		Short: "Show a topic's partitions, offsets and configuration",
		Long: `Show the partitions, offsets, configuration and effective retention of the given
topics, or of all.

Retention deletes whole segments, so a record can outlive retention.ms by up to
segment.ms, even on an idle topic. To make retention.ms an upper bound, set
ringlog.retention.strict=true.`,
		Example: `  ringlog topic describe orders
  ringlog topic describe orders --all-configs --json`,
		Args: cobra.ArbitraryArgs,
	}
	app.clientFlags(command)
	command.Flags().BoolVarP(&allConfigs, "all-configs", "a", false, "show defaults too")
	command.RunE = app.runs(func(ctx context.Context, topics []string) error {
		return app.withClientAndAdmin(ctx, func(client *kgo.Client, admin *kadm.Client) error {
			descriptions, err := describeTopics(ctx, client, admin, topics, allConfigs)
			if err != nil {
				return err
			}
			return app.print(descriptions, func() {
				if len(descriptions) == 0 {
					fmt.Fprintln(app.errorOutput, noTopics)
				}
				for i, description := range descriptions {
					if i > 0 {
						fmt.Fprintln(app.output)
					}
					app.printTopic(description)
				}
			})
		})
	})
	return command
}

// describeTopics describes the named topics or, without names, all that are not deleted meanwhile.
func describeTopics(ctx context.Context, client *kgo.Client, admin *kadm.Client, topics []string, allConfigs bool) ([]topicDescription, error) {
	details, err := admin.ListTopicsWithInternal(ctx, topics...)
	if err != nil {
		return nil, fmt.Errorf("listing topics: %w", err)
	}
	named := len(topics) > 0
	if !named {
		details.FilterInternal()
		topics = details.Names()
	}
	if len(topics) == 0 {
		return []topicDescription{}, nil
	}
	for _, topic := range topics {
		if err := details[topic].Err; err != nil && (named || !bulk.IsDeleted(err)) {
			return nil, topicFailure(ctx, admin, topic, err)
		}
	}
	starts, startErr := admin.ListStartOffsets(ctx, topics...)
	ends, endErr := admin.ListEndOffsets(ctx, topics...)
	configs, configErr := bulk.TopicConfigs(ctx, admin, topics)
	if err := errors.Join(unlessPartial(startErr), unlessPartial(endErr), configErr); err != nil {
		return nil, fmt.Errorf("fetching offsets and configuration: %w", err)
	}
	descriptions := make([]topicDescription, 0, len(topics))
	for _, topic := range topics {
		detail := details[topic]
		description := topicDescription{Topic: topic, ID: topicID(detail.ID), Internal: detail.IsInternal}
		unconfirmed := readable.Fill(ctx, client, ends, readable.Query{Topic: topic, Timestamp: readable.End})
		for _, p := range detail.Partitions.Sorted() {
			partition := describePartition(p, starts, ends)
			if partition.Error == "" && slices.Contains(unconfirmed, p.Partition) {
				partition.Unconfirmed, partition.Error = true, inWords(kerr.OffsetNotAvailable)
			}
			description.Partitions = append(description.Partitions, partition)
		}
		description.Configs, err = describeConfigs(configs, topic, allConfigs)
		if !named && bulk.IsDeleted(err) {
			continue
		}
		if err != nil {
			return nil, err
		}
		if resource, err := configs.On(topic, nil); err == nil && len(detail.Partitions) > 0 {
			description.RecordAge, description.RetentionBytes = ageOfRecords(ctx, admin, resource, detail.Partitions[0].Leader)
			addLocalStarts(ctx, admin, resource, description.Partitions)
		}
		descriptions = append(descriptions, description)
	}
	return descriptions, nil
}

func addLocalStarts(ctx context.Context, admin *kadm.Client, topic kadm.ResourceConfig, partitions []partitionDescription) {
	if !slices.ContainsFunc(topic.Configs, func(c kadm.Config) bool {
		return c.Key == "remote.storage.enable" && strings.EqualFold(c.MaybeValue(), "true")
	}) {
		return
	}
	starts, _ := admin.ListLocalLogStartOffsets(ctx, topic.Name) // failed leaders are already shown
	for i := range partitions {
		if start, ok := starts.Lookup(topic.Name, partitions[i].Partition); ok && start.Err == nil {
			partitions[i].LocalStartOffset = &start.Offset
		}
	}
}

// unlessPartial drops the failures of single leaders, which are shown with their partitions.
func unlessPartial(err error) error {
	if _, partial := errors.AsType[*kadm.ShardErrors](err); partial {
		return nil
	}
	return err
}

func describePartition(p kadm.PartitionDetail, starts, ends kadm.ListedOffsets) partitionDescription {
	description := partitionDescription{
		Partition: p.Partition, Leader: p.Leader, LeaderEpoch: p.LeaderEpoch,
		Replicas: p.Replicas, InSync: p.ISR, StartOffset: -1, HighWatermark: -1,
	}
	start, hasStart := starts.Lookup(p.Topic, p.Partition)
	end, hasEnd := ends.Lookup(p.Topic, p.Partition)
	if err := cmp.Or(p.Err, start.Err, end.Err); err != nil { // one is enough: a log that is offline has the same for all
		description.Error = inWords(err)
		return description
	}
	if !hasStart || !hasEnd {
		description.Error = "no response from the leader"
		return description
	}
	description.StartOffset, description.HighWatermark = start.Offset, end.Offset
	return description
}

func describeConfigs(configs kadm.ResourceConfigs, topic string, all bool) ([]configDescription, error) {
	resource, err := configs.On(topic, nil)
	if err != nil {
		return nil, fmt.Errorf("configuration of topic %q: %w", topic, err)
	}
	if resource.Err != nil {
		return nil, fmt.Errorf("configuration of topic %q: %w", topic, brokerError(resource.Err, resource.ErrMessage))
	}
	descriptions := []configDescription{}
	for _, config := range resource.Configs {
		if all || config.Source == kmsg.ConfigSourceDynamicTopicConfig {
			descriptions = append(descriptions, configDescription{config.Key, config.MaybeValue(), strings.ToLower(config.Source.String())})
		}
	}
	slices.SortFunc(descriptions, func(a, b configDescription) int { return strings.Compare(a.Name, b.Name) })
	return descriptions, nil
}

func (app *application) printTopic(topic topicDescription) {
	fmt.Fprintf(app.output, "%s (%s)\n", topic.Topic, topic.ID)
	for _, config := range topic.Configs {
		fmt.Fprintf(app.output, "  %s=%s\n", config.Name, config.Value)
	}
	fmt.Fprintf(app.output, "  %s\n", topic.RecordAge)
	if topic.RetentionBytes != nil {
		fmt.Fprintf(app.output, "  unless a partition exceeds %d bytes (retention.bytes)\n", *topic.RetentionBytes)
	}
	rows := [][]string{{"PARTITION", "LEADER", "EPOCH", "REPLICAS", "IN SYNC", "START", "HIGH WATERMARK"}}
	if slices.ContainsFunc(topic.Partitions, func(p partitionDescription) bool { return p.LocalStartOffset != nil }) {
		rows[0] = append(rows[0], "LOCAL START")
	}
	for _, p := range topic.Partitions {
		leader := strconv.Itoa(int(p.Leader))
		if p.Leader < 0 {
			leader = "none"
		}
		row := []string{strconv.Itoa(int(p.Partition)), leader, strconv.Itoa(int(p.LeaderEpoch)), joinNumbers(p.Replicas), joinNumbers(p.InSync)}
		if p.Unconfirmed {
			row = append(row, strconv.FormatInt(p.StartOffset, 10), fmt.Sprint(p.HighWatermark, " (unconfirmed)"))
		} else if p.Error != "" {
			row = append(row, p.Error)
		} else {
			row = append(row, strconv.FormatInt(p.StartOffset, 10), strconv.FormatInt(p.HighWatermark, 10))
		}
		if p.Error == "" && p.LocalStartOffset != nil {
			row = append(row, strconv.FormatInt(*p.LocalStartOffset, 10))
		}
		rows = append(rows, row)
	}
	table(app.output, rows)
}
