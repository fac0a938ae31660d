package main

// ringlog config shows a broker's root logger as its setting log-level.

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	logLevelSetting = "log-level"
	rootLogger      = "root"
)

func changesLogLevel(target configTarget, alterations []kadm.AlterConfig) bool {
	return target.kind == kmsg.ConfigResourceTypeBroker &&
		slices.ContainsFunc(alterations, func(change kadm.AlterConfig) bool { return change.Name == logLevelSetting })
}

// describeLogLevel returns nothing for a broker that does not tell its level.
func describeLogLevel(ctx context.Context, client *kgo.Client, broker string) []configReport {
	reports, _ := describeResource(ctx, client, configTarget{kmsg.ConfigResourceTypeBrokerLogger, broker}, []string{rootLogger})
	for i := range reports {
		reports[i].Name, reports[i].Value = logLevelSetting, new(strings.ToLower(textOf(reports[i].Value)))
	}
	return reports
}

// alterLogLevel is alterTarget for log-level. For all brokers it goes on after a failure, because the level is most needed
// while a broker is in trouble, and returns the failures first.
func alterLogLevel(ctx context.Context, client *kgo.Client, admin *kadm.Client, target configTarget, alterations []kadm.AlterConfig, dryRun bool) (kadm.AlterConfigsResponses, error) {
	root := []kadm.AlterConfig{{Op: alterations[0].Op, Name: rootLogger, Value: alterations[0].Value}}
	if target.name != "" {
		return alterResource(ctx, client, configTarget{kmsg.ConfigResourceTypeBrokerLogger, target.name}, root, dryRun)
	}
	metadata, err := admin.BrokerMetadata(ctx)
	if err != nil {
		return nil, err
	}
	var failed, altered kadm.AlterConfigsResponses
	for _, id := range metadata.Brokers.NodeIDs() {
		responses, err := alterResource(ctx, client, configTarget{kmsg.ConfigResourceTypeBrokerLogger, fmt.Sprint(id)}, root, dryRun)
		if err != nil {
			responses = kadm.AlterConfigsResponses{{Err: fmt.Errorf("broker %d: %w", id, err), ErrMessage: err.Error()}}
		}
		for _, response := range responses {
			if response.Err == nil {
				altered = append(altered, response)
				continue
			}
			response.ErrMessage = fmt.Sprintf("broker %d: %s", id, response.ErrMessage)
			failed = append(failed, response)
		}
	}
	return append(failed, altered...), nil
}
