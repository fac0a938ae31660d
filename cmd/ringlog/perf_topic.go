package main

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/client"
)

const perfYesUsage = "do not ask before writing to a topic that is in use"

// confirmTestRecords asks on a terminal before a benchmark writes to a named topic that an application seems to use:
// one that has readers, or that has records and was not created by perf.
func (app *application) confirmTestRecords(ctx context.Context, topic string) error {
	return app.withClientAndAdmin(ctx, func(kafka *kgo.Client, admin *kadm.Client) error {
		records, err := recordsOfTopics(ctx, admin, []string{topic})
		if err != nil {
			return err
		}
		readers, _, err := readersOfTopics(ctx, kafka)
		if err != nil {
			return err
		}
		if len(readers[topic]) == 0 && (records[topic] == 0 || setsDurability(ctx, admin, topic)) {
			return nil
		}
		return app.askAboutTestRecords(ctx, topic, records[topic], readers[topic])
	})
}

// confirmNativeTestRecords asks about every topic with records, because the native protocol lists neither readers nor settings.
func (app *application) confirmNativeTestRecords(ctx context.Context, protocol protocolFlags, topic string) error {
	cluster, err := app.dialNative(ctx, protocol)
	if err != nil {
		return err
	}
	defer cluster.Close()
	starts, err := cluster.Offsets(ctx, topic, client.Earliest())
	if errors.Is(err, client.ErrUnknownTopic) {
		return nil
	}
	if err != nil {
		return explainNative(err)
	}
	ends, err := cluster.Offsets(ctx, topic, client.Latest())
	if err != nil {
		return explainNative(err)
	}
	var records int64
	for partition := range min(len(starts), len(ends)) {
		records += ends[partition] - starts[partition]
	}
	if records == 0 {
		return nil
	}
	return app.askAboutTestRecords(ctx, topic, records, nil)
}

// setsDurability reports whether a topic has its own flush.messages, as every topic that perf creates does.
func setsDurability(ctx context.Context, admin *kadm.Client, topic string) bool {
	described, err := admin.DescribeTopicConfigs(ctx, topic)
	return err == nil && len(described) == 1 && slices.ContainsFunc(described[0].Configs, func(config kadm.Config) bool {
		return config.Key == "flush.messages" && config.Source == kmsg.ConfigSourceDynamicTopicConfig
	})
}

func (app *application) askAboutTestRecords(ctx context.Context, topic string, records int64, readers []string) error {
	fmt.Fprintf(app.errorOutput, "%s has up to %s", topic, countRecords(records))
	if len(readers) > 0 {
		fmt.Fprintf(app.errorOutput, ", read by %s: %s", count(len(readers), "group"), joinGroups(readers))
	}
	fmt.Fprint(app.errorOutput, ".\nIts consumers will get the test records, which cannot be removed separately.")
	return app.goOn(ctx, "nothing was written")
}
