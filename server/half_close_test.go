package server

import (
	"encoding/binary"
	"io"
	"math"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/broker/brokertest"
	"ringlog/frontend/frontendtest"
)

func TestHalfCloseCompletesLongPollsAndLaterRequests(t *testing.T) {
	s := start(t, testConfig(t, t.TempDir()))
	brokertest.CreateTopic(t, s.broker, "t", 1, nil)
	fetch := kmsg.NewPtrFetchRequest()
	fetch.Version, fetch.MinBytes, fetch.MaxWaitMillis = 4, 1, math.MaxInt32
	fetch.Topics = []kmsg.FetchRequestTopic{{Topic: "t", Partitions: []kmsg.FetchRequestTopicPartition{{PartitionMaxBytes: 1 << 20}}}}
	socket := frontendtest.DialLines(t, s.Addr())
	requests := []kmsg.Request{fetch, fetch, kmsg.NewPtrMetadataRequest()}
	for i, request := range requests {
		frontendtest.SendLines(t, socket, kmsg.NewRequestFormatter().AppendRequest(nil, request, int32(i)))
	}
	_ = socket.CloseWrite()
	data, err := io.ReadAll(socket)
	responses := 0
	for ; len(data) > 0; responses++ {
		data = data[4+binary.BigEndian.Uint32(data):]
	}
	if responses != len(requests) || err != nil {
		t.Errorf("%d responses: %v", responses, err)
	}
}
