package main

import (
	"context"
	"errors"
	"log"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"time"
)

// prepare builds and installs everything first, because the private network cannot download.
// Only a failure to build Ringlog is fatal; any other costs only the systems that need the program.
func (o *options) prepare(ctx context.Context, rows []row) error {
	if err := o.buildRinglog(ctx); err != nil {
		return err
	}
	var kafka, nats, store error
	for _, r := range rows {
		for _, s := range r.systems {
			if needsJars := o.javaCheck || r.method == javaProducer || s.isKafka(); needsJars && kafka == nil {
				kafka = o.installKafka(ctx)
			}
			if strings.HasPrefix(s.server, "jetstream") && nats == nil {
				nats = o.installNATS(ctx)
			}
		}
	}
	if slices.ContainsFunc(rows, func(r row) bool { return r.method == embeddedStore }) {
		store = o.buildStorebench(ctx)
	}
	failures := errors.Join(kafka, nats, store)
	if failures != nil && !o.prepareOnly {
		log.Print(failures)
		return nil
	}
	return failures
}

// gently returns a command that gets SIGTERM, with its children, when ctx ends.
func gently(ctx context.Context, program string, arguments ...string) *exec.Cmd {
	command := exec.CommandContext(ctx, program, arguments...)
	command.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	command.Cancel = func() error { return syscall.Kill(-command.Process.Pid, syscall.SIGTERM) }
	command.WaitDelay = 15 * time.Second
	return command
}
