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

func newReady(app *application) *cobra.Command {
	const timeout = 10 * time.Second
	return &cobra.Command{
		Use:   "ready",
		Short: "Check whether the node in this container is ready",
		Long: `The health check of the container image. It needs no address or login, and
exits with 0 if /readyz would succeed, and otherwise with 1.`,
		Example: "  docker exec kafka ringlog ready",
		Args:    exactly(),
		RunE: app.runs(func(ctx context.Context, _ []string) error {
			root := app.variable(readysocket.RootVariable)
			if root == "" {
				return &failure{exitFailed, errors.New("this command works only in the container image"), "elsewhere, request /readyz from the admin port"}
			}
			ctx, cancel := context.WithTimeout(ctx, timeout)
			defer cancel()
			status, err := readysocket.Ask(ctx, root)
			if err != nil { // Docker reserves exit codes other than 0 and 1
				return &failure{code: exitFailed, cause: fmt.Errorf("no node responds in this container: %w", err)}
			}
			if !status.Ready {
				return &failure{code: exitFailed, cause: errors.New("not ready: " + status.Sentence)}
			}
			return app.print(status, func() { fmt.Fprintln(app.output, status.Sentence) })
		}),
	}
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
