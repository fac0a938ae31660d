package native

import (
	"testing"

	wire "ringlog/internal/nativewire"
	"ringlog/test/kit/ringlogtest"
)

// The requests wait in the socket of a frozen broker, so it reads them before it has heard of the topic.
func TestLaggingBrokerDeletesANewTopic(t *testing.T) {
	cluster := ringlogtest.StartCluster(t, 3)
	node := cluster.Nodes[2]
	healthy, lagging := dial(t, cluster.Nodes[0].Native, encode(wire.KindHello, 0, hello)), dial(t, node.Native, encode(wire.KindHello, 0, hello))
	lagging.await(wire.KindHello)
	node.Pause()
	var m wire.Metadata
	for len(m.Topics) == 0 || m.Topics[1].Code != 0 || m.Topics[0].Code != 0 {
		for _, name := range []string{"deleted", "prepared"} {
			healthy.call(wire.KindCreateTopic, &wire.CreateTopic{Name: name, Partitions: 1, ReplicationFactor: 1}, &wire.Changed{})
		}
		healthy.call(wire.KindMetadata, &wire.MetadataRequest{Topics: []string{"deleted", "prepared"}}, &m)
	}
	deletion := &wire.DeleteTopic{Name: "deleted", ID: m.Topics[0].ID}
	preparing := dial(t, node.Native, encode(wire.KindHello, 0, hello), encode(wire.KindPrepareDelete, 1, &wire.PrepareDelete{Name: "prepared"}))
	lagging.Write(encode(wire.KindDeleteTopic, 1, deletion))
	node.Resume()

	if h, _ := preparing.await(wire.KindPrepareDelete); h.Code != 0 && !h.Code.Retriable() {
		t.Errorf("PrepareDelete: %v", h.Code)
	}
	h, _ := lagging.await(wire.KindDeleteTopic)
	for h.Code.Retriable() {
		h.Code = lagging.call(wire.KindDeleteTopic, deletion, &wire.Changed{})
	}
	code := wire.CodeUnavailable
	for code.Retriable() {
		code = healthy.call(wire.KindPrepareDelete, &wire.PrepareDelete{Name: "deleted"}, &wire.DeleteTopic{})
	}
	if h.Code != 0 || code != wire.CodeUnknownTopic {
		t.Errorf("DeleteTopic returned code %d, and a later PrepareDelete code %d", h.Code, code)
	}
}

// controller_mutation_rate does not count a request that deletes nothing, so it must not write to the metadata log.
func TestDeletingNothingWritesNoMetadata(t *testing.T) {
	const rounds = 20
	s := dial(t, ringlogtest.StartCluster(t, 3).Nodes[0].Native, encode(wire.KindHello, 0, hello))
	var before, after wire.Metadata
	s.call(wire.KindMetadata, &wire.MetadataRequest{}, &before)
	for range rounds {
		s.call(wire.KindPrepareDelete, &wire.PrepareDelete{Name: "missing"}, &wire.DeleteTopic{})
		s.call(wire.KindDeleteTopic, &wire.DeleteTopic{Name: "missing"}, &wire.Changed{})
	}
	s.call(wire.KindMetadata, &wire.MetadataRequest{}, &after)
	if written := after.Index - before.Index; written >= rounds { // the brokers may write a few entries themselves
		t.Errorf("%d requests wrote %d metadata entries", 2*rounds, written)
	}
}
