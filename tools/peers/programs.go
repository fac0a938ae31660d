package main

import (
	"context"
	"errors"
	"log"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"time"
)

// prepare builds and installs everything first, because the private network cannot download.
// Only a failure to build Ringlog is fatal; any other costs only the systems that need the program.
func (o *options) prepare(ctx context.Context, rows []row) error {
	if err := o.buildRinglog(ctx); err != nil {
		return err
	}
	var kafka, nats, store, redis, lines error
	for _, r := range rows {
		for _, s := range r.systems {
			if needsJars := o.javaCheck || r.method == javaProducer || s.isKafka(); needsJars && kafka == nil {
				kafka = o.installKafka(ctx)
			}
			if s.isJetStream() && nats == nil {
				nats = o.installNATS(ctx)
			}
		}
	}
	if slices.ContainsFunc(rows, func(r row) bool { return r.method == embeddedStore }) {
		store = o.buildProgram(ctx, storebench)
	}
	if slices.ContainsFunc(rows, func(r row) bool { return r.method == redisBenchmark }) {
		redis = o.buildProgram(ctx, redisExample)
	}
	if slices.ContainsFunc(rows, func(r row) bool { return r.method == subscribers }) {
		lines = o.buildProgram(ctx, lineExample)
	}
	failures := errors.Join(kafka, nats, store, redis, lines)
	if failures != nil && !o.prepareOnly {
		log.Print(failures)
		return nil
	}
	return failures
}

// programPath is the binary that buildProgram makes of a directory of the repository.
func (o *options) programPath(dir string) (string, error) {
	return filepath.Abs(filepath.Join(o.out, filepath.Base(dir)))
}

// buildProgram does nothing after the restart in a private network, where the program exists.
func (o *options) buildProgram(ctx context.Context, dir string) error {
	path, err := o.programPath(dir)
	if err == nil && currentNetwork() == nil {
		log.Print("building ", dir)
		_, err = output(exec.CommandContext(ctx, "go", "-C", dir, "build", "-o", path, "."))
	}
	return err
}

// gently returns a command that gets SIGTERM, with its children, when ctx ends.
func gently(ctx context.Context, program string, arguments ...string) *exec.Cmd {
	command := exec.CommandContext(ctx, program, arguments...)
	command.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	command.Cancel = func() error { return syscall.Kill(-command.Process.Pid, syscall.SIGTERM) }
	command.WaitDelay = 15 * time.Second
	return command
}
