package rebalance

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/meta"
)

const cordonSetting = "cordoned.log.dirs"

// cordon adds * to a broker's cordoned.log.dirs or removes it, and keeps the paths.
func (c *Cluster) cordon(ctx context.Context, id int32, cordoned bool) error {
	brokers, err := c.brokers(ctx)
	if err != nil {
		return err
	}
	var configs []kadm.Config
	if slices.ContainsFunc(brokers, func(b broker) bool { return b.ID == id && !b.Down }) {
		if described, err := c.admin.DescribeBrokerConfigs(ctx, id); err == nil && len(described) > 0 {
			configs = described[0].Configs
		}
	}
	return c.alter(ctx, cordonChange(id, configs, cordoned))
}

// cordonChange returns the change for a broker with these settings. If they are unknown, the controller edits the
// list. That is the second choice because it leaves an empty list set, which hides the static value.
func cordonChange(id int32, configs []kadm.Config, cordoned bool) configChange {
	set := func(value string) configChange {
		return setConfig(kmsg.ConfigResourceTypeBroker, fmt.Sprint(id), cordonSetting, value)
	}
	at := slices.IndexFunc(configs, func(c kadm.Config) bool { return c.Key == cordonSetting })
	if at < 0 {
		change := set("*")
		if change.Configs[0].Op = kmsg.IncrementalAlterConfigOpSubtract; cordoned {
			change.Configs[0].Op = kmsg.IncrementalAlterConfigOpAppend
		}
		return change
	}
	var entries []string
	if configs[at].Source == kmsg.ConfigSourceDynamicBrokerConfig {
		entries = slices.DeleteFunc(meta.ParseConfigList(configs[at].MaybeValue()), func(entry string) bool { return entry == "*" })
	}
	if cordoned {
		entries = append(entries, "*")
	}
	return set(strings.Join(entries, ","))
}
