package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/queueadmin"
	"ringlog/internal/base/bulk"
	"ringlog/meta"
)

func newGroup(app *application) *cobra.Command {
	command := &cobra.Command{
		Use:   "group",
		Short: "List, describe, reset and delete consumer groups",
		Example: `  ringlog group list
  ringlog group describe billing
  ringlog group reset billing --topic orders --to 2h`,
		Args: cobra.NoArgs,
		RunE: func(command *cobra.Command, _ []string) error { return command.Help() },
	}
	command.AddCommand(newGroupList(app), newGroupDescribe(app), newGroupReset(app), newGroupExport(app), newGroupOffsetDelete(app), newGroupDelete(app))
	return command
}

// groupListing is one group as the list has it.
type groupListing struct {
	Group string `json:"group"`
	// Type is classic, where the clients assign partitions, or consumer, where the broker does (KIP-848).
	Type         string `json:"type,omitempty"`
	State        string `json:"state"`
	ProtocolType string `json:"protocol_type,omitempty"`
	Coordinator  int32  `json:"coordinator"`
}

// groupStates and groupTypes are those of Ringlog's groups. Other brokers have more.
var (
	groupStates = []string{"Stable", "Empty", "PreparingRebalance", "CompletingRebalance", "Assigning", "Reconciling", "NotReady", "Dead"}
	groupTypes  = []string{"classic", "consumer", "share", "streams"}
)

// knownWords refuses a word that is not one of those known, in whatever case. Nothing is found by it, which looks like an answer.
func knownWords(flag string, words, known []string) error {
	for _, word := range words {
		if !slices.ContainsFunc(known, func(k string) bool { return strings.EqualFold(k, word) }) {
			return usageErrorf("%s %q is not one of %s", flag, word, strings.Join(known, ", "))
		}
	}
	return nil
}

func newGroupList(app *application) *cobra.Command {
	var states, types []string
	command := &cobra.Command{
		Use:   "list",
		Short: "List consumer groups",
		Example: `  ringlog group list
  ringlog group list --state Empty --json`,
		Args: exactly(),
	}
	app.clientFlags(command)
	flags := command.Flags()
	flags.StringSliceVarP(&states, "state", "s", nil, "only groups in these `states`: "+strings.Join(groupStates, ", "))
	flags.StringSliceVar(&types, "type", nil, "only groups of these `types`: "+strings.Join(groupTypes, ", "))
	command.RunE = app.runs(func(ctx context.Context, _ []string) error {
		return app.withAdmin(ctx, func(admin *kadm.Client) error {
			groups, err := admin.ListGroupsByType(ctx, types, states...)
			if err != nil {
				return fmt.Errorf("listing groups: %w", err)
			}
			if len(groups) == 0 {
				if err := cmp.Or(knownWords("--state", states, groupStates), knownWords("--type", types, groupTypes)); err != nil {
					return err
				}
			}
			listings := []groupListing{}
			for _, g := range groups.Sorted() {
				listings = append(listings, groupListing{g.Group, g.GroupType, g.State, g.ProtocolType, g.Coordinator})
			}
			return app.print(listings, func() {
				if len(listings) == 0 {
					if len(states)+len(types) > 0 {
						fmt.Fprintln(app.errorOutput, "there are no such groups")
					} else {
						fmt.Fprintln(app.errorOutput, "there are no groups yet: a group is created by its first consumer")
					}
					return
				}
				rows := [][]string{{"GROUP", "TYPE", "STATE", "PROTOCOL TYPE", "COORDINATOR"}}
				for _, g := range listings {
					rows = append(rows, []string{g.Group, g.Type, g.State, g.ProtocolType, strconv.Itoa(int(g.Coordinator))})
				}
				table(app.output, rows)
			})
		})
	})
	return command
}

// groupOutcome is what happened to one group.
type groupOutcome struct {
	Group   string `json:"group"`
	Outcome string `json:"outcome"` // deleted, absent, failed
	Error   string `json:"error,omitempty"`
}

