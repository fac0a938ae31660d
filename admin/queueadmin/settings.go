package queueadmin

import (
	"context"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/meta"
)

// Settings has, by name, the values in effect of the settings whose defaults differ between queues. A queue's
// meta.QueueDefaults alone does not tell them, because an operator or a mirror may have set them on the group.
type Settings map[string]string

// ReadSettings sets q.Settings. It leaves out what the first worker has yet to decide, and everything if the broker
// does not disclose the group's settings to the user.
func (q *Queue) ReadSettings(ctx context.Context, client *kgo.Client) error {
	request := kmsg.NewPtrDescribeConfigsRequest()
	request.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: q.Group}}
	response, err := request.RequestWith(ctx, client)
	if err != nil {
		return err
	}
	q.Settings = Settings{}
	for _, resource := range response.Resources {
		for _, config := range resource.Configs {
			key, known := meta.GroupConfigKey(config.Name)
			undecided := q.Defaults == meta.QueueDefaultsUndecided.String() && config.Source == kmsg.ConfigSourceDefaultConfig
			if known && meta.DependsOnQueueDefaults(key) && !undecided && config.Value != nil {
				q.Settings[config.Name] = strings.TrimSpace(*config.Value)
			}
		}
	}
	return nil
}

// String says what the settings make the queue do.
func (s Settings) String() string {
	var effects []string
	if start, known := s[meta.ShareOffsetReset.Name]; known {
		effects = append(effects, "start at "+start)
	}
	if isolation, known := s[meta.ShareIsolation.Name]; known {
		effects = append(effects, strings.ReplaceAll(isolation, "_", " ")+" records")
	}
	if backoff, err := time.ParseDuration(s[meta.ShareBackoff.Name] + "ms"); err == nil && backoff == 0 {
		effects = append(effects, "retry at once")
	} else if err == nil {
		effects = append(effects, "back off from "+backoff.String())
	}
	return strings.Join(effects, ", ")
}
