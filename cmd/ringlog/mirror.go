package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/broker/mirror"
	"ringlog/internal/base/hostport"
)

func newMirror(app *application) *cobra.Command {
	return commandGroup("mirror", "Copy topics from another cluster at the same offsets",
		app.putsMirror(mirror.OpCreate, &cobra.Command{Use: "create NAME", Short: "Start copying topics and group offsets",
			Long:    "Copy the matching topics of a Kafka or Ringlog cluster, including those created later, and the offsets of their groups and queues. The topics are read-only until they are promoted. The brokers connect to the source themselves, with the TLS and SASL settings that " + mirror.FilesSetting + " has for its addresses.",
			Example: "  ringlog mirror create east --source kafka1:9092 --topics 'orders.*'"}),
		newMirrorStatus(app),
		app.cutsOver(mirror.OpPromote, &cobra.Command{Use: "promote NAME", Short: "Make the topics writable once nothing is missing",
			Long:    "Stop the source's producers and consumers first. The command waits until the source is at rest and all records and group offsets are here; otherwise it names the obstacles and the mirror continues. It fails at once if a pattern matches nothing, or if a group or queue of these topics is neither copied nor excluded. After promoting it compares the clusters again, and fails if the source received anything meanwhile. Run it again to repeat that comparison.",
			Example: "  ringlog mirror promote east\n  ringlog mirror promote east --topics 'orders'"}),
		app.cutsOver(mirror.OpFailover, &cobra.Command{Use: "failover NAME", Short: "Make the topics writable without the source",
			Long:    "Stop copying, abort open transactions and accept writes. Records that were not copied yet are lost to this cluster. The source is not contacted.",
			Example: "  ringlog mirror failover east"}),
		app.putsMirror(mirror.OpSet, &cobra.Command{Use: "set NAME", Short: "Change a mirror's settings",
			Example: "  ringlog mirror set east --throttle 50MB/s"}),
		app.changesMirror(mirror.OpPause, &cobra.Command{Use: "pause NAME", Short: "Stop copying until resume", Example: "  ringlog mirror pause east"}),
		app.changesMirror(mirror.OpResume, &cobra.Command{Use: "resume NAME", Short: "Continue copying", Example: "  ringlog mirror resume east"}),
		app.changesMirror(mirror.OpResync, &cobra.Command{Use: "resync NAME", Short: "Delete mirrored topics and copy them again",
			Long:    "Without --topics this takes the topics that are diverged, overrun or recreated at the source. Their local records may be the only copy.",
			Example: "  ringlog mirror resync east --topics 'orders' --discard"}),
		app.changesMirror(mirror.OpDelete, &cobra.Command{Use: "delete NAME", Short: "Remove a mirror, or some of its topics",
			Long:    "Promoted topics stay. Topics that are not promoted are deleted, which needs --discard.",
			Example: "  ringlog mirror delete east\n  ringlog mirror delete east --topics 'scratch.*' --discard"}))
}

func selectFlag(command *cobra.Command, request *mirror.Request) {
	command.Flags().StringVar(&request.Select, "topics", "", "regular `expression` for whole topic names (default: the whole mirror)")
}

// mirrorCommand runs with the request that names the mirror of the command line.
func (app *application) mirrorCommand(command *cobra.Command, request *mirror.Request, run func(context.Context, *kgo.Client) error) *cobra.Command {
	if command.Args == nil {
		command.Args = exactly("NAME")
	}
	return app.withClient(command, func(ctx context.Context, client *kgo.Client, arguments []string) error {
		if len(arguments) > 0 {
			request.Name = arguments[0]
		}
		return run(ctx, client)
	})
}

func sendMirror(ctx context.Context, client *kgo.Client, request mirror.Request) (mirror.Response, error) {
	response, err := mirror.Send(ctx, client, request)
	switch {
	case err != nil || response.Error == "":
		return response, err
	case response.Failure == mirror.FailureInvalid:
		return response, usageErrorf("%s", escapeControls(response.Error))
	case response.Failure == mirror.FailureNotFound:
		return response, &failure{exitNotFound, errors.New(escapeControls(response.Error)), "list mirrors: ringlog mirror status"}
	}
	return response, &failure{code: exitRefused, cause: errors.New(escapeControls(response.Error))}
}

func (app *application) showMirror(ctx context.Context, client *kgo.Client, request mirror.Request, partitions bool) error {
	response, err := sendMirror(ctx, client, request)
	if err != nil {
		return err
	}
	return app.print(response, func() {
		if len(response.Mirrors) == 0 {
			fmt.Fprintln(app.output, map[bool]string{true: "Deleted.", false: "There are no mirrors."}[request.Op == mirror.OpDelete])
		}
		for _, status := range response.Mirrors {
			status.Notes = slices.Compact(slices.Sorted(slices.Values(append(status.Notes, response.Notes...))))
			app.printMirror(status, partitions)
		}
	})
}

