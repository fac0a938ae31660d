package nativewire

import (
	"bytes"
	"fmt"
	"os"
	"reflect"
	"testing"
)

var (
	topicID   = [16]byte{0: 0xaa, 15: 0xbb}
	partition = Partition{topicID, 2}
	positions = []Position{{partition, 42, 0}}
	member    = Member{"g", "m", 3}
)

// vectors are the test vectors of the specification.
var vectors = []Message{
	&Hello{Magic, 1, 1, "app"}, &Welcome{1, 1 << 20, []string{}}, &Failure{"no"},
	&MetadataRequest{[]string{"t"}}, &Metadata{"c", 9, []Broker{{1, "h:1"}}, []Topic{{"t", 0, topicID, 1024, 1, []int32{1, -1}}}}, &Changed{9},
	&CreateTopic{"t", 0, 3, -1, []Config{{"k", "v"}}}, &InitProducer{}, &Producer{5, 0},
	&Produce{partition, -1, "", []byte{0xba, 0x7c}}, &Produced{42, -1}, &ListOffsets{0, positions}, &Positions{positions},
	&Subscribe{0, 4096, positions}, &Credit{4096}, &Section{1, 0, 43, []Aborted{}, 70},
	&QueueHeartbeat{member, []string{"t"}}, &Acquire{"g", 8, 5000, []Partition{partition}},
	&Acquired{30000, []Delivery{{partition, "t", 0, []Locked{{42, 43, 1}}, []byte{0xba, 0x7c}}}},
	&Acknowledge{"g", []Ack{{partition, 42, Release, 1000, "no"}}}, &Acknowledged{[]Code{0, CodeLockLost}},
	&Exchange{Acquire{"g", 8, 0, []Partition{}}, ModeWatch, 7, []Accepts{{partition, []Range{{42, 43}}}}},
	&Exchanged{Acquired{30000, []Delivery{}}, 1, []Confirmation{{7, []Code{0}}}},
	&FindCoordinator{0, "g"}, &Heartbeat{member, 1000, []string{"t"}, []Partition{partition}},
	&Assignment{3, 5000, []Partition{partition}}, &GroupOffsets{member, positions},
	&TxnCommit{Transaction{"x", Producer{5, 1}}, GroupOffsets{member, []Position{}}}, &EndTxn{Transaction{"x", Producer{5, 1}}, 1},
	&Session{60000, topicID}, &RenewSession{topicID}, &CreateTopicV2{CreateTopic{"t", 0, 3, -1, []Config{}}, topicID},
	&CountDead{"q"}, &DeadCounts{1, []DeadCount{{partition, "t", 3, 1}}}, &ListDead{"q", partition, 42}, &DeadList{7, 50, 0, []DeadRange{{42, 43, 1, "rejected", "no"}}},
	&Redrive{"q", partition, 5, 1, []int64{42, 43}}, &Redriven{2, 1, []int64{}, []int64{43}},
	&Throttled{1500}, &Progress{10000},
	&PrepareDelete{"t"}, &DeleteTopic{"t", topicID}, &DescribeGroup{"g"},
	&Group{9, "consumer", "Stable", []GroupMember{{"m", "i", "app", "/h", []Partition{partition}}}, []GroupTopic{{"t", topicID, []int64{-1, 42}}}},
	&ProduceMany{-1, "x", []PartitionBatch{{partition, []byte{0xba, 0x7c}}}}, &ProducedMany{[]BatchResult{{CodeNotLeader, "no", Produced{-1, -1}}}},
	&ListTopics{9}, &TopicList{10, 0, []string{"t"}}, &EpochEndRequest{[]PartitionEpoch{{partition, 4}}}, &EpochEnds{[]EpochEnd{{0, 5, 3, 40}}},
	&SubscribeV2{Subscribe{0, 4096, positions}, "r", []Source{{5, 1}}}, &HeartbeatV2{Heartbeat{member, 1000, []string{}, []Partition{}}, "i", "t.*"},
	&GroupOffsetsV2{GroupOffsets{member, positions}, []int32{4}}, &PositionsV2{Positions{positions}, []int32{4}},
}

func blank(m Message) Message { return reflect.New(reflect.TypeOf(m).Elem()).Interface().(Message) }

func TestVectorsMatchTheSpecification(t *testing.T) {
	page, err := os.ReadFile("../../docs/internals/format/native.md")
	if err != nil {
		t.Fatal(err)
	}
	var c Codec
	want := func(name string, encoded []byte) {
		if !bytes.Contains(page, fmt.Appendf(nil, "`%x`", encoded)) {
			t.Errorf("the specification lacks %s %x", name, encoded)
		}
	}
	want("frame", c.AppendFrame(nil, Header{Kind: KindProduce, Code: CodeNotLeader, ID: 7}, &Failure{"no"}))
	for _, m := range vectors {
		encoded, decoded := c.Append(nil, m), blank(m)
		want(fmt.Sprintf("%T", m), encoded)
		if err := c.Decode(encoded, decoded); err != nil || !reflect.DeepEqual(decoded, m) {
			t.Errorf("%+v decodes to %+v, %v", m, decoded, err)
		}
	}
}

// FuzzMessages checks that whatever decodes encodes to the same bytes, for requests and responses.
func FuzzMessages(f *testing.F) {
	for _, m := range vectors {
		f.Add(new(Codec).Append(nil, m))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		var c Codec
		for _, m := range vectors {
			if m = blank(m); c.Decode(body, m) == nil && !bytes.Equal(c.Append(nil, m), body) {
				t.Errorf("%+v does not encode to %x", m, body)
			}
		}
	})
}
