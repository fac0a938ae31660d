package meta

import (
	"errors"
	"strings"
	"testing"
)

// gatedCommand stands for any command of LevelRecovery.
type gatedCommand struct{}

func (gatedCommand) kind() commandKind               { return kindRaiseLevel + 1 }
func (gatedCommand) encode(*encoder)                 {}
func (gatedCommand) apply(c *change) (Result, error) { return c.applied(), nil }

func applyAll(t *testing.T, image *Image, commands ...Command) *Image {
	t.Helper()
	for _, command := range commands {
		var err error
		if image, _, _, err = Apply(image, image.Index+1, command); err != nil {
			t.Fatalf("%T: %v", command, err)
		}
	}
	return image
}

func TestLevelGatesCommandsInACluster(t *testing.T) {
	image := applyAll(t, NewImage(), FormatCluster{ClusterID: "c"}, JoinCluster{ID: 1, PeerAddress: "a:1"})
	if _, _, _, err := Apply(image, 3, gatedCommand{}); !errors.Is(err, ErrNotFinalized) || !strings.Contains(err.Error(), "ringlog cluster upgrade finalize") {
		t.Fatalf("before finalization: %v", err)
	}
	if version := AppendImage(nil, image)[2]; version != frameVersionSections {
		t.Errorf("a snapshot at level 1 has format %d", version)
	}
	image = applyAll(t, image, RaiseLevel{Level: LevelRecovery, Generation: [16]byte{1}}, gatedCommand{}, RaiseLevel{Level: LevelInitial})
	if image.Level() != LevelRecovery || image.Generation() != ([16]byte{}) {
		t.Errorf("level %d, generation %x", image.Level(), image.Generation())
	}
}

func TestStandaloneBrokerRaisesItsLevelOnFirstUse(t *testing.T) {
	image := applyAll(t, NewImage(), FormatCluster{ClusterID: "c"}, StartBroker{ID: 1})
	if before, after := image.Level(), applyAll(t, image, gatedCommand{}).Level(); before != LevelInitial || after != LevelRecovery {
		t.Errorf("the level went from %d to %d", before, after)
	}
}

func TestLevelIsStored(t *testing.T) {
	command := RaiseLevel{Level: LevelRecovery, Generation: [16]byte{7}}
	frame := AppendCommand(nil, command)
	if decoded, err := DecodeCommand(frame); err != nil || decoded != command || frame[2] != 7 {
		t.Fatalf("format %d: %+v, %v", frame[2], decoded, err)
	}
	frame = AppendImage(nil, applyAll(t, NewImage(), FormatCluster{ClusterID: "c"}, command))
	if image, err := DecodeImage(frame); err != nil || image.Level() != command.Level || image.Generation() != command.Generation || frame[2] != 7 {
		t.Fatalf("format %d: %+v, %v", frame[2], image, err)
	}
}

func TestUnknownLevelIsNotDecoded(t *testing.T) {
	if command, err := DecodeCommand(AppendCommand(nil, RaiseLevel{Level: LevelMax + 1})); err == nil {
		t.Errorf("decoded %+v", command)
	}
}

func TestOnlyFoundingAtAHigherLevelSetsTheGeneration(t *testing.T) {
	image := applyAll(t, NewImage(), FormatCluster{ClusterID: "c"}, RaiseLevel{Level: LevelInitial, Generation: [16]byte{1}})
	if image.Generation() != ([16]byte{}) || hasLevel(image) {
		t.Errorf("mixed founders store generation %x", image.Generation())
	}
	image = applyAll(t, image, RaiseLevel{Level: LevelRecovery, Generation: [16]byte{2}}, RaiseLevel{Level: LevelRecovery, Generation: [16]byte{3}})
	if image.Generation() != ([16]byte{2}) {
		t.Errorf("generation %x", image.Generation())
	}
}
