package meta

import (
	"errors"
	"fmt"
	"os"
	"testing"
)

func TestSessionTimeoutFixture(t *testing.T) {
	command := RecordSessionTimeout{Millis: 60_000}
	image, frame := applyAll(t, revisedCluster(t), command), AppendCommand(nil, command)
	var section encoder
	encodeSessionTimeout(&section, image)
	got := fmt.Sprintf("%x\n%x\n", frame, section.dst)
	if want, err := os.ReadFile("testdata/session-timeout-8.hex"); err != nil || got != string(want) {
		t.Errorf("the stored format changed (%v):\n%s", err, got)
	}
	if decoded, err := DecodeCommand(frame); err != nil || decoded != command {
		t.Errorf("the command is read as %v: %v", decoded, err)
	}
	if decoded, err := DecodeImage(AppendImage(nil, image)); err != nil || decoded.SessionTimeoutMillis() != command.Millis {
		t.Errorf("the snapshot is read differently: %v", err)
	}
	if _, _, _, err := Apply(image, image.Index+1, RecordSessionTimeout{}); !errors.Is(err, ErrInvalidRequest) {
		t.Errorf("a timeout of 0: %v", err)
	}
}
