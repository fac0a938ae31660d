package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/retention"
)

// topicAlteration is what one `topic alter` asks for.
type topicAlteration struct {
	partitions int32 // 0 leaves them
	configs    []kadm.AlterConfig
	dryRun     bool
	yes        bool
	force      bool
}

// alterationOutcome is what happened to one topic, or would.
type alterationOutcome struct {
	topicOutcome
	Partitions *growth  `json:"partitions,omitempty"`
	Configs    []string `json:"configs,omitempty"` // name=value, name+=items, name-=items, -name
}

func newTopicAlter(app *application) *cobra.Command {
	var (
		alteration topicAlteration
		changes    configFlags
	)
	command := &cobra.Command{
		Use:   "alter TOPIC...",
		Short: "Change the configuration and the number of partitions of topics",
		Long: `Change the configuration and partition count of topics. Changes apply
immediately, without a restart. Asks for confirmation if the change deletes
records; scripts must then pass --yes.

The partition count can only grow. Producers choose partition hash(key) modulo
the count, so most keys move while their earlier records stay in place. The
command shows the share of keys and the groups affected and asks for
confirmation; scripts must pass --yes.`,
		Example: `  ringlog topic alter orders --set retention.ms=86400000 --unset max.message.bytes
  ringlog topic alter orders --partitions 12
  ringlog topic alter orders --partitions 12 --dry-run --json`,
		Args: atLeastOne("TOPIC"),
	}
	app.clientFlags(command)
	flags := command.Flags()
	flags.Int32VarP(&alteration.partitions, "partitions", "p", 0, "new total `number` of partitions")
	changes.register(flags)
	flags.BoolVar(&alteration.dryRun, "dry-run", false, "validate and show the changes without applying them")
	flags.BoolVarP(&alteration.yes, "yes", "y", false, "do not ask before records are deleted or partitions are added")
	flags.BoolVar(&alteration.force, "force", false, "allow adding partitions to a compacted topic; moved keys keep a stale value in their old partition")
	command.RunE = app.runs(func(ctx context.Context, topics []string) (err error) {
		if alteration.configs, err = changes.alterations(); err != nil {
			return err
		}
		if len(alteration.configs) == 0 && alteration.partitions == 0 {
			return usageErrorf("no change given: use --partitions, --set, --unset, --append or --subtract")
		}
		if flags.Changed("partitions") && alteration.partitions < 1 {
			return usageErrorf("--partitions %d is not a valid partition count", alteration.partitions)
		}
		return app.withClientAndAdmin(ctx, func(client *kgo.Client, admin *kadm.Client) error {
			return app.alterTopics(ctx, client, admin, topics, &alteration)
		})
	})
	return command
}

func (app *application) alterTopics(ctx context.Context, client *kgo.Client, admin *kadm.Client, topics []string, alteration *topicAlteration) error {
	growths, err := growthsOf(ctx, admin, topics, alteration.partitions)
	if err != nil {
		return err
	}
	if err := takeReaders(ctx, client, growths); err != nil {
		return err
	}
	if alteration.partitions > 0 {
		if err := app.confirmGrowth(ctx, growths, alteration); err != nil {
			return err
		}
	}
	change := retention.Change{Topics: topics, Settings: configChanges(alteration.configs)}
	if err := app.confirmSettings(ctx, change, alteration.dryRun, alteration.yes); err != nil {
		return err
	}
	var (
		outcomes []alterationOutcome
		first    error
		notice   string
	)
	for i, topic := range topics {
		outcome := alterationOutcome{topicOutcome: topicOutcome{Topic: topic, Outcome: "altered"}}
		if alteration.dryRun {
			outcome.Outcome = "would alter"
		}
		if alteration.partitions > 0 {
			outcome.Partitions = &growths[i]
		}
		for _, config := range alteration.configs {
			outcome.Configs = append(outcome.Configs, configChangeText(config))
			if config.Name == "min.insync.replicas" && config.Value != nil {
				outcome.Warning = withoutEnoughReplicas(*config.Value, growths[i].replicas)
			}
		}
		if notice == "" {
			notice = configHoldNotice(ctx, client, configTarget{kmsg.ConfigResourceTypeTopic, topic}, alteration.configs)
		}
		if err := alterTopic(ctx, admin, topic, alteration); err != nil {
			outcome.topicOutcome = topicOutcome{Topic: topic, Outcome: "failed", Error: err.Error()}
			if first == nil {
				first = fmt.Errorf("topic %q: %w", topic, err)
			}
		} else if !alteration.dryRun && outcome.Partitions != nil {
			outcome.Partitions.takeUnprotected(ctx, admin)
		}
		outcomes = append(outcomes, outcome)
	}
	fmt.Fprint(app.errorOutput, notice)
	err = app.print(outcomes, func() {
		for _, outcome := range outcomes {
			if outcome.Error == "" {
				app.printAlteration(outcome)
			}
		}
	})
	return errors.Join(first, err)
}

func (app *application) printAlteration(outcome alterationOutcome) {
	fmt.Fprintf(app.output, "%s %s", outcome.Outcome, outcome.Topic)
	if g := outcome.Partitions; g != nil {
		fmt.Fprintf(app.output, ": %d partitions, from %d", g.To, g.From)
		if g.To > g.From {
			fmt.Fprintf(app.output, " (%.0f%% of keys move)", 100*g.KeysMoved)
		}
	}
	if len(outcome.Configs) > 0 {
		fmt.Fprintf(app.output, ": %s", strings.Join(outcome.Configs, " "))
	}
	fmt.Fprintln(app.output)
	app.printWarning(outcome.topicOutcome)
	if g := outcome.Partitions; g != nil && len(g.WithoutOffset) > 0 {
		fmt.Fprintf(app.errorOutput, "The broker has committed no offset in the new partitions of %s for %s: with auto.offset.reset=latest\n"+
			"they miss what is written there before they learn of them.\n", g.Topic, joinGroups(g.WithoutOffset))
	}
}

// alterTopic changes one topic: configurations first, because they can be changed back.
func alterTopic(ctx context.Context, admin *kadm.Client, topic string, alteration *topicAlteration) error {
	if len(alteration.configs) > 0 {
		if err := checkUnset(ctx, admin, configTarget{kmsg.ConfigResourceTypeTopic, topic}, alteration.configs); err != nil {
			return err
		}
		alter := admin.AlterTopicConfigs
		if alteration.dryRun {
			alter = admin.ValidateAlterTopicConfigs
		}
		altered, err := alter(ctx, alteration.configs, topic)
		if err != nil {
			return fmt.Errorf("altering configurations: %w", err)
		}
		if response := altered[0]; response.Err != nil {
			return brokerError(response.Err, response.ErrMessage)
		}
	}
	if alteration.partitions > 0 {
		update := admin.UpdatePartitions
		if alteration.dryRun {
			update = admin.ValidateUpdatePartitions
		}
		updated, err := update(ctx, int(alteration.partitions), topic)
		if err != nil {
			return fmt.Errorf("adding partitions: %w", err)
		}
		if response := updated[topic]; response.Err != nil {
			return brokerError(response.Err, response.ErrMessage)
		}
	}
	return nil
}
