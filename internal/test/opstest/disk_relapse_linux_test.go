package opstest

import (
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"ringlog/internal/testkit/faultfs"
	"ringlog/internal/testkit/testenv"
)

// A test file can be written, but a recovery would fail.
func TestOnlyDiskStaysReadableWhileItsJournalFails(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	faulty := faultfs.New(t)
	s, n, _ := newBrokerWithDisks(t, 1, false)
	must(t, n.Stop())
	setDisks(n, faulty.Path)
	must(t, n.Start(t.Context()))
	s.run("topic create orders -p 1", "")
	s.fill("orders", 10, 1)
	faulty.Fail(faultfs.Flush, "*.journal", syscall.EIO)
	if s.sendOnce("orders") == nil {
		t.Fatal("a record was acknowledged without an fsync")
	}
	for met := faulty.Met(); faulty.Met() < met+2; { // the broker tries the file again
		time.Sleep(100 * time.Millisecond)
	}
	if text, err := os.ReadFile(n.Log); err != nil || strings.Contains(string(text), "disk is offline") {
		t.Fatalf("the disk was suspended (%v):\n%s", err, n.LogTail(10))
	}
	s.expectRecords("orders", 10)
	faulty.Heal()
	s.eventually("cluster status", "is healthy")
	must(t, s.sendOnce("orders"))
}
