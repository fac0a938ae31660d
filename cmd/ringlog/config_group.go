package main

import (
	"context"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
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
