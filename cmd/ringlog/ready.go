package main

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"ringlog/internal/base/readysocket"
)

// readyTimeout is how long the node may take to respond, beyond any wait.
const readyTimeout = 10 * time.Second

func newReady(app *application) *cobra.Command {
	command := &cobra.Command{
		Use:   "ready",
		Short: "Check whether the node in this container is ready",
		Long: `The health check of the container image. It needs no address or login, and
exits with 0 if /readyz would succeed, and otherwise with 1.

With --stop-wait it is the preStop hook of a pod. It stops nothing, but tells the
other nodes that this one is about to stop, and exits with 0 once that is safe.
The latest --stop-wait also applies to earlier ones, so 0s ends a pod's wait.`,
		Example: `  docker exec kafka ringlog ready
  kubectl exec ringlog-1 -- ringlog ready --stop-wait 0s`,
		Args: exactly(),
	}
	wait := command.Flags().Duration("stop-wait", 0, "announce a stop, and wait at most this `duration` until the other nodes can do without this one")
	command.RunE = app.runs(func(ctx context.Context, _ []string) error {
		root := app.variable(readysocket.RootVariable)
		switch {
		case *wait < 0:
			return usageErrorf("--stop-wait %v is negative", *wait)
		case root == "":
			return &failure{exitFailed, errors.New("this command works only in the container image"), "elsewhere, request /readyz from the admin port"}
		}
		ctx, cancel := context.WithTimeout(ctx, *wait+readyTimeout)
		defer cancel()
		if command.Flags().Changed("stop-wait") {
			return app.awaitStop(ctx, root, *wait)
		}
		status, err := readysocket.Ask(ctx, root)
		if err != nil {
			return noNodeResponds(err)
		}
		if !status.Ready {
			return &failure{code: exitFailed, cause: errors.New("not ready: " + status.Sentence)}
		}
		return app.print(status, func() { fmt.Fprintln(app.output, status.Sentence) })
	})
	return command
}

func (app *application) awaitStop(ctx context.Context, root string, wait time.Duration) error {
	result, err := readysocket.AwaitStop(ctx, root, wait)
	if err != nil {
		return noNodeResponds(err)
	}
	if !result.Safe {
		return &failure{code: exitFailed, cause: errors.New("the wait has ended: " + result.Sentence)}
	}
	return app.print(result, func() { fmt.Fprintln(app.output, result.Sentence) })
}

// noNodeResponds exits with 1, because Docker reserves the other codes.
func noNodeResponds(err error) error {
	return &failure{code: exitFailed, cause: fmt.Errorf("no node responds in this container: %w", err)}
}

// rejectScript explains the command of a compose file that was written for one of Kafka's images.
func rejectScript(env environment, arguments []string) *failure {
	if len(arguments) == 0 || env.variable(readysocket.RootVariable) == "" {
		return nil
	}
	program, _, _ := strings.Cut(arguments[0], " ")
	isScript := strings.HasPrefix(program, "/") || strings.HasPrefix(program, "kafka-") || slices.Contains([]string{"sh", "bash"}, program)
	if !isScript || path.Base(program) == "ringlog" {
		return nil
	}
	return &failure{exitUsage, fmt.Errorf("cannot run %q: the image has neither a shell nor Kafka's scripts", program),
		"to run a broker, remove command: from the service; its storage needs no formatting"}
}
