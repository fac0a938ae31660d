package main

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/meta"
)

// checkUnset refuses to unset what is no configuration. Brokers, Kafka's too, take that for done, and what was meant goes on to hold: a
// retention that deletes records, say. Where the broker does not tell what there is, it has to be trusted.
func checkUnset(ctx context.Context, admin *kadm.Client, target configTarget, changes []kadm.AlterConfig) error {
	if !slices.ContainsFunc(changes, func(change kadm.AlterConfig) bool { return change.Op == kadm.DeleteConfig }) {
		return nil
	}
	var (
		described kadm.ResourceConfigs
		err       error
	)
	if target.kind == kmsg.ConfigResourceTypeTopic {
		described, err = admin.DescribeTopicConfigs(ctx, target.name)
	} else {
		id, parseErr := strconv.ParseInt(target.name, 10, 32)
		if parseErr != nil { // all brokers have the same names: whoever answers is asked
			metadata, err := admin.BrokerMetadata(ctx)
			if err != nil || len(metadata.Brokers) == 0 {
				return nil
			}
			id = int64(metadata.Brokers[0].NodeID)
		}
		described, err = admin.DescribeBrokerConfigs(ctx, int32(id))
	}
	if err != nil || len(described) != 1 || described[0].Err != nil {
		return nil
	}
	var names []string
	for _, config := range described[0].Configs {
		names = append(names, config.Key)
	}
	return checkUnsetAmong(names, target, changes)
}

// checkUnsetAmong is checkUnset for known names; none means that they are unknown.
func checkUnsetAmong(names []string, target configTarget, changes []kadm.AlterConfig) error {
	for _, change := range changes {
		if change.Op != kadm.DeleteConfig || names == nil || slices.Contains(names, change.Name) {
			continue
		}
		hint := "list the names: ringlog config list " + target.words() + " --all-configs"
		if similar, ok := meta.Nearest(change.Name, names); ok {
			hint = "did you mean: --unset " + similar + "\n" + hint
		}
		return &failure{exitNotFound, fmt.Errorf("there is no configuration %s to unset on %s", change.Name, target), hint}
	}
	return nil
}
