package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"ringlog/admin/doctor"
	"ringlog/server"
)

// examineStartup runs the checks that serve runs before it contacts other nodes.
func (e *examination) examineStartup(ctx context.Context, config *server.Config) {
	const check = "startup"
	inUse, withoutSettings := e.facts.Directory.Holder != "", e.facts.Broker.WithoutSettings
	switch f := &e.facts; {
	case f.Config.Fault != "" || f.Directory.Path == "" || f.Directory.Error != "" || f.DisksFault != "" || len(f.Unfinished) > 0:
		e.skip("the settings or the directories have an error", check)
		return
	case inUse && withoutSettings:
		e.skip("pass the settings of the running node", check)
		return
	}
	// The ports of a running node are in use, and the check of the listener already reports one that is taken.
	checksPorts := !inUse && !withoutSettings && e.facts.Network.ListenFree != doctor.No
	if !e.step(ctx, check, "the stored metadata and security", func(facts *doctor.Facts) {
		noteStartupFault(facts, config.CheckStored(ctx, inUse))
		noteStartupFault(facts, config.CheckFiles(ctx))
	}) {
		return
	}
	e.requestForStartup(ctx, "the key set for OAUTHBEARER", config.CheckTokenKeys)
	if checksPorts {
		e.requestForStartup(ctx, "the addresses to listen on", config.CheckPorts)
	}
	e.publish(check)
}

// requestForStartup runs a check that may wait for the network.
func (e *examination) requestForStartup(ctx context.Context, subject string, check func(context.Context) error) {
	limit := min(e.laterLimit, e.limit-time.Second) // it must end before the step does, which would blame a disk
	e.step(ctx, "startup", subject, func(facts *doctor.Facts) {
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		if err := check(ctx); err != nil && ctx.Err() != nil {
			facts.Unchecked = append(facts.Unchecked, timedOut("startup", subject, limit))
		} else {
			noteStartupFault(facts, err)
		}
	})
}

func noteStartupFault(facts *doctor.Facts, err error) {
	if errors.Is(err, server.ErrNotChecked) {
		reason := strings.TrimPrefix(err.Error(), server.ErrNotChecked.Error()+": ")
		facts.Unchecked = append(facts.Unchecked, doctor.Unchecked{Check: "startup", Reason: reason})
	} else if setting, ok := errors.AsType[*server.SettingError](err); ok && !strings.Contains(err.Error(), setting.Setting) {
		facts.StartupFaults = append(facts.StartupFaults, fmt.Sprintf("%s: %v", setting.Setting, err))
	} else if err != nil {
		facts.StartupFaults = append(facts.StartupFaults, strings.ReplaceAll(err.Error(), "\n", "; "))
	}
}