func newMirrorStatus(app *application) *cobra.Command {
	request := &mirror.Request{Op: mirror.OpStatus}
	command := &cobra.Command{Use: "status [NAME]", Short: "Show the state, lag and progress of mirrors", Args: atMost("NAME"),
		Example: "  ringlog mirror status\n  ringlog mirror status east --partitions"}
	selectFlag(command, request)
	partitions := command.Flags().Bool("partitions", false, "list every partition")
	return app.mirrorCommand(command, request, func(ctx context.Context, client *kgo.Client) error {
		if request.Name == "" && request.Select != "" {
			return usageErrorf("--topics needs the NAME of a mirror")
		}
		return app.showMirror(ctx, client, *request, *partitions)
	})
}

func (app *application) changesMirror(op mirror.Op, command *cobra.Command) *cobra.Command {
	request := &mirror.Request{Op: op}
	selectFlag(command, request)
	if op == mirror.OpResync || op == mirror.OpDelete {
		command.Flags().BoolVar(&request.Discard, "discard", false, "confirm that mirrored records are deleted")
	}
	return app.mirrorCommand(command, request, func(ctx context.Context, client *kgo.Client) error {
		return app.showMirror(ctx, client, *request, false)
	})
}

func (app *application) putsMirror(op mirror.Op, command *cobra.Command) *cobra.Command {
	flags := command.Flags()
	source := flags.StringArray("source", nil, "comma-separated bootstrap `addresses` of the cluster to copy, as the brokers reach it")
	topics := flags.String("topics", "", "regular `expression` for the whole names of the topics to copy")
	defaultGroups := ""
	if op == mirror.OpCreate {
		defaultGroups = mirror.AllGroups
	}
	groups := flags.String("groups", defaultGroups, "regular `expression` for the groups and queues whose offsets in the topics are copied; '' for none")
	throttle := flags.String("throttle", "", "`rate` that each broker copies at most, such as 50MB/s; 0 is no limit")
	interval := flags.Duration("interval", 0, "how often topics, settings and group offsets are polled (default 5s)")
	replicas := flags.Int16("replication-factor", 0, "`number` of replicas of new topics (default: the broker's)")
	if op == mirror.OpCreate {
		_ = errors.Join(command.MarkFlagRequired("source"), command.MarkFlagRequired("topics")) // both exist
	}
	request := &mirror.Request{Op: op, TopicPattern: topics}
	return app.mirrorCommand(command, request, func(ctx context.Context, client *kgo.Client) error {
		if _, err := mirror.ParseSource(*source); err != nil && flags.Changed("source") { // a password must not reach the request
			return usageErrorf("%w", err)
		}
		request.Source = hostport.Split(strings.Join(*source, ","))
		request.TopicPattern, request.GroupPattern = ifSet(command, "topics", *topics), ifSet(command, "groups", *groups)
		if op == mirror.OpCreate { // a broker of release 0.8.0 has no default
			request.GroupPattern = groups
		}
		request.IntervalMillis, request.ReplicationFactor = ifSet(command, "interval", interval.Milliseconds()), ifSet(command, "replication-factor", *replicas)
		if flags.Changed("throttle") {
			rate, err := app.bytesPerSecond(*throttle)
			if err != nil {
				return usageErrorf("--throttle: %w", err)
			}
			request.BytesPerSecond = &rate
		}
		return app.showMirror(ctx, client, *request, false)
	})
}

func ifSet[T any](command *cobra.Command, flag string, value T) *T {
	if command.Flags().Changed(flag) {
		return &value
	}
	return nil
}

func (app *application) cutsOver(op mirror.Op, command *cobra.Command) *cobra.Command {
	request := &mirror.Request{Op: op}
	selectFlag(command, request)
	if op == mirror.OpPromote {
		command.Flags().BoolVar(&request.AcceptGaps, "accept-gaps", false, "promote although the source deleted records before they were copied")
		command.Flags().StringVar(&request.ExcludeGroups, "exclude-groups", "", "regular `expression` for the groups and queues that may be left behind")
	}
	limit := command.Flags().Duration("give-up-after", 2*time.Minute, "how long to wait for obstacles to clear; 0 makes one attempt")
	return app.mirrorCommand(command, request, func(ctx context.Context, client *kgo.Client) error {
		send := func() (mirror.Response, error) { return sendMirror(ctx, client, *request) }
		response, err := mirror.AwaitCutover(ctx, *limit, send, func(obstacle string) {
			if !app.json {
				fmt.Fprintln(app.errorOutput, "waiting:", escapeControls(obstacle))
			}
		})
		if err == nil {
			err = app.print(response, func() { app.printCutover(op, response) })
		}
		switch {
		case err == nil && len(response.Obstacles) > 0:
			return &failure{exitRefused, errors.New("not promoted:\n" + escapeControls(strings.Join(response.Obstacles, "\n"))), "remove the obstacles and run the command again"}
		case err == nil && len(response.Missed) > 0:
			return errors.New("the topics are writable, but may be incomplete:\n" + escapeControls(strings.Join(response.Missed, "\n")))
		}
		return err
	})
}
