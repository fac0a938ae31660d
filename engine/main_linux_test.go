package engine

import (
	"flag"
	"testing"

	"golang.org/x/sys/unix"

	"ringlog/internal/testkit/testenv"
)

// The tests touch a few bytes in each of thousands of pools, and zeroing huge pages for them takes a third of the CPU time.
func TestMain(m *testing.M) {
	if flag.Parse(); !testenv.Soak() && flag.Lookup("test.bench").Value.String() == "" {
		_ = unix.Prctl(unix.PR_SET_THP_DISABLE, 1, 0, 0, 0)
	}
	m.Run()
}
