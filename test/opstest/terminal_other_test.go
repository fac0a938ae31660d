//go:build !linux

package opstest

import (
	"os"
	"testing"
)

const noTerminal = "confirming a command needs a pseudo-terminal; this test runs on Linux"

func terminalWith(t testing.TB, _ string) *os.File {
	t.Skip(noTerminal)
	return nil
}
