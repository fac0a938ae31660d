package main

import (
	"strings"
	"testing"
)

// Cobra lists a command without a group under "Additional Commands".
func TestEveryRootCommandHasAGroup(t *testing.T) {
	help, _, _ := script{}.execute(t, nil, "--help")
	if strings.Contains(help, "Additional Commands:") || !strings.Contains(help, "Benchmark, size and test:") {
		t.Errorf("add commands with addGroup:\n%s", help)
	}
}
