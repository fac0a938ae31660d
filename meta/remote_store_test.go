package meta

import (
	"encoding/hex"
	"errors"
	"reflect"
	"testing"
)

var storeRecord = RemoteStore{
	Version: 1, Claim: StoreClaim{2, 3}, Pending: []StoreClaim{{4, 5}}, Index: 6, Generation: [16]byte{7}, Addresses: 8,
	PeriodMillis: 9, Takeover: TakeoverAcceptingLoss, Rejection: "no",
}

func TestRemoteStoreFormatIsStable(t *testing.T) {
	const want = "01020301040506070000000000000000000000000000000812" + "02026e6f"
	frame := AppendCommand(nil, ChangeRemoteStore{storeRecord})
	if got := hex.EncodeToString(frame[frameHeader:]); got != want || frame[2] != frameVersionLevels {
		t.Errorf("version %d, body %s", frame[2], got)
	}
	if decoded, err := DecodeCommand(frame); err != nil || !reflect.DeepEqual(decoded, ChangeRemoteStore{storeRecord}) {
		t.Errorf("%+v, %v", decoded, err)
	}
}

func TestRemoteStoreChangesInVersionOrder(t *testing.T) {
	image, _, _, _ := Apply(NewImage(), 1, FormatCluster{ClusterID: "c"})
	if image.WithStoreTakeover() != image {
		t.Error("a takeover changed an image without tiered storage")
	}
	image, _, _, err := Apply(image, 2, ChangeRemoteStore{storeRecord})
	if _, _, _, repeated := Apply(image, 3, ChangeRemoteStore{storeRecord}); err != nil || !errors.Is(repeated, ErrStaleRemoteStore) {
		t.Fatalf("first change: %v; repeated: %v", err, repeated)
	}
	want := storeRecord
	want.Version, want.Takeover, want.Rejection = 2, TakeoverIfComplete, ""
	taken, err := DecodeImage(AppendImage(nil, image.WithStoreTakeover()))
	if err != nil || !reflect.DeepEqual(taken.RemoteStore(), want) || !reflect.DeepEqual(image.RemoteStore(), storeRecord) {
		t.Errorf("%+v, %v", taken, err)
	}
}

func TestReplicasMayKeepOnlyTieredRecords(t *testing.T) {
	id := TopicID{1}
	for enabled, want := range map[string][3]int64{"true": {9, 4, 2}, "false": {9, 9, 2}} {
		image := NewImage()
		apply := func(command Command) {
			var err error
			if image, _, _, err = Apply(image, image.Index+1, command); err != nil {
				t.Fatal(err)
			}
		}
		apply(FormatCluster{ClusterID: "c"})
		apply(StartBroker{ID: 1})
		apply(CreateTopics{Topics: []NewTopic{{Name: "t", ID: id, LogIDs: []LogID{{1}}, ReplicationFactor: 1, Configs: map[string]string{remoteStorageEnable: enabled}}}})
		beforeUpload := image.RequiredStart(id, 0, 9)
		apply(ChangeRemoteLog{LeaderEpoch: image.topics[0].Partitions[0].LeaderEpoch, Log: RemoteLog{Topic: id, Version: 1, Start: 4, End: 9}})
		if got := [3]int64{beforeUpload, image.RequiredStart(id, 0, 9), image.RequiredStart(id, 0, 2)}; got != want {
			t.Errorf("enabled=%s: %v, want %v", enabled, got, want)
		}
	}
}
