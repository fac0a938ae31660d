//go:build !planted

package crashtest

import (
	"strings"
	"testing"

	"ringlog/engine/internal/rule"
)

func TestBrokenNeedsBuildTag(t *testing.T) {
	failure := randomPlan.explore(1, rule.AcknowledgeWritten, false).Failure
	if failure == nil || !strings.Contains(failure.Err.Error(), "-tags=planted") {
		t.Errorf("Explore returned %v, want a failure that names the tag", failure)
	}
}
