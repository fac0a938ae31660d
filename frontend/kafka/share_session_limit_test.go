package kafka

import (
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/broker/brokertest"
)

func TestShareFetchReportsTheSessionLimit(t *testing.T) {
	b, _ := brokertest.Start(t, brokertest.NewEngine(), brokertest.Options{Configs: map[string]string{"group.share.max.share.sessions": "1"}})
	protocol := New(Options{Broker: b})
	first, second := newClient(t, protocol), newClient(t, protocol)
	defer second.session.Closed(net.ErrClosed)
	defer first.session.Closed(net.ErrClosed)
	for i, step := range []struct {
		client *client
		member string
		epoch  int32
		want   error
	}{
		{first, "a", shareEpochOpen, nil},
		{second, "b", shareEpochOpen, kerr.ShareSessionLimitReached},
		{first, "a", shareEpochOpen, nil}, // opening it again needs no further place
		{first, "a", shareEpochClose, nil},
		{second, "b", shareEpochOpen, nil},
	} {
		request := &kmsg.ShareFetchRequest{Version: 2, GroupID: new("workers"), MemberID: &step.member, ShareSessionEpoch: step.epoch, MaxRecords: 1}
		if got := kerr.ErrorForCode(ask[*kmsg.ShareFetchResponse](step.client, request).ErrorCode); got != step.want {
			t.Errorf("step %d: %v, want %v", i, got, step.want)
		}
	}
}
