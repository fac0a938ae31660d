package native

import (
	"bytes"
	"testing"

	wire "ringlog/internal/nativewire"
)

func TestRepeatedRequestsLeaveOtherClientsAlone(t *testing.T) {
	_, s, p := startBroker(t, "--set", "transaction.state.log.num.partitions=1")
	for _, token := range [][16]byte{{}, {1}} {
		request := &wire.CreateTopicV2{Name: "t", Partitions: 1, ReplicationFactor: 1, Token: token}
		if code := s.call(wire.KindCreateTopicV2, request, &wire.Changed{}); code != wire.CodeTopicExists {
			t.Errorf("creating another client's topic with token %x: code %d", token, code)
		}
	}

	var current wire.DeleteTopic
	code := s.call(wire.KindDeleteTopic, &wire.DeleteTopic{Name: "t", ID: [16]byte{1}}, &wire.Changed{})
	if s.call(wire.KindPrepareDelete, &wire.PrepareDelete{Name: "t"}, &current); code != 0 || current.ID != p.Topic {
		t.Errorf("deleting an earlier topic of that name: code %d, and the name has ID %x", code, current.ID)
	}

	var owner wire.Producer
	for code = wire.CodeUnavailable; code.Retriable(); {
		s.call(wire.KindFindCoordinator, &wire.FindCoordinator{Type: wire.TransactionCoordinator, Key: "taken"}, &wire.Broker{})
		code = s.call(wire.KindInitProducer, &wire.InitProducer{TransactionalID: "taken", TimeoutMillis: 60_000}, &owner)
	}
	if owner.ID < 1<<24 {
		t.Errorf("a new broker issued producer ID %d, which a client of an earlier one may have", owner.ID)
	}
	for id, mayRegister := range map[string]bool{"taken": false, "expired": true} {
		s.Write(encode(wire.KindEndTxn, 1, &wire.EndTxn{TransactionalID: id, Producer: wire.Producer{ID: owner.ID + 1}}))
		h, body := s.await(wire.KindEndTxn)
		if h.Code != wire.CodeProducerFenced || bytes.HasSuffix(body, []byte(wire.UnknownTransactionalID)) != mayRegister {
			t.Errorf("an abort for the %s ID: code %d, %q", id, h.Code, body)
		}
	}
}
