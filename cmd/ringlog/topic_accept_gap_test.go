package main

import (
	"strings"
	"testing"

	"ringlog/internal/base/features"
)

func TestAcceptGapOutputNamesRefillingReplicas(t *testing.T) {
	if text := describeEffects(features.Gaps{Refilling: []int32{3}}); !strings.Contains(text, "broker 3 is incomplete") || !strings.Contains(text, "acks=all") {
		t.Errorf("with a refill: %q", text)
	}
	if text := describeEffects(features.Gaps{}); text != "" {
		t.Errorf("without one: %q", text)
	}
}
