package main

import (
	"testing"

	"ringlog/internal/base/stalls"
)

func TestSlowTimeSumsBrokersAndExcludesTheWarmUp(t *testing.T) {
	warmUp := []stalls.Share{{Cause: "cpu", Broker: 1, Seconds: 50}}
	s := slowTime{}
	s.add(warmUp, 1)
	s.add(warmUp, -1)
	if got := s.String(); got != "no slow request" {
		t.Errorf("got %q", got)
	}
	s.add([]stalls.Share{{Cause: "device", Broker: 1, Seconds: 35}, {Cause: "follower", Broker: 2, Seconds: 30},
		{Cause: "follower", Broker: 3, Seconds: 30}, {Cause: "gc", Broker: 1, Seconds: 3}, {Cause: "unattributed", Broker: 1, Seconds: 2}}, 1)
	if got, want := s.String(), "follower 60 %, device 35 %, unattributed 2.0 %"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestParsePerfStat(t *testing.T) {
	if got, err := parsePerfStat("# started on Monday, noon\n\n29,,raw_syscalls:sys_enter,1339423,100.00,,\n"); got != 29 || err != nil {
		t.Errorf("got %g, %v", got, err)
	}
	for _, text := range []string{"", "<not counted>,,raw_syscalls:sys_enter,0,0.00,,\n"} {
		if got, err := parsePerfStat(text); err == nil {
			t.Errorf("%q counts as %g", text, got)
		}
	}
}