func newGroupDelete(app *application) *cobra.Command {
	var ifExists, yes bool
	command := &cobra.Command{
		Use:   "delete GROUP...",
		Short: "Delete consumer groups with their committed offsets",
		Long: `Delete consumer groups and their committed offsets. Groups with active members
are rejected. Consumers that join later start according to auto.offset.reset.
On a terminal, asks for confirmation if a group has offsets or is a queue.`,
		Example: "  ringlog group delete billing",
		Args:    atLeastOne("GROUP"),
	}
	app.clientFlags(command)
	command.Flags().BoolVar(&ifExists, "if-exists", false, "succeed if a group does not exist")
	command.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation")
	command.RunE = app.runs(func(ctx context.Context, groups []string) error {
		return app.withClientAndAdmin(ctx, func(client *kgo.Client, admin *kadm.Client) error {
			app.awaitCoordinators(ctx, admin, groups...)
			for _, warning := range queueadmin.WarnOfQueueDeletion(ctx, client, groups...) {
				fmt.Fprintln(app.errorOutput, "warning:", warning)
			}
			if app.interactive && !yes {
				if err := app.confirmGroupDeletion(ctx, admin, groups); err != nil {
					return err
				}
			}
			deleted, err := bulk.Map(ctx, groups, admin.DeleteGroups)
			if err != nil {
				return fmt.Errorf("deleting groups: %w", err)
			}
			return app.reportGroupDeletions(groups, deleted, ifExists)
		})
	})
	return command
}

func (app *application) reportGroupDeletions(groups []string, deleted kadm.DeleteGroupResponses, ifExists bool) error {
	var outcomes []groupOutcome
	var first error
	for _, group := range groups {
		response := deleted[group]
		outcome := groupOutcome{Group: group, Outcome: "deleted"}
		switch err := response.Err; {
		case err == nil:
		case ifExists && errors.Is(err, kerr.GroupIDNotFound):
			outcome.Outcome = "absent"
		default:
			err = groupFailure(group, brokerError(err, response.ErrMessage))
			outcome.Outcome, outcome.Error = "failed", err.Error()
			if first == nil {
				first = err
			}
		}
		outcomes = append(outcomes, outcome)
	}
	err := app.print(outcomes, func() {
		for _, outcome := range outcomes {
			if outcome.Error == "" {
				fmt.Fprintf(app.output, "group %s: %s\n", printable(outcome.Group), outcome.Outcome)
			}
		}
	})
	if first != nil {
		return first
	}
	return err
}

// groupFailure says of a group what to do about an error.
func groupFailure(group string, err error) error {
	switch {
	case errors.Is(err, kerr.GroupIDNotFound):
		return &failure{exitNotFound, fmt.Errorf("there is no group %q", group), "list groups: ringlog group list"}
	case errors.Is(err, kerr.NonEmptyGroup):
		return &failure{exitRefused, fmt.Errorf("group %q has members", group),
			fmt.Sprintf("stop the members first; to list them: ringlog group describe %s", printable(group))}
	}
	return fmt.Errorf("group %q: %w", group, err)
}

// hasMembers says whether a group in this state has any. Brokers before Kafka 2.6 list no state: then it may have.
func hasMembers(state string) bool { return state != "Empty" && state != "Dead" }

// isJoining says whether members of a classic group are still joining: until they have, brokers do not tell what they read.
func isJoining(state string) bool {
	return state == "PreparingRebalance" || state == "CompletingRebalance"
}

// listedGroups returns the listings of the groups of these names, all for none, in order of their names.
func listedGroups(ctx context.Context, admin *kadm.Client, names []string) ([]kadm.ListedGroup, error) {
	listed, err := admin.ListGroups(ctx)
	if err != nil {
		return nil, fmt.Errorf("listing groups: %w", err)
	}
	if len(names) == 0 {
		return listed.Sorted(), nil
	}
	var groups []kadm.ListedGroup
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		group, ok := listed[name]
		if !ok {
			err := groupFailure(name, kerr.GroupIDNotFound)
			if f, is := errors.AsType[*failure](err); is {
				if similar, ok := meta.Nearest(name, listed.Groups()); ok {
					f.hint = "did you mean: " + printable(similar) + "\n" + f.hint
				}
			}
			return nil, err
		}
		groups = append(groups, group)
	}
	return groups, nil
}
