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
