package securitytest

import (
	"bytes"
	"testing"

	wire "ringlog/internal/nativewire"
	"ringlog/meta"
)

func TestNativePatternsRevealOnlyDescribableTopics(t *testing.T) {
	t.Parallel()
	f := start(t)
	f.nativeCall(f.as("admin"), wire.KindFindCoordinator, &wire.FindCoordinator{Key: name})
	for _, describable := range []bool{false, true} {
		granted := rights{group: meta.OpRead}
		if describable {
			granted[topic] = meta.OpDescribe
		}
		f.grant(granted)
		if h, body := f.nativeCall(f.as("alice"), wire.KindListTopics, &wire.ListTopics{}); h.Code != 0 || bytes.Contains(body, []byte(name)) != describable {
			t.Errorf("ListTopics with %v: code %d, %q", granted, h.Code, body)
		}
		join := &wire.HeartbeatV2{Heartbeat: wire.Heartbeat{Member: wire.Member{Group: name, ID: "m"}}, Pattern: name}
		h, body := f.nativeCall(f.as("alice"), wire.KindHeartbeatV2, join)
		for h.Code.Retriable() && f.ctx.Err() == nil {
			h, body = f.nativeCall(f.as("alice"), wire.KindHeartbeatV2, join)
		}
		if h.Code != 0 || bytes.Contains(body, f.topicID[:]) != describable {
			t.Errorf("HeartbeatV2 with %v: code %d, %q", granted, h.Code, body)
		}
	}
}
