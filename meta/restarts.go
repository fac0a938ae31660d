package meta

import "slices"

// restartsMax is how many restarts an image remembers.
const restartsMax = 1024

// Restart identifies one restart of a node among those of all histories. It is the next producer id after the node's
// random SkipProducerIDs. Histories fork only when nodes start from restored disks, so restarts expose a fork in which
// one side has no Revision.
type Restart uint64

// LastRestart returns the latest restart of any node. It is 0 if none has been recorded, as below FeatureRevisions.
func (i *Image) LastRestart() Restart {
	if len(i.restarts) == 0 {
		return 0
	}
	return i.restarts[len(i.restarts)-1]
}

// LacksRestart reports whether a restart is from another history, from a later state, or too old to tell.
func (i *Image) LacksRestart(r Restart) bool { return r != 0 && !slices.Contains(i.restarts, r) }

func (c *change) recordRestart() {
	if c.next.HasRevisions() {
		all := append(slices.Clip(c.next.restarts), Restart(c.next.nextProducerID))
		c.next.restarts = all[max(len(all)-restartsMax, 0):]
	}
}

func hasRestarts(image *Image) bool { return len(image.restarts) > 0 }

func encodeRestarts(e *encoder, image *Image) {
	encodeList(e, image.restarts, func(r Restart) { e.unsigned(uint64(r)) })
}

func decodeRestarts(d *decoder, image *Image) {
	image.restarts = decodeList(d, func() Restart { return Restart(d.unsigned()) })
}
