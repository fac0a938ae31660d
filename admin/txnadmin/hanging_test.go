package txnadmin

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestAbortOverUnreadableOffsetsNamesTheRemedy(t *testing.T) {
	topic := kmsg.WriteTxnMarkersResponseMarkerTopic{Partitions: []kmsg.WriteTxnMarkersResponseMarkerTopicPartition{{ErrorCode: kerr.CorruptMessage.Code}}}
	err := markerError(&kmsg.WriteTxnMarkersResponse{Markers: []kmsg.WriteTxnMarkersResponseMarker{{Topics: []kmsg.WriteTxnMarkersResponseMarkerTopic{topic}}}})
	if err == nil || !strings.Contains(err.Error(), "topic accept-gap") {
		t.Errorf("got %v", err)
	}
}
