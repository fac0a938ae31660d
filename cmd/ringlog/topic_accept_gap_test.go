package main

import (
	"strings"
	"testing"

	"ringlog/internal/adminwire"
)

func TestAcceptGapOutputNamesRefillingReplicas(t *testing.T) {
	if text := describeEffects(adminwire.Gaps{Refilling: []int32{3}}); !strings.Contains(text, "broker 3 is incomplete") || !strings.Contains(text, "acks=all") {
		t.Errorf("with a refill: %q", text)
	}
	if text := describeEffects(adminwire.Gaps{}); text != "" {
		t.Errorf("without one: %q", text)
	}
}
