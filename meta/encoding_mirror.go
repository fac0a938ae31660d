package meta

import "slices"

const (
	kindPutMirror        commandKind = 52
	kindAddMirrorTopics  commandKind = 53
	kindGrowMirrorTopics commandKind = 54
	kindChangeMirror     commandKind = 55
	kindReportMirror     commandKind = 56
)

func (PutMirror) kind() commandKind        { return kindPutMirror }
func (AddMirrorTopics) kind() commandKind  { return kindAddMirrorTopics }
func (GrowMirrorTopics) kind() commandKind { return kindGrowMirrorTopics }
func (ChangeMirror) kind() commandKind     { return kindChangeMirror }
func (ReportMirror) kind() commandKind     { return kindReportMirror }

func (e *encoder) mirror(m *Mirror) {
	e.text(m.Name)
	e.unsigned(m.ID)
	encodeList(e, m.Source, e.text)
	e.text(m.SourceClusterID)
	e.boolean(m.Secured)
	e.text(m.TopicPattern)
	e.text(m.GroupPattern)
	e.signed(m.BytesPerSecond)
	e.signed(m.IntervalMillis)
	e.signed(int64(m.ReplicationFactor))
	e.boolean(m.Paused)
	e.boolean(m.Stopped)
	encodeList(e, m.Released, e.text)
}

func (d *decoder) mirror() *Mirror {
	return &Mirror{
		Name: d.text(), ID: d.unsigned(), Source: decodeList(d, d.text), SourceClusterID: d.text(), Secured: d.boolean(),
		TopicPattern: d.text(), GroupPattern: d.text(), BytesPerSecond: d.signed(), IntervalMillis: d.signed(), ReplicationFactor: d.int16(),
		Paused: d.boolean(), Stopped: d.boolean(), Released: decodeList(d, d.text),
	}
}

func (e *encoder) mirrorPartition(p MirrorPartition) {
	e.unsigned(p.Version)
	e.signed(p.From)
	encodeList(e, p.Epochs, func(s SourceEpoch) {
		e.signed(int64(s.Epoch))
		e.signed(s.Start)
	})
	for _, v := range []int64{p.SyncedMillis, p.Lost, p.LostFrom, p.LostTo} {
		e.signed(v)
	}
	e.unsigned(uint64(p.Fault))
	for _, v := range []int64{p.FaultOffset, int64(p.SealedEpoch), p.End, int64(p.Aborted)} {
		e.signed(v)
	}
}

func (d *decoder) mirrorPartition() MirrorPartition {
	return MirrorPartition{
		Version: d.unsigned(), From: d.signed(), Epochs: decodeList(d, func() SourceEpoch { return SourceEpoch{d.int32(), d.signed()} }),
		SyncedMillis: d.signed(), Lost: d.signed(), LostFrom: d.signed(), LostTo: d.signed(),
		Fault: MirrorFault(d.enum("mirror fault", uint64(MirrorLostTombstones))), FaultOffset: d.signed(),
		SealedEpoch: d.int32(), End: d.signed(), Aborted: d.int32(),
	}
}

func (e *encoder) topicID(id TopicID) { e.id(id) }
func (d *decoder) topicID() TopicID   { return d.id() }

func (command PutMirror) encode(e *encoder) { e.mirror(&command.Mirror) }

func decodePutMirror(d *decoder) Command { return PutMirror{*d.mirror()} }

func (command AddMirrorTopics) encode(e *encoder) {
	e.text(command.Mirror)
	e.unsigned(command.MirrorID)
	command.Create.encode(e)
	encodeList(e, command.SourceIDs, e.topicID)
}

func decodeAddMirrorTopics(d *decoder) Command {
	return AddMirrorTopics{d.text(), d.unsigned(), decodeCreateTopics(d), decodeList(d, d.topicID)}
}

func (command GrowMirrorTopics) encode(e *encoder) { command.Grow.encode(e) }

func decodeGrowMirrorTopics(d *decoder) Command { return GrowMirrorTopics{decodeCreatePartitions(d)} }

func (command ChangeMirror) encode(e *encoder) {
	e.text(command.Mirror)
	e.unsigned(command.MirrorID)
	e.unsigned(uint64(command.Op))
	encodeList(e, command.Topics, e.topicID)
	e.boolean(command.Whole)
}

func decodeChangeMirror(d *decoder) Command {
	return ChangeMirror{d.text(), d.unsigned(), MirrorOp(d.enum("mirror operation", uint64(MirrorDrop))), decodeList(d, d.topicID), d.boolean()}
}

func (command ReportMirror) encode(e *encoder) {
	encodeList(e, command.Reports, func(r MirrorReport) {
		e.id(r.Topic)
		e.signed(int64(r.Partition))
		e.signed(int64(r.LeaderEpoch))
		e.mirrorPartition(r.State)
	})
}

func decodeReportMirror(d *decoder) Command {
	return ReportMirror{decodeList(d, func() MirrorReport { return MirrorReport{d.id(), d.int32(), d.int32(), d.mirrorPartition()} })}
}

func hasMirrors(image *Image) bool {
	return len(image.mirrors) > 0 || slices.ContainsFunc(image.topics, func(t *Topic) bool { return t.Mirror != nil })
}

func encodeMirrors(e *encoder, image *Image) {
	encodeList(e, image.mirrors, e.mirror)
	for _, topic := range image.topics {
		t := topic.Mirror
		if e.boolean(t != nil); t == nil {
			continue
		}
		e.text(t.Name)
		e.id(t.SourceID)
		e.unsigned(uint64(t.Phase))
		e.boolean(t.Paused)
		e.signed(int64(t.PromotionEpoch))
		encodeList(e, t.Partitions, e.mirrorPartition)
	}
}

func decodeMirrors(d *decoder, image *Image) {
	image.mirrors = decodeList(d, d.mirror)
	for _, topic := range image.topics {
		if d.boolean() {
			topic.Mirror = &TopicMirror{
				Name: d.text(), SourceID: d.id(), Phase: MirrorPhase(d.enum("mirror phase", uint64(MirrorPromoted))), Paused: d.boolean(),
				PromotionEpoch: d.int32(), Partitions: decodeList(d, d.mirrorPartition),
			}
		}
	}
}
