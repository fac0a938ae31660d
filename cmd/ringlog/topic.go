package main

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/clusterstatus"
	"ringlog/admin/queueadmin"
	"ringlog/internal/base/reqtimeout"
	"ringlog/internal/base/units"
)

func newTopic(app *application) *cobra.Command {
	command := &cobra.Command{
		Use:   "topic",
		Short: "Create, list, describe, alter, trim and delete topics",
		Example: `  ringlog topic create orders --partitions 3
  ringlog topic describe orders`,
		Args: cobra.NoArgs,
		RunE: func(command *cobra.Command, _ []string) error { return command.Help() },
	}
	command.AddCommand(newTopicCreate(app), newTopicList(app), newTopicDescribe(app), newTopicAlter(app), newTopicTrim(app), newTopicAcceptGap(app), newTopicHot(app), newTopicDelete(app))
	return command
}

// withAdmin connects, runs a function with an admin client, and disconnects.
func (app *application) withAdmin(ctx context.Context, function func(admin *kadm.Client) error) error {
	return app.withClientAndAdmin(ctx, func(_ *kgo.Client, admin *kadm.Client) error { return function(admin) })
}

// withClientAndAdmin is withAdmin for a function that needs the client too.
func (app *application) withClientAndAdmin(ctx context.Context, function func(*kgo.Client, *kadm.Client) error) error {
	client, err := app.connect(ctx)
	if err != nil {
		return err
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	admin.SetTimeoutMillis(reqtimeout.Millis(app.timeout))
	return function(client, admin)
}

// topicOutcome is what happened to one topic.
type topicOutcome struct {
	Topic   string `json:"topic"`
	ID      string `json:"id,omitempty"`
	Outcome string `json:"outcome"` // created, exists, altered, would alter, deleted, absent, failed
	Error   string `json:"error,omitempty"`
	// Warning is what the topic will not do although it was done as asked.
	Warning string `json:"warning,omitempty"`
}

// withoutEnoughReplicas is the warning about a topic that can never have as many replicas in sync as it asks for; "" when
// it can. Kafka takes that without a word.
func withoutEnoughReplicas(minimum string, replicas int) string {
	if n, err := strconv.Atoi(strings.TrimSpace(minimum)); err != nil || replicas < 1 || n <= replicas {
		return ""
	}
	return fmt.Sprintf("min.insync.replicas is %s, and each partition has %s: acks=all waits for no more than that", minimum, count(replicas, "replica"))
}

// isClusterDefault reports whether a topic has inherited the min.insync.replicas that clusters have by default.
func isClusterDefault(minimum *kadm.Config) bool {
	return minimum.MaybeValue() == "2" && minimum.Source == kmsg.ConfigSourceStaticBrokerConfig
}

func newTopicCreate(app *application) *cobra.Command {
	var (
		partitions  int32
		replication int16
		configs     []string
		ifNotExists bool
	)
	command := &cobra.Command{
		Use:   "create TOPIC...",
		Short: "Create topics",
		Long: `Create topics and wait until they are usable. Omitted options use the broker's
defaults. Many topics are sent in batches of about 500 partitions; --timeout
applies to each 500, and progress is shown on standard error.`,
		Example: `  ringlog topic create orders --partitions 3
  ringlog topic create audit --set retention.ms=-1 --set max.message.bytes=4000000
  ringlog topic create clicks --set flush.messages=1000 --set flush.ms=200`,
		Args: atLeastOne("TOPIC"),
	}
	app.clientFlags(command)
	flags := command.Flags()
	flags.Int32VarP(&partitions, "partitions", "p", -1, "`number` of partitions; -1 is the broker's default")
	flags.Int16VarP(&replication, "replication-factor", "r", -1, "`number` of replicas of each partition; -1 is the broker's default")
	flags.StringArrayVar(&configs, "set", nil, "topic configuration as `name=value`; may be repeated")
	flags.BoolVar(&ifNotExists, "if-not-exists", false, "succeed if a topic already exists, even with other settings")
	command.RunE = app.runs(func(ctx context.Context, topics []string) error {
		values := map[string]*string{}
		for _, config := range configs {
			name, value, found := strings.Cut(config, "=")
			if !found || name == "" {
				return usageErrorf("--set %q is not name=value", config)
			}
			if values[name] != nil {
				return usageErrorf("configuration name %q is repeated", name)
			}
			value, err := units.EnteredSetting(name, value)
			if err != nil {
				return usageErrorf("%s: %w", name, err)
			}
			values[name] = &value
		}
		return app.withClientAndAdmin(ctx, func(client *kgo.Client, admin *kadm.Client) error {
			created, err := app.createInBatches(topics, partitions, func(batch []string, timeout time.Duration) (kadm.CreateTopicResponses, error) {
				admin.SetTimeoutMillis(int32(min(timeout.Milliseconds(), math.MaxInt32)))
				return admin.CreateTopics(ctx, partitions, replication, values, batch...)
			})
			if err != nil {
				return fmt.Errorf("creating topics: %w", err)
			}
			exists := func(topic string) bool { return ifNotExists && errors.Is(created[topic].Err, kerr.TopicAlreadyExists) }
			existing := slices.DeleteFunc(slices.Clone(topics), func(topic string) bool { return !exists(topic) })
			differences := wantedTopic{int(partitions), int(replication), values}.compare(ctx, admin, existing)
			return app.reportTopics(ctx, admin, topics, func(topic string) (topicOutcome, error) {
				response := created[topic]
				switch {
				case response.Err == nil:
					minimum := response.Configs["min.insync.replicas"]
					warning := withoutEnoughReplicas(minimum.MaybeValue(), int(response.ReplicationFactor))
					if warning != "" && isClusterDefault(&minimum) && clusterstatus.IsClusterOfOne(ctx, client) {
						warning = "" // it takes effect when the topic can have more replicas
					}
					return topicOutcome{Topic: topic, ID: topicID(response.ID), Outcome: "created", Warning: warning}, nil
				case exists(topic):
					return topicOutcome{Topic: topic, Outcome: "exists", Warning: differences[topic]}, nil
				}
				return topicOutcome{}, brokerError(response.Err, response.ErrMessage)
			})
		})
	})
	return command
}

func newTopicDelete(app *application) *cobra.Command {
	var ifExists, yes bool
	command := &cobra.Command{
		Use:   "delete TOPIC...",
		Short: "Delete topics with all their records",
		Long: `Delete topics and all their records. On a terminal, asks for confirmation if a
topic has records or gets the dead letters of a queue. Warns of the jobs that
queues still have in it.`,
		Example:    "  ringlog topic delete orders",
		Args:       atLeastOne("TOPIC"),
		SuggestFor: []string{"rm", "remove", "drop"},
	}
	app.clientFlags(command)
	command.Flags().BoolVar(&ifExists, "if-exists", false, "succeed if a topic does not exist")
	command.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation")
	command.RunE = app.runs(func(ctx context.Context, topics []string) error {
		return app.withClientAndAdmin(ctx, func(client *kgo.Client, admin *kadm.Client) error {
			warnings := queueadmin.WarnOfDeletion(ctx, client, topics...)
			for _, warning := range warnings {
				fmt.Fprintln(app.errorOutput, "warning:", warning)
			}
			if app.interactive && !yes {
				if err := app.confirmDeletion(ctx, client, admin, topics, len(warnings) > 0); err != nil {
					return err
				}
			}
			notice := holdNotice(ctx, client, topics...)
			deleted, err := admin.DeleteTopics(ctx, topics...)
			if err != nil {
				return fmt.Errorf("deleting topics: %w", err)
			}
			if slices.ContainsFunc(topics, func(topic string) bool { return deleted[topic].Err == nil }) {
				fmt.Fprint(app.errorOutput, notice)
			}
			return app.reportTopics(ctx, admin, topics, func(topic string) (topicOutcome, error) {
				response := deleted[topic]
				switch {
				case response.Err == nil:
					return topicOutcome{Topic: topic, Outcome: "deleted"}, nil
				case ifExists && isMissing(response.Err):
					return topicOutcome{Topic: topic, Outcome: "absent"}, nil
				}
				return topicOutcome{}, brokerError(response.Err, response.ErrMessage)
			})
		})
	})
	return command
}

// confirmDeletion says what goes with the topics, and asks whoever sits at the terminal. Without a warning, nobody is asked about empty topics, and
// what is not there is left to the broker to refuse. Scripts go on as they do with Kafka's own tools.
func (app *application) confirmDeletion(ctx context.Context, client *kgo.Client, admin *kadm.Client, topics []string, warned bool) error {
	offsets, err := recordsOfTopics(ctx, admin, topics)
	if err != nil {
		return err
	}
	if len(offsets) == 0 && !warned {
		return nil
	}
	readers, stateful, err := readersOfTopics(ctx, client)
	if err != nil {
		return err
	}
	for _, topic := range slices.Sorted(maps.Keys(offsets)) {
		fmt.Fprintf(app.errorOutput, "%s has up to %s", topic, count(int(offsets[topic]), "record"))
		if groups := readers[topic]; len(groups) > 0 {
			fmt.Fprintf(app.errorOutput, ", read by %s: %s", count(len(groups), "group"), joinGroups(groups))
		}
		if groups := stateful[topic]; len(groups) > 0 {
			fmt.Fprintf(app.errorOutput, ", needed by %s: %s", count(len(groups), "stateful streams group"), joinGroups(groups))
		}
		fmt.Fprintln(app.errorOutput, ".")
	}
	fmt.Fprint(app.errorOutput, "Deletion cannot be undone.")
	return app.goOn(ctx, "nothing was deleted")
}

// recordsOfTopics returns how many offsets each topic spans. It leaves out empty and missing topics.
func recordsOfTopics(ctx context.Context, admin *kadm.Client, topics []string) (map[string]int64, error) {
	starts, err := admin.ListStartOffsets(ctx, topics...)
	if err != nil {
		return nil, fmt.Errorf("listing start offsets: %w", err)
	}
	ends, err := admin.ListEndOffsets(ctx, topics...)
	if err != nil {
		return nil, fmt.Errorf("listing end offsets: %w", err)
	}
	offsets := map[string]int64{}
	ends.Each(func(end kadm.ListedOffset) {
		if start, ok := starts.Lookup(end.Topic, end.Partition); ok && start.Err == nil && end.Err == nil && end.Offset > start.Offset {
			offsets[end.Topic] += end.Offset - start.Offset
		}
	})
	return offsets, nil
}

// reportTopics prints what happened to each topic and fails with the first
// error, after the others were reported.
func (app *application) reportTopics(ctx context.Context, admin *kadm.Client, topics []string, outcomeOf func(topic string) (topicOutcome, error)) error {
	var (
		outcomes []topicOutcome
		first    error
	)
	for _, topic := range topics {
		outcome, err := outcomeOf(topic)
		if err != nil {
			outcome = topicOutcome{Topic: topic, Outcome: "failed", Error: inWords(err)}
			if first == nil {
				first = fmt.Errorf("topic %q: %w", topic, err)
				if isMissing(err) {
					first = topicFailure(ctx, admin, topic, err)
				}
			}
		}
		outcomes = append(outcomes, outcome)
	}
	err := app.print(outcomes, func() {
		for _, outcome := range outcomes {
			if outcome.Error == "" {
				fmt.Fprintf(app.output, "%s %s\n", outcome.Outcome, outcome.Topic)
			}
			app.printWarning(outcome)
		}
	})
	return errors.Join(first, err)
}

func (app *application) printWarning(outcome topicOutcome) {
	if outcome.Warning != "" {
		fmt.Fprintf(app.errorOutput, "warning: %s: %s\n", outcome.Topic, outcome.Warning)
	}
}

const noTopics = "There are no topics yet. Create one: ringlog topic create NAME"

// topicSummary is a topic in a list.
type topicSummary struct {
	Topic             string `json:"topic"`
	ID                string `json:"id"`
	Partitions        int    `json:"partitions"`
	ReplicationFactor int    `json:"replication_factor"`
	Internal          bool   `json:"internal"`
}

func newTopicList(app *application) *cobra.Command {
	var internal bool
	command := &cobra.Command{
		Use:        "list",
		Short:      "List topics",
		SuggestFor: []string{"ls"},
		Example:    "  ringlog topic list --json | jq -r '.[].topic'",
		Args:       exactly(),
	}
	app.clientFlags(command)
	command.Flags().BoolVarP(&internal, "internal", "i", false, "include internal topics")
	command.RunE = app.runs(func(ctx context.Context, _ []string) error {
		return app.withAdmin(ctx, func(admin *kadm.Client) error {
			topics, err := admin.ListTopicsWithInternal(ctx)
			if err != nil {
				return fmt.Errorf("listing topics: %w", err)
			}
			summaries := []topicSummary{}
			rows := [][]string{{"TOPIC", "PARTITIONS", "REPLICAS"}}
			for _, topic := range topics.Sorted() {
				if topic.IsInternal && !internal {
					continue
				}
				summary := topicSummary{topic.Topic, topicID(topic.ID), len(topic.Partitions), topic.Partitions.NumReplicas(), topic.IsInternal}
				summaries = append(summaries, summary)
				rows = append(rows, []string{summary.Topic, strconv.Itoa(summary.Partitions), strconv.Itoa(summary.ReplicationFactor)})
			}
			return app.print(summaries, func() {
				if len(summaries) == 0 {
					fmt.Fprintln(app.errorOutput, noTopics)
					return
				}
				table(app.output, rows)
			})
		})
	})
	return command
}

// topicID writes an id as Kafka's own tools do, so that one can be looked for in
// the output of both: base64 of the alphabet for URLs, without padding.
func topicID(id kadm.TopicID) string {
	return base64.RawURLEncoding.EncodeToString(id[:])
}

// isMissing says whether an error means that there is no such topic or
// partition.
func isMissing(err error) bool {
	return errors.Is(err, kerr.UnknownTopicOrPartition) || errors.Is(err, kerr.UnknownTopicID)
}
