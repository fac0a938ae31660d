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

var (
	allowedCores = regexp.MustCompile(`Cpus_allowed_list:\s*(\S+)`)
	// These pick a core from that list.
	firstCore = regexp.MustCompile(`^\d+`)
	lastCore  = regexp.MustCompile(`\d+$`)
)

// onOneCore pins this process, and so the load and any process that do starts, to one core.
func onOneCore(ctx context.Context, core *regexp.Regexp, do func() error) error {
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
	if err = pin(core.Find(cores[1])); err == nil {
		err = do()
	}
	return errors.Join(err, pin(cores[1]))
}

func startOn(core *regexp.Regexp, start func(context.Context, *cluster) error) func(context.Context, *cluster) error {
	return func(ctx context.Context, c *cluster) error {
		return onOneCore(ctx, core, func() error { return start(ctx, c) })
	}
}
