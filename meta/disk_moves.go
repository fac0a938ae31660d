package meta

import (
	"fmt"
	"maps"
	"slices"
)

// WitnessDiskMove records that a broker is about to move a log between its disks. The broker stores the command's index
// on its disks, so a disk with a lower one has missed a move. Its result is an Applied.
type WitnessDiskMove struct{ Broker int32 }

const kindWitnessDiskMove commandKind = 111

func (WitnessDiskMove) kind() commandKind { return kindWitnessDiskMove }

func (command WitnessDiskMove) apply(c *change) (Result, error) {
	if _, ok := c.next.Member(command.Broker); !ok {
		return nil, fmt.Errorf("%w: node %d is not a member", ErrStaleBroker, command.Broker)
	}
	moves := make(map[int32]uint64)
	for _, m := range c.next.members { // former members are forgotten
		if index, ok := c.next.diskMoves[m.ID]; ok {
			moves[m.ID] = index
		}
	}
	moves[command.Broker], c.next.diskMoves = c.next.Index, moves
	return c.applied(), nil
}

// LastDiskMove returns the index of a broker's last WitnessDiskMove, or 0.
func (i *Image) LastDiskMove(broker int32) uint64 { return i.diskMoves[broker] }

func (command WitnessDiskMove) encode(e *encoder) { e.signed(int64(command.Broker)) }

func decodeWitnessDiskMove(d *decoder) Command { return WitnessDiskMove{Broker: d.int32()} }

func hasDiskMoves(image *Image) bool { return len(image.diskMoves) > 0 }

func encodeDiskMoves(e *encoder, image *Image) {
	encodeList(e, slices.Sorted(maps.Keys(image.diskMoves)), func(broker int32) {
		e.signed(int64(broker))
		e.unsigned(image.diskMoves[broker])
	})
}

func decodeDiskMoves(d *decoder, image *Image) {
	image.diskMoves = make(map[int32]uint64)
	for n := d.count(1); n > 0 && d.err == nil; n-- {
		broker := d.int32()
		image.diskMoves[broker] = d.unsigned()
	}
}
