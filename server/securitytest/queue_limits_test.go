package securitytest

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	wire "ringlog/internal/nativewire"
	"ringlog/meta"
	"ringlog/test/kit/ringlogtest"
)

func TestQuotasAndVisibilityOfAQueue(t *testing.T) {
	t.Parallel()
	const recordBytes = 10_000
	v := startTwoViews(t)
	native := v.openQueue()
	defer native.Close()
	shareFetch := func(epoch, waitMillis int) *kmsg.ShareFetchResponse {
		return must(ringlogtest.Exchange[*kmsg.ShareFetchResponse](v.asAlice, v.requestWith(kmsg.ShareFetch, 2, fields{"ShareSessionEpoch": epoch,
			"AcknowledgementBatches": nil, "ForgottenTopicsData": nil, "MaxRecords": 100, "MaxBytes": 1 << 20, "MaxWaitMillis": waitMillis})))
	}

	// The burst is 20 ms of request time, and the fetch waits longer for records.
	v.setQuota("user", "alice", "request_percentage", 2)
	if r := shareFetch(0, 50); r.ErrorCode != 0 || r.ThrottleMillis != 0 {
		t.Fatalf("a fetch that only waited has error code %d and is throttled for %d ms", r.ErrorCode, r.ThrottleMillis)
	}
	v.setQuota("user", "alice", "request_percentage", 1e6)

	// A response holds at most one burst, which is a record and a half.
	for range 6 {
		v.producing(v.admin, name, recordBytes)()
	}
	v.setQuota("user", "alice", "consumer_byte_rate", 6*recordBytes)
	if got := len(shareFetch(1, fiveMinutes).Topics[0].Partitions[0].Records) / recordBytes; got != 1 {
		t.Fatalf("ShareFetch returned %d records, want 1", got)
	}
	var acquired wire.Acquired
	native.call(wire.KindAcquire, &wire.Acquire{Group: name, RecordsMax: 100, WaitMillis: fiveMinutes, Partitions: []wire.Partition{native.partition}}, &acquired)
	if got := len(acquired.Deliveries[0].Batches) / recordBytes; got != 1 {
		t.Errorf("Acquire returned %d records, want 1", got)
	}

	v.grant(rights{group: meta.OpDescribe, topic: meta.OpDescribe})
	describe := v.request(kmsg.ShareGroupDescribe, 1)
	v.prepare(&kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: name, MemberID: "visible", SubscribedTopicNames: []string{name}})
	v.expect(describe, `"MemberID":"visible"`)
	v.prepare(&kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: name, MemberID: "other", SubscribedTopicNames: []string{hiddenName}})
	v.expect(describe, `"ErrorCode":29`, "!"+either(hiddenName, v.hiddenID))
}
