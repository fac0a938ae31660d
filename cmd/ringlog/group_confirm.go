package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
)

// confirmGroupDeletion asks before groups lose their positions. Missing and active groups are left to the broker to reject.
func (app *application) confirmGroupDeletion(ctx context.Context, admin *kadm.Client, groups []string) error {
	listed, err := admin.ListGroups(ctx)
	if err != nil {
		return fmt.Errorf("listing groups: %w", err)
	}
	ask := false
	for _, name := range groups {
		group, exists := listed[name]
		if !exists || hasMembers(group.State) {
			continue
		}
		if isQueue(group) {
			fmt.Fprintf(app.errorOutput, "Queue %s will forget which jobs are finished.\n", printable(name))
			ask = true
			continue
		}
		commits, err := fetchCommits(ctx, admin, name)
		if err != nil {
			return err
		}
		if topics := commits.Partitions().Topics(); len(topics) > 0 {
			slices.Sort(topics)
			fmt.Fprintf(app.errorOutput, "Group %s has committed offsets in %s.\n", printable(name), strings.Join(topics, ", "))
			ask = true
		}
	}
	if !ask {
		return nil
	}
	return app.confirmLossOfOffsets(ctx)
}

func (app *application) confirmLossOfOffsets(ctx context.Context) error {
	fmt.Fprint(app.errorOutput, "Consumers that start later will skip or repeat records.")
	return app.goOn(ctx, "nothing was deleted")
}
