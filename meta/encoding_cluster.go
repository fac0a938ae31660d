package meta

const (
	kindJoinCluster        commandKind = 10
	kindChangeMember       commandKind = 11
	kindNominateVoters     commandKind = 12
	kindFenceBroker        commandKind = 13
	kindUnfenceBroker      commandKind = 14
	kindAlterPartitions    commandKind = 15
	kindReportLogs         commandKind = 16
	kindElectLeaders       commandKind = 17
	kindReassignPartitions commandKind = 18
)

func (JoinCluster) kind() commandKind        { return kindJoinCluster }
func (ChangeMember) kind() commandKind       { return kindChangeMember }
func (NominateVoters) kind() commandKind     { return kindNominateVoters }
func (FenceBroker) kind() commandKind        { return kindFenceBroker }
func (UnfenceBroker) kind() commandKind      { return kindUnfenceBroker }
func (AlterPartitions) kind() commandKind    { return kindAlterPartitions }
func (ReportLogs) kind() commandKind         { return kindReportLogs }
func (ElectLeaders) kind() commandKind       { return kindElectLeaders }
func (ReassignPartitions) kind() commandKind { return kindReassignPartitions }

func (command JoinCluster) encode(e *encoder) {
	e.signed(int64(command.ID))
	e.id(command.DirectoryID)
	e.text(command.PeerAddress)
	e.signed(int64(command.Voters))
	e.boolean(command.KeepLastCopies)
}

func decodeJoinCluster(d *decoder) Command {
	return JoinCluster{ID: d.int32(), DirectoryID: d.id(), PeerAddress: d.text(), Voters: d.int32(), KeepLastCopies: d.boolean()}
}

func (command ChangeMember) encode(e *encoder) {
	e.signed(int64(command.ID))
	e.unsigned(uint64(command.Incarnation))
	e.unsigned(uint64(command.Op))
}

func decodeChangeMember(d *decoder) Command {
	return ChangeMember{ID: d.int32(), Incarnation: uint32(d.unsigned()), Op: MemberOp(d.enum("operation", uint64(MemberRemove)))}
}

func (command NominateVoters) encode(e *encoder) {
	e.int32s(command.IDs)
}

func decodeNominateVoters(d *decoder) Command {
	return NominateVoters{IDs: d.int32s()}
}

func (command FenceBroker) encode(e *encoder) {
	e.signed(int64(command.ID))
	e.signed(command.Epoch)
	e.boolean(command.Stopped)
}

func decodeFenceBroker(d *decoder) Command {
	return FenceBroker{ID: d.int32(), Epoch: d.signed(), Stopped: d.boolean()}
}

func (command UnfenceBroker) encode(e *encoder) {
	e.signed(int64(command.ID))
	e.signed(command.Epoch)
}

func decodeUnfenceBroker(d *decoder) Command {
	return UnfenceBroker{ID: d.int32(), Epoch: d.signed()}
}

func (command AlterPartitions) encode(e *encoder) {
	e.signed(int64(command.Broker))
	e.signed(command.BrokerEpoch)
	encodeList(e, command.Changes, e.isrChange)
}

func decodeAlterPartitions(d *decoder) Command {
	return AlterPartitions{Broker: d.int32(), BrokerEpoch: d.signed(), Changes: decodeList(d, d.isrChange)}
}

func (command ReportLogs) encode(e *encoder) {
	e.signed(int64(command.Broker))
	e.signed(command.BrokerEpoch)
	encodeList(e, command.Logs, e.logReport)
}

func decodeReportLogs(d *decoder) Command {
	return ReportLogs{Broker: d.int32(), BrokerEpoch: d.signed(), Logs: decodeList(d, d.logReport)}
}

func (command ElectLeaders) encode(e *encoder) {
	encodeList(e, command.Elections, e.election)
}

func decodeElectLeaders(d *decoder) Command {
	return ElectLeaders{Elections: decodeList(d, d.election)}
}

func (command ReassignPartitions) encode(e *encoder) {
	encodeList(e, command.Partitions, e.reassignment)
}

func decodeReassignPartitions(d *decoder) Command {
	return ReassignPartitions{Partitions: decodeList(d, d.reassignment)}
}

func (e *encoder) isrChange(v ISRChange) {
	e.id(v.Topic)
	e.signed(int64(v.Partition))
	e.signed(int64(v.LeaderEpoch))
	e.signed(int64(v.PartitionEpoch))
	encodeList(e, v.ISR, e.isrMember)
}

func (d *decoder) isrChange() ISRChange {
	return ISRChange{Topic: d.id(), Partition: d.int32(), LeaderEpoch: d.int32(), PartitionEpoch: d.int32(), ISR: decodeList(d, d.isrMember)}
}

func (e *encoder) isrMember(v ISRMember) {
	e.signed(int64(v.Broker))
	e.signed(v.BrokerEpoch)
	e.id(v.LogID)
}

func (d *decoder) isrMember() ISRMember {
	return ISRMember{Broker: d.int32(), BrokerEpoch: d.signed(), LogID: d.id()}
}

func (e *encoder) logReport(v LogReport) {
	e.id(v.Topic)
	e.signed(int64(v.Partition))
	e.id(v.LogID)
	e.unsigned(uint64(v.State))
}

func (d *decoder) logReport() LogReport {
	return LogReport{Topic: d.id(), Partition: d.int32(), LogID: d.id(), State: LogState(d.enum("log state", uint64(LogUnwritable)))}
}

func (e *encoder) election(v Election) {
	e.id(v.Topic)
	e.signed(int64(v.Partition))
	e.signed(int64(v.Leader))
	e.boolean(v.Unclean)
}

func (d *decoder) election() Election {
	return Election{Topic: d.id(), Partition: d.int32(), Leader: d.int32(), Unclean: d.boolean()}
}

func (e *encoder) reassignment(v Reassignment) {
	e.id(v.Topic)
	e.signed(int64(v.Partition))
	e.int32s(v.Replicas)
}

func (d *decoder) reassignment() Reassignment {
	return Reassignment{Topic: d.id(), Partition: d.int32(), Replicas: d.int32s()}
}

func (e *encoder) endpoint(v Endpoint) {
	e.text(v.Name)
	e.text(v.Host)
	e.signed(int64(v.Port))
}

func (d *decoder) endpoint() Endpoint {
	return Endpoint{Name: d.text(), Host: d.text(), Port: d.int32()}
}

func (e *encoder) member(v Member) {
	e.signed(int64(v.ID))
	e.unsigned(uint64(v.Incarnation))
	e.id(v.DirectoryID)
	e.text(v.PeerAddress)
	e.boolean(v.Voter)
	e.boolean(v.Nominated)
}

func (d *decoder) member() Member {
	return Member{ID: d.int32(), Incarnation: uint32(d.unsigned()), DirectoryID: d.id(), PeerAddress: d.text(), Voter: d.boolean(), Nominated: d.boolean()}
}
