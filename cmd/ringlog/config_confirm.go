package main

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/retention"
	"ringlog/meta"
)

var metaConfigOps = map[kadm.IncrementalOp]meta.ConfigOp{
	kadm.SetConfig: meta.ConfigSet, kadm.DeleteConfig: meta.ConfigDelete, kadm.AppendConfig: meta.ConfigAppend, kadm.SubtractConfig: meta.ConfigSubtract,
}

func configChanges(alterations []kadm.AlterConfig) (changes []meta.ConfigChange) {
	for _, a := range alterations {
		changes = append(changes, meta.ConfigChange{Name: a.Name, Op: metaConfigOps[a.Op], Value: textOf(a.Value)})
	}
	return changes
}

// retentionChange is empty for a target that holds no records.
func (t configTarget) retentionChange(alterations []kadm.AlterConfig) retention.Change {
	switch t.kind {
	case kmsg.ConfigResourceTypeTopic:
		return retention.Change{Topics: []string{t.name}, Settings: configChanges(alterations)}
	case kmsg.ConfigResourceTypeBroker:
		change := retention.Change{Broker: meta.EveryBroker, Settings: configChanges(alterations)}
		if id, err := strconv.ParseInt(t.name, 10, 32); err == nil {
			change.Broker = int32(id)
		}
		return change
	}
	return retention.Change{}
}

// confirmSettings asks before a change of settings that deletes records. A dry run only shows them.
func (app *application) confirmSettings(ctx context.Context, change retention.Change, dryRun, yes bool) error {
	if !change.MayDelete() || yes && !dryRun {
		return nil
	}
	return app.withClientAndAdmin(ctx, func(client *kgo.Client, _ *kadm.Client) error {
		losses := retention.Check(ctx, client, change)
		if len(losses) == 0 || ctx.Err() != nil {
			return ctx.Err()
		}
		if slices.ContainsFunc(losses, retention.Loss.TimedOut) {
			fmt.Fprintf(app.errorOutput, "A broker did not respond within %v. To wait longer, raise --timeout.\n", app.timeout)
		}
		fmt.Fprint(app.errorOutput, escapeControls(strings.Join(retention.Describe(losses), "\n")))
		if dryRun {
			fmt.Fprintln(app.errorOutput, " In this dry run, nothing is changed.")
			return nil
		}
		return app.goOn(ctx, "nothing was changed")
	})
}
