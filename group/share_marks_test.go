package group

import (
	"bytes"
	"fmt"
	"os"
	"testing"

	"ringlog/group/share"
	"ringlog/meta"
)

// The fixture is a share-partition record with re-drive marks, as key and value in hex. It is never rewritten.
func TestRedriveMarksMatchTheFixture(t *testing.T) {
	r := newShareRig(t)
	r.heartbeat("a", JoinEpoch, "jobs")
	r.loadShare(meta.TopicID{1}, 3, 9)
	p := share.New(100, 8)
	p.Configure(r.now, share.Settings{LockMillis: 1000, DeliveryLimit: 5, RecordLocks: 100})
	p.Redrive(share.Redrive{Offsets: []int64{3, 7}}, 0, 100)
	p.Redrive(share.Redrive{Offsets: []int64{50}, Pin: true}, 0, 100)
	s := ShareState{Topic: meta.TopicID{1}, Partition: 3, Token: 77, Marks: p.Marks()}
	s.Snapshot, s.Sequence = p.Snapshot()
	r.ask(&StoreShare{GroupID: "workers", States: []ShareState{s}})
	marked := r.log[len(r.log)-1]
	fixture, err := os.ReadFile("testdata/share-marks-v0.hex")
	if written := fmt.Sprintf("%x %x\n", marked.Key, marked.Value); err != nil || string(fixture) != written {
		t.Fatalf("the record differs from the fixture (%v):\n%s", err, written)
	}
	if r.restart(); !bytes.Equal(r.shareStates().States[0].Marks, s.Marks) {
		t.Fatalf("loaded %+v, want %+v", r.shareStates(), s)
	}

	// A leader of release 6d14751 stores no marks. Keeping the earlier ones would skip a job that has died again.
	s.Marks, s.Sequence = nil, s.Sequence+1
	r.ask(&StoreShare{GroupID: "workers", States: []ShareState{s}})
	if r.restart(); r.shareStates().States[0].Marks != nil {
		t.Errorf("the marks outlive their snapshot: %x", r.log[len(r.log)-1].Value)
	}
}
