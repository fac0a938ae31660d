package raftctl

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"ringlog/raftctl/raftnode"
)

func TestAppendsThatArriveDuringAnFsyncShareTheNext(t *testing.T) {
	const entries = 100
	options := testOptions()
	options.NodeID, options.Voters, options.Create, options.Transport = 1, []int32{1, 2, 3}, true, discardingTransport{}
	c, err := Open(t.Context(), t.TempDir(), options)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	transactions, diskDone := 0, make(chan struct{})
	defer close(diskDone)
	if err := c.input(t.Context(), func(*raftnode.Node) {
		c.loop.store.committed = func() { transactions++ }
		<-diskDone
	}); err != nil {
		t.Fatal(err)
	}
	leader, term := raftnode.RaftID(c.Image(), 2), uint64(1)
	for index := uint64(1); index <= entries; index++ {
		data, err := proto.Marshal(&raftpb.Message{
			Type: raftpb.MessageType_MsgApp.Enum(), From: &leader, To: &c.raftID, Term: &term, LogTerm: &term, Index: &index,
			Entries: []*raftpb.Entry{{Term: &term, Index: new(index + 1)}},
		})
		if err != nil {
			t.Fatal(err)
		}
		if err := c.Receive(t.Context(), data); err != nil {
			t.Fatal(err)
		}
	}
	diskDone <- struct{}{}
	for stored, used := uint64(0), 0; stored <= entries; {
		if err := c.onStore(func() error {
			stored, used = c.loop.store.last, transactions
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		if used > 1 {
			t.Fatalf("%d entries took %d transactions", stored-1, used)
		}
	}
}

type discardingTransport struct{}

func (discardingTransport) Send([]Message) {}
