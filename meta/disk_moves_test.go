package meta

import (
	"errors"
	"fmt"
	"os"
	"testing"
)

func TestDiskMoveFixture(t *testing.T) {
	command := WitnessDiskMove{Broker: 2}
	image := applyAll(t, revisedCluster(t), command, WitnessDiskMove{Broker: 1}, command)
	var section encoder
	encodeDiskMoves(&section, image)
	frame := AppendCommand(nil, command)
	got := fmt.Sprintf("%x\n%x\n", section.dst, frame)
	if want, err := os.ReadFile("testdata/disk-moves-8.hex"); err != nil || got != string(want) {
		t.Errorf("the stored format changed (%v):\n%s", err, got)
	}
	if decoded, err := DecodeCommand(frame); err != nil || decoded != Command(command) {
		t.Errorf("the command is read as %+v: %v", decoded, err)
	}
	if decoded, err := DecodeImage(AppendImage(nil, image)); err != nil || decoded.LastDiskMove(2) != image.Index || decoded.LastDiskMove(1) != image.Index-1 {
		t.Errorf("the moves are read differently: %v", err)
	}
	if _, _, _, err := Apply(image, image.Index+1, WitnessDiskMove{Broker: 3}); !errors.Is(err, ErrStaleBroker) {
		t.Errorf("a move of no member: %v", err)
	}
}
