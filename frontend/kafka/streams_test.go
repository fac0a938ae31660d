package kafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestStreamsGroupsNeedTheirProtocol(t *testing.T) {
	for _, disabled := range []bool{false, true} {
		s := newScene(t, Options{StreamsProtocolDisabled: disabled})
		beat := ask[*kmsg.StreamsGroupHeartbeatResponse](s.client, &kmsg.StreamsGroupHeartbeatRequest{Group: "g"})
		described := ask[*kmsg.StreamsGroupDescribeResponse](s.client, &kmsg.StreamsGroupDescribeRequest{Groups: []string{"g"}})
		for _, code := range []int16{beat.ErrorCode, described.Groups[0].ErrorCode} {
			if (code == kerr.UnsupportedVersion.Code) != disabled {
				t.Errorf("disabled=%t: %v", disabled, kerr.ErrorForCode(code))
			}
		}
	}
}
