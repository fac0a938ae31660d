package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/clusterstatus"
	"ringlog/internal/base/bulk"
	"ringlog/internal/base/reqtimeout"
)

// Commands that delete records say so if a hold keeps them in tiered storage. They ask before the change, which may
// remove the topic's settings, and print the notice after it. A request that fails only costs the notice.

// holdNotice returns the lines to print after deleting records of the topics, or "". Without topics, it is about any topic.
func holdNotice(ctx context.Context, client *kgo.Client, topics ...string) string {
	ctx, cancel := context.WithTimeout(ctx, reqtimeout.Of(client))
	defer cancel()
	if len(topics) > 0 {
		if configs, _ := bulk.TopicConfigs(ctx, kadm.NewClient(client), topics); !slices.ContainsFunc(configs, isTiered) {
			return ""
		}
	}
	switch facts := clusterstatus.AnyBrokerFacts(ctx, client); {
	case facts.TierHeld:
		return "Tiered storage keeps held records until `ringlog tier release`, even if they are deleted; see `ringlog tier held`.\n"
	case facts.TierDelayMillis > 0:
		return fmt.Sprintf("Tiered storage keeps deleted records from before the last reboot or upgrade until about %s.\n"+
			"If this cluster is not a clone, `ringlog tier release --execute` erases them sooner.\n", time.UnixMilli(facts.TierDelayMillis).UTC().Format(time.RFC3339))
	}
	return ""
}

func isTiered(topic kadm.ResourceConfig) bool {
	return slices.ContainsFunc(topic.Configs, func(c kadm.Config) bool {
		return c.Key == "remote.storage.enable" && strings.EqualFold(c.MaybeValue(), "true")
	})
}

// configHoldNotice is holdNotice for a change of settings.
func configHoldNotice(ctx context.Context, client *kgo.Client, target configTarget, changes []kadm.AlterConfig) string {
	switch {
	case !slices.ContainsFunc(changes, mayDeleteRemoteRecords):
		return ""
	case target.kind == kmsg.ConfigResourceTypeTopic:
		return holdNotice(ctx, client, target.name)
	}
	return holdNotice(ctx, client)
}

func mayDeleteRemoteRecords(change kadm.AlterConfig) bool {
	name := strings.TrimPrefix(strings.TrimPrefix(change.Name, "ringlog."), "log.")
	return strings.HasPrefix(name, "retention.") || name == "cleanup.policy" || name == "remote.storage.enable"
}
