package meta

import (
	"errors"
)

// FeatureLevel gates everything that an older release cannot read or would apply differently: commands, snapshot
// sections, disk formats, replication entries and changes to Apply. A cluster's level never decreases.
type FeatureLevel int16

// The feature levels. The numbers are stored. Features lists what each level adds.
const (
	// LevelInitial is that of the releases that have no feature level.
	LevelInitial FeatureLevel = 1
	// LevelRecovery is the level of FeatureRecovery.
	LevelRecovery FeatureLevel = 2
	// LevelFloor is the lowest level at which a node serves. Startup raises older metadata to it before any log opens.
	LevelFloor FeatureLevel = 4
	// LevelPeerMin is the highest level of release 0.8.0, the oldest that can be in a cluster with this one.
	LevelPeerMin FeatureLevel = 5
	// LevelMax is the highest level that this version supports.
	LevelMax FeatureLevel = 7
)

// Errors of feature levels.
var (
	// ErrNotFinalized is returned for a command that needs a higher feature level than the cluster has.
	ErrNotFinalized = errors.New("meta: the cluster upgrade is not finalized")
	// ErrCannotFinalize is returned when the feature level cannot be set as requested.
	ErrCannotFinalize = errors.New("meta: cannot change the feature level")
)

// Level returns the finalized feature level.
func (i *Image) Level() FeatureLevel { return max(i.level, LevelInitial) }

// Generation distinguishes clusters that share a cluster id but not their history. It is drawn when a cluster is
// founded or recovered, and is zero for one that was founded at LevelInitial.
func (i *Image) Generation() [16]byte { return i.generation }

// RaiseLevel finalizes an upgrade. Older releases cannot decode it, so the proposer must first have checked every
// member. Its result is an Applied.
type RaiseLevel struct {
	Level FeatureLevel
	// Generation is set only for a cluster that is being founded.
	Generation [16]byte
}

const kindRaiseLevel commandKind = 40

// frameVersionLevels is the first version with a feature level.
const frameVersionLevels = 7

// frameVersion returns the version of the frames that name the level. Each level has its own, so that an older release
// reports a newer format and not corruption.
func (l FeatureLevel) frameVersion() byte {
	return frameVersionLevels + byte(max(l, LevelRecovery)-LevelRecovery)
}

func (RaiseLevel) kind() commandKind { return kindRaiseLevel }

func (command RaiseLevel) apply(c *change) (Result, error) {
	if command.Level > LevelInitial {
		c.next.level = max(c.next.level, command.Level)
		if !c.next.Clustered() && c.next.generation == ([16]byte{}) {
			c.next.generation = command.Generation
		}
		c.refreshMinISR() // derives what the new level keeps for each partition
	}
	return c.applied(), nil
}

// admit rejects a command that is above the cluster's level, and raises the level of a standalone broker.
func (c *change) admit(command Command) error {
	switch feature := RequiredFeature(command); {
	case c.next.Finalized(feature):
	case c.next.Clustered():
		return c.next.RequireFeature(feature)
	default:
		c.next.include(feature)
	}
	return nil
}

// include raises the level to that of the feature, in an image that is not published yet.
func (i *Image) include(f Feature) { i.level = max(i.level, f.Level()) }

func (command RaiseLevel) encode(e *encoder) {
	e.unsigned(uint64(command.Level))
	e.id(command.Generation)
}

func decodeRaiseLevel(d *decoder) Command {
	command := RaiseLevel{Level: FeatureLevel(d.enum("feature level", uint64(LevelMax))), Generation: d.id()}
	if d.version < command.Level.frameVersion() {
		d.fail("the feature level does not match the format")
	}
	return command
}

func hasLevel(image *Image) bool { return image.Level() > LevelInitial }

func encodeLevel(e *encoder, image *Image) { RaiseLevel{image.level, image.generation}.encode(e) }

func decodeLevel(d *decoder, image *Image) {
	stored := decodeRaiseLevel(d).(RaiseLevel)
	if image.level, image.generation = stored.Level, stored.Generation; !hasLevel(image) {
		d.fail("the feature level does not match the format")
	}
}
