package meta

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"slices"
)

// An image keeps its latest revisions, and of the earlier ones those that follow a restart. Histories fork when nodes
// start from restored disks, so the second kind exposes a fork however far both sides have advanced.
const recentRevisionsMax, restartRevisionsMax = 256, 1024

// Revision identifies a change that a cluster would not make again by itself, such as one of a topic, setting, user or
// ACL. New replicas count, because their logs would get other ids. Elections and registrations are not revisions.
// Raft's terms and indexes cannot serve this purpose: they repeat after a restore, and compaction forgets them.
type Revision struct {
	// Number counts from 1. Index is that of the command.
	Number, Index uint64
	// Sum is a hash of the command and of all revisions before it.
	Sum uint64
	// AfterRestart says that a node has registered since the previous revision.
	AfterRestart bool
}

// HasRevisions reports whether the image records its revisions.
func (i *Image) HasRevisions() bool { return i.Clustered() && i.Finalized(FeatureRevisions) }

// Revision returns the latest revision, or zero.
func (i *Image) Revision() Revision {
	if len(i.revisions) == 0 {
		return Revision{}
	}
	return i.revisions[len(i.revisions)-1]
}

// revisionUpTo returns the latest retained revision whose number is not higher, or zero.
func (i *Image) revisionUpTo(number uint64) Revision {
	after, _ := slices.BinarySearchFunc(i.revisions, number+1, func(r Revision, number uint64) int { return cmp.Compare(r.Number, number) })
	if after == 0 {
		return Revision{}
	}
	return i.revisions[after-1]
}

// Excludes reports whether a revision is known not to be part of this image.
func (i *Image) Excludes(r Revision) bool {
	own := i.revisionUpTo(r.Number)
	return r.Number > i.Revision().Number || own.Number == r.Number && own != r
}

// LacksChangesOf reports whether other is known to have a revision that this image lacks. It is false if other is an
// earlier state of the same history, which retains every revision that this image retains from that time. Without
// revisions, the only evidence is a value that never decreases within one history.
func (i *Image) LacksChangesOf(other *Image) bool {
	if !other.HasRevisions() {
		return other.placements > i.placements || i.LacksFeaturesOf(other) || i.LacksRegistrationsOf(other)
	}
	last := other.Revision().Number
	shared := i.revisionUpTo(last)
	return last > i.Revision().Number || other.revisionUpTo(shared.Number) != shared || other.placements > i.placements
}

// LacksRegistrationsOf reports whether a node has registered later in other than in this image, or has restarted in
// other only.
func (i *Image) LacksRegistrationsOf(other *Image) bool {
	return i.LacksRestart(other.LastRestart()) || slices.ContainsFunc(other.Nodes(), func(later *Broker) bool {
		b, registered := i.Node(later.ID)
		return registered && b.Epoch < later.Epoch
	})
}

// LacksFeaturesOf reports whether other has finalized a feature that this image has not.
func (i *Image) LacksFeaturesOf(other *Image) bool {
	return slices.ContainsFunc(Features(), func(f Feature) bool { return other.Finalized(f) && !i.Finalized(f) })
}

// HasChangesOf reports whether this image is known to have every revision of other. Neither this nor LacksChangesOf
// holds if other records no revisions, or is older than all that this image retains.
func (i *Image) HasChangesOf(other *Image) bool {
	last := other.Revision().Number
	return other.HasRevisions() && !i.LacksChangesOf(other) && (last == 0 || i.revisionUpTo(last).Number > 0)
}

// revises reports whether the applied command is a revision.
func (c *change) revises(before *Image, command Command) bool {
	switch command.(type) {
	case AlterConfigs, AlterMetricsSubscription, CreatePartitions, ReassignPartitions, GrowReplicas, ChangeRemoteLog, PutMirror, GrowMirrorTopics, ChangeMirror, RecordCopySources:
		return true
	case RemoveExpiredTokens:
		return false
	case RaiseLevel:
		return !before.HasRevisions() // stands for the changes that were not recorded
	}
	return len(c.delta.TopicsCreated) > 0 || len(c.next.tombstones) > len(before.tombstones) || c.next.access != before.access
}

// recordRevision runs after every command that was accepted.
func (c *change) recordRevision(before *Image, command Command) {
	if !c.next.HasRevisions() || !c.revises(before, command) {
		return
	}
	last := before.Revision()
	var e encoder
	e.unsigned(last.Sum)
	e.unsigned(c.next.Index)
	e.signed(c.next.nextProducerID) // skips at random when a broker restarts
	e.unsigned(uint64(command.kind()))
	command.encode(&e)
	sum := sha256.Sum256(e.dst)
	restarted := slices.ContainsFunc(c.next.Nodes(), func(b *Broker) bool { return uint64(b.Epoch) > last.Index })
	all := append(slices.Clip(before.revisions), Revision{last.Number + 1, c.next.Index, binary.LittleEndian.Uint64(sum[:]), restarted})
	if aged := len(all) - recentRevisionsMax - 1; aged >= 0 && !all[aged].AfterRestart {
		all = slices.Delete(all, aged, aged+1)
	}
	c.next.revisions = all[max(len(all)-recentRevisionsMax-restartRevisionsMax, 0):]
}

func hasRevisions(image *Image) bool { return len(image.revisions) > 0 }

func encodeRevisions(e *encoder, image *Image) {
	encodeList(e, image.revisions, func(r Revision) {
		e.unsigned(r.Number)
		e.unsigned(r.Index)
		e.unsigned(r.Sum)
		e.boolean(r.AfterRestart)
	})
}

func decodeRevisions(d *decoder, image *Image) {
	var last uint64
	image.revisions = decodeList(d, func() Revision {
		r := Revision{d.unsigned(), d.unsigned(), d.unsigned(), d.boolean()}
		if r.Number <= last {
			d.fail("the revisions are out of order")
		}
		last = r.Number
		return r
	})
}
