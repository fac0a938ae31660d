package meta

const (
	kindReportDisputes  commandKind = 41
	kindApplySurvey     commandKind = 42
	kindSkipProducerIDs commandKind = 43
)

func (ReportDisputes) kind() commandKind  { return kindReportDisputes }
func (ApplySurvey) kind() commandKind     { return kindApplySurvey }
func (SkipProducerIDs) kind() commandKind { return kindSkipProducerIDs }

func (e *encoder) dispute(v Dispute) {
	e.signed(int64(v.Broker))
	e.signed(v.From)
	e.signed(v.To)
	e.signed(int64(v.LastEpoch))
}

func (d *decoder) dispute() Dispute {
	return Dispute{Broker: d.int32(), From: d.signed(), To: d.signed(), LastEpoch: d.int32()}
}

func (command ReportDisputes) encode(e *encoder) {
	e.signed(command.BrokerEpoch)
	encodeList(e, command.Reports, func(r DisputeReport) {
		e.id(r.Topic)
		e.signed(int64(r.Partition))
		e.signed(int64(r.LeaderEpoch))
		e.dispute(r.Dispute)
	})
}

func decodeReportDisputes(d *decoder) Command {
	return ReportDisputes{BrokerEpoch: d.signed(), Reports: decodeList(d, func() DisputeReport {
		return DisputeReport{Topic: d.id(), Partition: d.int32(), LeaderEpoch: d.int32(), Dispute: d.dispute()}
	})}
}

func (e *encoder) verdict(v Verdict) {
	e.id(v.Topic)
	e.signed(int64(v.Partition))
	e.signed(int64(v.PartitionEpoch))
	e.unsigned(uint64(v.Op))
	e.signed(int64(v.Broker))
	e.signed(v.BrokerEpoch)
	e.signed(int64(v.LeaderEpoch))
	e.int32s(v.Stale)
	e.int32s(v.Uncompared)
}

func (d *decoder) verdict(last VerdictOp) Verdict {
	return Verdict{
		Topic: d.id(), Partition: d.int32(), PartitionEpoch: d.int32(), Op: VerdictOp(d.enum("operation", uint64(last))),
		Broker: d.int32(), BrokerEpoch: d.signed(), LeaderEpoch: d.int32(), Stale: d.int32s(), Uncompared: d.int32s(),
	}
}

func (command ApplySurvey) encode(e *encoder) { encodeList(e, command.Verdicts, e.verdict) }

func decodeApplySurvey(d *decoder) Command {
	return ApplySurvey{Verdicts: decodeList(d, func() Verdict { return d.verdict(VerdictDismiss) })}
}

func (command SkipProducerIDs) encode(e *encoder) { e.unsigned(uint64(command.Count)) }

func decodeSkipProducerIDs(d *decoder) Command { return SkipProducerIDs{Count: uint32(d.unsigned())} }

func hasSurveyState(image *Image) bool {
	for _, p := range image.Partitions() {
		if len(p.Unverified)+len(p.Uncompared)+len(p.Disputes) > 0 || p.Resynced {
			return true
		}
	}
	return false
}

func encodeSurveyState(e *encoder, image *Image) {
	for _, p := range image.Partitions() {
		e.int32s(p.Unverified)
		e.int32s(p.Uncompared)
		encodeList(e, p.Disputes, e.dispute)
		e.boolean(p.Resynced)
	}
}

func decodeSurveyState(d *decoder, image *Image) {
	for _, p := range image.Partitions() {
		p.Unverified, p.Uncompared, p.Disputes, p.Resynced = d.int32s(), d.int32s(), decodeList(d, d.dispute), d.boolean()
	}
}
