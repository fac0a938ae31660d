//go:build !planted

package engine

import (
	"strings"
	"testing"

	"ringlog/engine/internal/rule"
)

func TestBreakingNeedsBuildTag(t *testing.T) {
	options := Options{Directory: t.TempDir()}.Breaking(rule.AcknowledgeWritten)
	if _, err := New(options); err == nil || !strings.Contains(err.Error(), "-tags=planted") {
		t.Errorf("New returned %v, want an error that names the tag", err)
	}
	if _, err := NewStepper(options); err == nil || !strings.Contains(err.Error(), "-tags=planted") {
		t.Errorf("NewStepper returned %v, want an error that names the tag", err)
	}
}

func TestFaultBranchesAreNotCompiled(t *testing.T) {
	compiled, absent := faultBranches(t)
	t.Logf("%d branches have no machine code", len(absent))
	if len(compiled) > 0 {
		t.Errorf("these branches have machine code without the build tag: %v", compiled)
	}
}
