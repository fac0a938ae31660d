package kafka

import (
	"math"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/frontend"
)

func TestEndOfInputEndsAShareFetch(t *testing.T) {
	s := newShareScene(t)
	s.acquire(s.client, s.fetchRequest(1, "a", 0), 0, 3, 1)
	request := s.fetchRequest(1, "a", 1)
	request.MaxWaitMillis = math.MaxInt32
	s.send(request)
	s.session.(frontend.InputEnder).InputEnded()
	for _, topic := range decode(t, request, s.next(request)).(*kmsg.ShareFetchResponse).Topics {
		if len(topic.Partitions[0].AcquiredRecords) > 0 {
			t.Error("the fetch waited until the locks expired")
		}
	}
}

func TestEndOfInputEndsAJoinBeforeOtherRequests(t *testing.T) {
	s := newGroupScene(t)
	(&member{client: s.connect(), group: "readers"}).join(2, "metadata")
	m := &member{client: s.connect(), group: "readers"}
	join, next := m.joinRequest(2, "metadata"), kmsg.NewPtrMetadataRequest()
	m.send(join)
	m.send(next)
	m.session.(frontend.InputEnder).InputEnded()
	if code := decode(t, join, m.next(join)).(*kmsg.JoinGroupResponse).ErrorCode; code != kerr.NotCoordinator.Code {
		t.Errorf("code %d, want NOT_COORDINATOR", code)
	}
	m.next(next)
}
