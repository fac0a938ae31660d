package main

import (
	"strings"
	"testing"

	"ringlog/internal/testkit/ringlogtest"
)

func TestRestartWithoutTheRetentionSettingKeepsIt(t *testing.T) {
	directory := t.TempDir()
	s := terminal{t: t}
	start := func(flags ...string) *ringlogtest.Broker {
		broker := ringlogtest.Start(t, ringlogtest.Options{DataDirectory: directory, Flags: flags})
		s.variables = map[string]string{"RINGLOG_BROKERS": broker.Address}
		return broker
	}
	expect := func(retention string, warns bool) {
		t.Helper()
		s.expect("config get topic orders retention.ms --json", "", exitOK, `"`+retention+`"`)
		status := s.expect("cluster status", "", exitOK)
		if strings.Contains(status, "started without log.retention.hours") != warns {
			t.Errorf("want a warning: %t\n%s", warns, status)
		}
	}
	broker := start("--set", "log.retention.hours=-1")
	s.expect("topic create orders", "", exitOK)
	expect("-1", false)
	broker.Kill()

	broker = start()
	expect("-1", true)
	broker.Kill()
	broker = start()
	expect("-1", true)
	broker.Kill()

	broker = start("--set", "log.retention.ms=1d")
	expect("86400000", false)
	broker.Kill()
	start()
	expect("604800000", false)
}
