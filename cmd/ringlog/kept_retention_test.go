package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ringlog/test/kit/ringlogtest"
)

func TestRestartWithoutTheFileKeepsRetention(t *testing.T) {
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
	file := func(text string) string {
		path := filepath.Join(t.TempDir(), "ringlog.toml")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return "--config=" + path
	}
	const week = "604800000"
	forever := file(`"log.retention.hours" = -1`)
	broker := start(forever)
	s.expect("topic create orders", "", exitOK)
	for _, step := range []struct {
		flags     []string
		retention string
		warns     bool
	}{
		{nil, "-1", true},
		{nil, "-1", true},
		{[]string{"--set=log.retention.ms=1d"}, "86400000", false},
		// A setting that the operator removes from the file or the flags is gone.
		{[]string{forever}, "-1", false},
		{[]string{file("")}, week, false},
		{[]string{"--set=log.retention.hours=-1"}, "-1", false},
		{nil, week, false},
	} {
		broker.Kill()
		broker = start(step.flags...)
		expect(step.retention, step.warns)
	}
}
