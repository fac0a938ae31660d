package security

import (
	"net/netip"
	"strconv"
	"testing"
	"time"
)

func TestFailuresOfOneUserSpareOthers(t *testing.T) {
	limit, address, now := new(failureLimit), netip.MustParseAddr("127.0.0.1"), time.Now()
	for range 2 * failuresPerAddress {
		limit.settle(address, "scraper", true, now)
	}
	if !limit.exceeded(address, "scraper", now) {
		t.Error("the scraper may go on guessing")
	}
	lockedOut := 0
	for user := range 100_000 {
		if limit.exceeded(address, strconv.Itoa(user), now) {
			lockedOut++
		}
	}
	if lockedOut > 3 { // 0.006 are expected, and 24 with one cell for each source
		t.Errorf("%d other users are locked out", lockedOut)
	}
}
