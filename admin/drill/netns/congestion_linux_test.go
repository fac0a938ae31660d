package netns

import (
	"errors"
	"os"
	"testing"
)

// The empty algorithm is never allowed, so nothing is written even if the guard fails.
func TestCongestionIsSetOnlyAfterIsolate(t *testing.T) {
	own, _ := os.Readlink(namespacePath)
	for _, value := range []string{"", "1", own} {
		t.Setenv(isolatedVariable, value)
		if err := new(Network).SetCongestion("", ""); !errors.Is(err, errNotIsolated) {
			t.Errorf("%s=%s: %v", isolatedVariable, value, err)
		}
	}
}
