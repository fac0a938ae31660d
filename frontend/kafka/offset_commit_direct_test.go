package kafka

import (
	"bytes"
	"reflect"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/broker"
	"ringlog/broker/brokertest"
	"ringlog/group"
)

func TestDirectCommitAgreesWithGeneralPath(t *testing.T) {
	s, row := newScene(t, Options{}), lookup(int16(kmsg.OffsetCommit))
	asked := &kmsg.OffsetCommitRequest{Group: "readers", Generation: 7, MemberID: "member", InstanceID: new("instance"), RetentionTimeMillis: 9}
	for i, name := range []string{"first", "second"} {
		topic := kmsg.OffsetCommitRequestTopic{Topic: name, TopicID: brokertest.CreateTopic(t, s.broker, name, 3, nil).ID,
			Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: 2, Offset: 40, Timestamp: 6, LeaderEpoch: 5, Metadata: &name}, {Partition: int32(i), Offset: 41}}}
		topic.Partitions[0].UnknownTags.Set(3, []byte("tag"))
		asked.Topics = append(asked.Topics, topic)
	}
	// decode returns nil for a body that is left to the general path.
	decode := func(body []byte) *directCommit {
		r := &request{requestHeader: requestHeader{key: asked.Key(), version: asked.Version}, api: row, body: bytes.Clone(body)}
		d := &directCommit{call: call{session: &session{protocol: s.protocol}, api: row, version: r.version}}
		if !d.decode(s.broker.Image(), r) {
			return nil
		}
		general, err := decodeBody(r)
		if err != nil {
			t.Fatalf("version %d: accepted %x: %v", r.version, body, err)
		}
		clear(r.body) // the frame is reused
		if want := commitOf(s.broker.Image(), general.(*kmsg.OffsetCommitRequest)); !reflect.DeepEqual(&d.commit, want) {
			t.Fatalf("version %d: decoded %+v, want %+v", r.version, d.commit, want)
		}
		return d
	}
	for asked.Version = row.min; asked.Version <= row.max; asked.Version++ {
		body := asked.AppendTo(nil)
		for i := range body {
			decode(body[:i])
			for _, value := range []byte{0, 1, 3, 0xff} {
				changed := bytes.Clone(body)
				changed[i] = value
				decode(changed)
			}
		}
		d := decode(body)
		if d == nil {
			t.Fatalf("version %d is not served directly", asked.Version)
		}
		d.commit.Topics[1].Partitions[0].Err = group.ErrOffsetMetadataTooLarge
		for _, err := range []error{nil, broker.ErrNotCoordinator} {
			want := kmsg.OffsetCommitResponse{Version: asked.Version}
			d.call.describeCommit(asked, &want, &group.OffsetCommitted{Topics: d.commit.Topics}, err)
			if got := d.appendResponse(nil, want.IsFlexible(), err); !bytes.Equal(got, want.AppendTo(nil)) {
				t.Errorf("version %d after %v: response %x, want %+v", asked.Version, err, got, want)
			}
		}
	}
}
