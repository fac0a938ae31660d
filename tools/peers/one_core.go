package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"runtime"
)

// allowedCores matches the list, and its first core.
var allowedCores = regexp.MustCompile(`Cpus_allowed_list:\s*((\d+)\S*)`)

// onOneCore pins this process, and so the load and any process that do starts, to one core.
func onOneCore(ctx context.Context, do func() error) error {
	status, err := os.ReadFile("/proc/self/status")
	cores := allowedCores.FindSubmatch(status)
	if cores == nil {
		return errors.Join(errors.New("pinning to a core needs Linux"), err)
	}
	pin := func(list []byte) error {
		_, err := output(exec.CommandContext(context.WithoutCancel(ctx), "taskset", "--all-tasks", "--cpu-list", "--pid", string(list), fmt.Sprint(os.Getpid())))
		runtime.SetDefaultGOMAXPROCS()
		return err
	}
	if err = pin(cores[2]); err == nil {
		err = do()
	}
	return errors.Join(err, pin(cores[1]))
}

func startOnOneCore(ctx context.Context, c *cluster) error {
	return onOneCore(ctx, func() error { return startCandidate()(ctx, c) })
}
