package main

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/accessname"
	"ringlog/frontend/security"
	"ringlog/internal/base/units"
)

type quotaReport struct {
	Entity map[string]*string `json:"entity"` // null is the default
	Key    string             `json:"key"`
	Value  float64            `json:"value"`
}

func newQuota(app *application) *cobra.Command {
	return commandGroup("quota", "Manage client quotas",
		app.altersQuotas(app.parseQuota, &cobra.Command{Use: "set KEY=VALUE...", Short: "Set quotas", Args: atLeastOne("KEY=VALUE"),
			Long:    "Set per-broker quotas. For users and client ids: producer_byte_rate, consumer_byte_rate, request_percentage and controller_mutation_rate. For addresses: connection_creation_rate.",
			Example: "  ringlog quota set --user backfill consumer_byte_rate=10MB"}),
		app.withClient(&cobra.Command{Use: "list", Short: "List quotas", Example: "  ringlog quota list", Args: exactly()}, app.listQuotas),
		app.altersQuotas(func(key string) (kmsg.AlterClientQuotasRequestEntryOp, error) {
			return kmsg.AlterClientQuotasRequestEntryOp{Key: key, Remove: true}, nil
		}, &cobra.Command{Use: "delete KEY...", Short: "Delete quotas", Args: atLeastOne("KEY"), Example: "  ringlog quota delete --user backfill consumer_byte_rate"}))
}

func (app *application) parseQuota(argument string) (op kmsg.AlterClientQuotasRequestEntryOp, err error) {
	key, value, _ := strings.Cut(argument, "=")
	op.Key = key
	if op.Value, err = units.Quota(key, value); err != nil && strings.HasSuffix(key, "_byte_rate") {
		var bytes int64
		bytes, err = app.bytesPerSecond(value)
		op.Value = float64(bytes)
	}
	if plain, plainErr := strconv.ParseFloat(value, 64); err != nil && plainErr == nil { // as earlier releases read it
		fmt.Fprintf(app.errorOutput, "warning: %v; using %g\n", err, plain)
		op.Value, err = plain, nil
	}
	return op, err
}

func (app *application) altersQuotas(parse func(string) (kmsg.AlterClientQuotasRequestEntryOp, error), command *cobra.Command) *cobra.Command {
	names := map[string]*string{}
	for _, kind := range []string{"user", "client-id", "ip"} {
		names[kind] = command.Flags().String(kind, "", "`name` of the "+kind+" that the quota is for")
	}
	defaults := command.Flags().StringSlice("default", nil, "entity `types` whose default is meant: user, client-id or ip")
	command.MarkFlagsOneRequired("user", "client-id", "ip", "default")
	return app.withClient(command, func(ctx context.Context, client *kgo.Client, arguments []string) error {
		var entry kmsg.AlterClientQuotasRequestEntry
		for kind, name := range names {
			if command.Flags().Changed(kind) {
				one, err := accessname.QuotaSyntax(kind).One(*name)
				if err != nil && command.Name() == "set" {
					return usageErrorf("--%s: %w", kind, err)
				}
				// A deletion takes any name, and warns if it finds no quota.
				entry.Entity = append(entry.Entity, kmsg.AlterClientQuotasRequestEntryEntity{Type: kind, Name: new(cmp.Or(one, *name))})
			}
		}
		for _, kind := range *defaults {
			entry.Entity = append(entry.Entity, kmsg.AlterClientQuotasRequestEntryEntity{Type: kind})
		}
		for _, argument := range arguments {
			key, _, _ := strings.Cut(argument, "=")
			if err := security.CheckQuotaKey(key); err != nil {
				return usageErrorf("%w", err)
			}
			op, err := parse(argument)
			if err != nil {
				return usageErrorf("%q is not KEY=NUMBER, such as producer_byte_rate=1MB: %w", argument, err)
			}
			entry.Ops = append(entry.Ops, op)
		}
		if entry.Ops[0].Remove {
			app.warnOfAbsentQuotas(ctx, client, entry)
		} else if err := checkQuotaNames(entry.Entity); err != nil {
			return err
		}
		response, err := (&kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{entry}}).RequestWith(ctx, client)
		if err == nil && len(response.Entries) > 0 {
			err = responseError(response.Entries[0].ErrorCode, response.Entries[0].ErrorMessage)
		}
		if err != nil {
			return err
		}
		return app.listQuotas(ctx, client, nil)
	})
}

func checkQuotaNames(entity []kmsg.AlterClientQuotasRequestEntryEntity) error {
	for _, part := range entity {
		if err := accessname.CheckQuota(part.Type, textOf(part.Name)); err != nil {
			return usageErrorf("%w", err)
		}
	}
	return nil
}

// warnOfAbsentQuotas names the keys that a deletion will not find. That is no error, so that a script can repeat it.
func (app *application) warnOfAbsentQuotas(ctx context.Context, client *kgo.Client, deletion kmsg.AlterClientQuotasRequestEntry) {
	request := kmsg.DescribeClientQuotasRequest{Strict: true}
	for _, part := range deletion.Entity {
		component := kmsg.DescribeClientQuotasRequestComponent{EntityType: part.Type, MatchType: kmsg.QuotasMatchTypeExact, Match: part.Name}
		if part.Name == nil {
			component.MatchType = kmsg.QuotasMatchTypeDefault
		}
		request.Components = append(request.Components, component)
	}
	response, err := request.RequestWith(ctx, client)
	if err != nil || response.ErrorCode != 0 {
		return // the deletion or the listing after it reports the cause
	}
	present := map[string]bool{}
	for _, entry := range response.Entries {
		for _, value := range entry.Values {
			present[value.Key] = true
		}
	}
	for _, op := range deletion.Ops {
		if !present[op.Key] {
			fmt.Fprintf(app.errorOutput, "warning: nothing to delete: this entity has no quota %s\n", op.Key)
		}
	}
}

func (app *application) listQuotas(ctx context.Context, client *kgo.Client, _ []string) error {
	response, err := new(kmsg.DescribeClientQuotasRequest).RequestWith(ctx, client)
	if err == nil {
		err = responseError(response.ErrorCode, response.ErrorMessage)
	}
	if err != nil {
		return err
	}
	reports, rows := []quotaReport{}, [][]string{{"ENTITY", "QUOTA", "VALUE"}}
	for _, entry := range response.Entries {
		entity, words := map[string]*string{}, []string{}
		for _, part := range entry.Entity {
			entity[part.Type], words = part.Name, append(words, part.Type+"="+printable(*cmp.Or(part.Name, new("<default>"))))
		}
		for _, v := range entry.Values {
			reports = append(reports, quotaReport{entity, v.Key, v.Value})
			rows = append(rows, []string{strings.Join(words, ","), v.Key, strconv.FormatFloat(v.Value, 'f', -1, 64)})
		}
	}
	return app.print(reports, func() { table(app.output, rows) })
}
