package main

import (
	"context"
	"slices"
	"time"

	"ringlog/admin/doctor"
	"ringlog/internal/base/pauses"
	"ringlog/server"
)

// stepTimeout is the least time limit of a step. Once one has reached it, the others get only --timeout, because they
// probably wait for the same disk.
const stepTimeout = 8 * time.Second

// The checks whose findings are final at the start, once the configuration is known, and once the directories are.
var (
	hostChecks    = []string{"platform", "sysctl", "huge-pages", "overcommit", "clock-source"}
	machineChecks = []string{"zero-copy", "files", "config", "cpu", "advertised", "peer-certificate"}
	storageChecks = []string{"io", "memlock", "config", "disk", "file-system", "mount", "direct-io", "device", "space", "inodes", "memory", "cpu-affinity", "numa", "clock"}
	// brokerChecks need a response from a running broker.
	brokerChecks = []string{"metadata", "controllers", "health", "partitions"}
	// configuredChecks need valid settings and a directory that responds.
	configuredChecks = []string{"files", "setting", "data-dir", "disk", "startup", "file-system", "mount", "direct-io", "device", "space", "inodes",
		"memory", "cpu", "cpu-affinity", "numa", "listener", "advertised", "peer-certificate"}
)

// examination gathers facts in steps with a time limit, and shows each finding once no later step can change it.
type examination struct {
	facts             doctor.Facts
	limit, laterLimit time.Duration
	show              func(doctor.Finding)
	shown             []doctor.Finding

	node  *containerNode // set if the settings are its own
	needs server.Needs   // zero unless the settings are valid
}

// step reports whether collect has finished in time. A system call cannot be canceled, so collect works on a copy of the
// facts, and the caller must not read anything else that it writes unless it has finished.
func (e *examination) step(ctx context.Context, check, subject string, collect func(*doctor.Facts)) bool {
	facts, finished := e.facts, make(chan struct{})
	waiting, endWait := context.WithCancel(ctx)
	defer endWait()
	facts.Disks, facts.Settings = slices.Clone(facts.Disks), slices.Clone(facts.Settings)
	facts.StartupFaults, facts.Unchecked = slices.Clone(facts.StartupFaults), slices.Clone(facts.Unchecked)
	go func() {
		defer endWait()
		defer close(finished)
		collect(&facts)
	}()
	pauses.Await(waiting.Done(), e.limit)
	select {
	case <-finished:
		e.facts = facts
		return true
	case <-ctx.Done():
	default:
		e.facts.Unfinished = append(e.facts.Unfinished, doctor.Unfinished{Check: check, Subject: subject, Seconds: e.limit.Seconds()})
		e.limit = e.laterLimit
		e.publish(check)
	}
	return false
}

// skip notes that those of the checks which have no finding were left out.
func (e *examination) skip(reason string, checks ...string) {
	findings := doctor.Examine(&e.facts)
	for _, check := range checks {
		if !slices.ContainsFunc(findings, func(f doctor.Finding) bool { return f.Check == check }) {
			e.facts.Unchecked = append(e.facts.Unchecked, doctor.Unchecked{Check: check, Reason: reason})
		}
	}
}

// publish shows the new findings of the checks, or of all if none is named.
func (e *examination) publish(checks ...string) {
	for _, finding := range doctor.Examine(&e.facts) {
		if (len(checks) == 0 || slices.Contains(checks, finding.Check)) && !slices.Contains(e.shown, finding) {
			e.shown = append(e.shown, finding)
			e.show(finding)
		}
	}
}
