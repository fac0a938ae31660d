package replication

import (
	"flag"
	"testing"

	"golang.org/x/sys/unix"

	"ringlog/internal/testkit/testenv"
)

// Each simulated broker touches a few bytes of its pools, for which the kernel would zero whole huge pages.
func TestMain(m *testing.M) {
	if flag.Parse(); !testenv.Soak() && flag.Lookup("test.bench").Value.String() == "" {
		_ = unix.Prctl(unix.PR_SET_THP_DISABLE, 1, 0, 0, 0)
	}
	m.Run()
}
