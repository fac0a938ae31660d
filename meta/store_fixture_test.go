package meta

import (
	"fmt"
	"os"
	"reflect"
	"testing"
)

func TestRemoteStoreAndRecoveryFixture(t *testing.T) {
	command := ChangeRemoteStore{RemoteStore{
		Version: 1, Claim: StoreClaim{2, 3}, Pending: []StoreClaim{{4, 5}}, Index: 6, Generation: [16]byte{7},
		Addresses: 8, PeriodMillis: 9, Takeover: TakeoverAcceptingLoss, Rejection: "reason",
	}}
	image := applyAll(t, NewImage(), FormatCluster{ClusterID: "c"}, command)
	image.recoveredIDs = 10
	snapshot, frame := AppendImage(nil, image), AppendCommand(nil, command)
	got := fmt.Sprintf("%x\n%x\n", snapshot, frame)
	if want, err := os.ReadFile("testdata/store-7.hex"); err != nil || got != string(want) {
		t.Errorf("the stored format changed (%v):\n%s", err, got)
	}
	if decoded, err := DecodeCommand(frame); err != nil || !reflect.DeepEqual(decoded, command) {
		t.Errorf("the command is read as %+v: %v", decoded, err)
	}
	if decoded, err := DecodeImage(snapshot); err != nil || !reflect.DeepEqual(decoded.RemoteStore(), command.Store) || decoded.ProducerIDFloor() != 10 {
		t.Errorf("the snapshot is read differently: %v", err)
	}
}
