package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/meta"
)

var configOps = map[kadm.IncrementalOp]kmsg.IncrementalAlterConfigOp{
	kadm.SetConfig: kmsg.IncrementalAlterConfigOpSet, kadm.DeleteConfig: kmsg.IncrementalAlterConfigOpDelete,
	kadm.AppendConfig: kmsg.IncrementalAlterConfigOpAppend, kadm.SubtractConfig: kmsg.IncrementalAlterConfigOpSubtract,
}

func (t configTarget) outsideKadm() bool {
	return t.kind == kmsg.ConfigResourceTypeGroupConfig || t.kind == kmsg.ConfigResourceTypeClientMetrics
}

// alterResource is alterTarget for the targets that kadm does not cover.
func alterResource(ctx context.Context, client *kgo.Client, target configTarget, alterations []kadm.AlterConfig, dryRun bool) (altered kadm.AlterConfigsResponses, _ error) {
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: target.kind, ResourceName: target.name}
	for _, change := range alterations {
		resource.Configs = append(resource.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: change.Name, Op: configOps[change.Op], Value: change.Value})
	}
	request := kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{resource}, ValidateOnly: dryRun}
	response, err := request.RequestWith(ctx, client)
	if err != nil {
		return nil, err
	}
	for _, r := range response.Resources {
		altered = append(altered, kadm.AlterConfigsResponse{Name: target.name, Err: kerr.ErrorForCode(r.ErrorCode), ErrMessage: textOf(r.ErrorMessage)})
	}
	return altered, nil
}

// groupConfigNames returns the settings that the broker has for groups, or nil if it does not say.
func (app *application) groupConfigNames(ctx context.Context, target configTarget) (names []string) {
	reports, _ := app.describe(ctx, target, nil)
	for _, r := range reports {
		names = append(names, r.Name)
	}
	return names
}

// warnOfMissingLetterTopic warns if the alterations name a dead-letter topic that neither exists nor will be created.
func (app *application) warnOfMissingLetterTopic(ctx context.Context, admin *kadm.Client, alterations []kadm.AlterConfig) {
	for _, change := range alterations {
		topic := strings.TrimSpace(textOf(change.Value))
		if change.Name != meta.ShareDeadLetterTopic.Name || topic == "" || !isTopicMissing(ctx, admin, topic) || app.createsLetterTopics(ctx, admin) {
			continue
		}
		fmt.Fprintf(app.errorOutput, "warning: the dead-letter topic %[1]s does not exist, so jobs that die stay unfinished and can hold up the queue\n"+
			"correct the name, or create it: ringlog topic create %[1]s --set errors.deadletterqueue.group.enable=true\n", printable(topic))
	}
}

// createsLetterTopics reports whether the brokers are known to create a missing dead-letter topic.
func (app *application) createsLetterTopics(ctx context.Context, admin *kadm.Client) bool {
	metadata, err := admin.BrokerMetadata(ctx)
	if err != nil || len(metadata.Brokers) == 0 {
		return false
	}
	broker := configTarget{kmsg.ConfigResourceTypeBroker, fmt.Sprint(metadata.Brokers[0].NodeID)}
	reports, _ := app.describe(ctx, broker, []string{"errors.deadletterqueue.auto.create.topics.enable"})
	return len(reports) == 1 && strings.EqualFold(textOf(reports[0].Value), "true")
}
