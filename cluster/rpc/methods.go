package rpc

import (
	"time"

	"ringlog/meta"
)

// Method is one row of the method table.
type Method struct {
	// Name identifies the method on the wire.
	Name string
	// Since is the highest feature level that the first release with this method supports.
	Since meta.FeatureLevel
	// Timeout bounds a call and its handler. If it is zero, only the caller's context and the transport do.
	Timeout time.Duration
	flags   flags
}

type flags uint8

const (
	// anyNode methods also reach fenced brokers and dedicated controllers.
	anyNode flags = 1 << iota
	// readOnly methods are sent once more after a connection error. A pooled connection fails once after a restart of its peer.
	readOnly
)

// The method table. A new method names an unreleased level, never meta.LevelMax, which changes. Bodies are exchanged between
// releases: add optional fields, and change none.
var (
	Heartbeat = define("cluster.heartbeat", meta.LevelInitial, 0, anyNode)
	Await     = define("cluster.await", meta.LevelInitial, 0, anyNode)
	Clock     = define("cluster.clock", 3, 2*time.Second, anyNode|readOnly)
	Progress  = define("cluster.progress", meta.LevelInitial, 0, anyNode)
	Digest    = define("cluster.digest", meta.LevelRecovery, 0, anyNode)
	History   = define("cluster.history", meta.LevelRecovery, 0, anyNode)
	Revision  = define("cluster.revision", meta.FeatureRevisions.Level(), 3*time.Second, anyNode)
	Notices   = define("cluster.notices", meta.FeatureRevisions.Level(), time.Second, anyNode)
	Approval  = define("cluster.approval", meta.FeatureAdoption.Level(), time.Second, anyNode|readOnly)
	Settings  = define("cluster.settings", meta.FeatureControllerSettings.Level(), time.Second, anyNode|readOnly)
	Tokens    = define("cluster.tokens", meta.FeatureDelegationTokens.Level(), time.Second, anyNode|readOnly)
	Ping      = define("cluster.ping", meta.FeatureEarlyFencing.Level(), 0, anyNode|readOnly)
	Silence   = define("cluster.silence", meta.FeatureEarlyFencing.Level(), time.Second, anyNode|readOnly)
	Links     = define("cluster.links", 4, 2*time.Second, anyNode|readOnly)
	Stopping  = define("cluster.stopping", 6, time.Second, anyNode|readOnly)
	KeyStores = define("cluster.key-stores", 6, 10*time.Second, anyNode|readOnly) // a repeat only reloads the files

	LeaderFaults = define("broker.leader-faults", meta.FeatureStepDown.Level(), 3*time.Second, readOnly) // a repeated withdrawal changes nothing

	UnlistedLogs     = define("logs.unlisted", meta.FeatureAdoption.Level(), 0, readOnly)
	DropUnlistedLogs = define("logs.drop", meta.FeatureAdoption.Level(), 0, 0)
	LostLogs         = define("logs.lost", meta.FeatureLostLogs.Level(), 0, readOnly)
	InspectLostLogs  = define("logs.inspect", meta.FeatureLostLogs.Level(), 0, readOnly)
	ReplaceLostLogs  = define("logs.replace", meta.FeatureLostLogs.Level(), 0, 0)

	Drain       = define("drain", meta.LevelRecovery, 500*time.Millisecond, 0) // an unreachable peer delays a shutdown this long
	Handover    = define("broker.handover", 3, 8*time.Second, 0)
	Survivors   = define("broker.survey", meta.LevelInitial, 3*time.Second, readOnly)
	LogSurvey   = define("broker.logs", meta.LevelRecovery, 3*time.Second, readOnly)
	Readable    = define("broker.readable", 3, 3*time.Second, readOnly)
	Trimmed     = define("broker.trimmed", meta.FeatureSalvage.Level(), 0, 0)
	Range       = define("broker.range", meta.FeatureRangeRepair.Level(), 10*time.Second, readOnly)
	Outcomes    = define("broker.outcomes", meta.FeatureRangeRepair.Level(), 10*time.Second, readOnly)
	Salvage     = define("broker.salvage", 3, 3*time.Second, readOnly)
	TxnVerify   = define("txn.verify", meta.LevelInitial, 3*time.Second, 0)
	TxnMarkers  = define("txn.markers", meta.LevelInitial, 3*time.Second, 0)
	TxnClaims   = define("txn.claims", 3, 3*time.Second, readOnly)
	TierStatus  = define("tier-status", meta.LevelInitial, 2*time.Second, readOnly)
	TierConfirm = define("tier-confirm", meta.LevelRecovery, 20*time.Second, 0)

	ShareLoad    = define("share.load", meta.LevelRecovery, 3*time.Second, 0)
	ShareStore   = define("share.store", meta.LevelRecovery, 3*time.Second, 0)
	ShareStates  = define("share.states", meta.LevelRecovery, 3*time.Second, readOnly)
	ShareStatus  = define("share.status", meta.LevelRecovery, 3*time.Second, readOnly)
	ShareEpochs  = define("share.epochs", 3, 10*time.Second, readOnly)
	ShareTrace   = define("share.trace", meta.FeatureCopySources.Level(), 10*time.Second, readOnly)
	ShareRedrive = define("share.redrive", meta.LevelRecovery, 3*time.Second, 0)
	ShareLetters = define("share.letters", meta.LevelRecovery, 3*time.Second, 0)

	ShareDefaults = define("share.defaults", meta.FeatureQueueDefaults.Level(), 3*time.Second, readOnly)
	ShareState    = define("share.state", meta.FeatureDeadJobs.Level(), 3*time.Second, readOnly)
	ShareDeadJobs = define("share.dead-jobs", meta.FeatureDeadJobs.Level(), 10*time.Second, readOnly)

	LagObserve     = define("lag.observe", meta.LevelInitial, 5*time.Second, readOnly)
	LagObserveMany = define("lag.observe-many", meta.LevelRecovery, 5*time.Second, readOnly)
	LagVersions    = define("lag.versions", meta.LevelRecovery, 5*time.Second, readOnly)
	LagSnapshot    = define("lag.snapshot", meta.LevelInitial, 0, readOnly)

	MirrorReport  = define("mirror.report", meta.LevelRecovery, 3*time.Second, readOnly)
	MirrorCount   = define("mirror.count", meta.LevelRecovery, 10*time.Second, readOnly)
	MirrorOffsets = define("mirror.offsets", meta.LevelRecovery, 10*time.Second, 0)
	MirrorQueue   = define("mirror.queue", 3, 20*time.Second, 0)
	MirrorExport  = define("mirror.export", 3, 5*time.Second, readOnly)

	GatewayProbe     = define("gateway.probe", meta.LevelRecovery, 0, readOnly)
	GatewayAppend    = define("gateway.append", meta.LevelRecovery, 0, 0)
	GatewayFetch     = define("gateway.fetch", meta.LevelRecovery, 0, 0) // may wait, so the gateway retries it with the time that is left
	GatewayJoin      = define("gateway.join", 3, 10*time.Second, 0)
	GatewayLock      = define("gateway.lock", 3, 10*time.Second, 0)
	GatewaySettle    = define("gateway.settle", 3, 0, 0)
	GatewayRelay     = define("gateway.relay", 3, 3*time.Minute, 0)
	GatewayCommit    = define("gateway.commit", meta.LevelRecovery, 0, 0)
	GatewayCommitted = define("gateway.committed", meta.LevelRecovery, 0, readOnly)

	GatewayDeleteGroup = define("gateway.delete-group", 3, 0, 0)
	GatewaySettings    = define("gateway.settings", 3, 4*time.Second, readOnly)
	GatewayConfigure   = define("gateway.configure", 3, 0, 0)
	GatewayList        = define("gateway.list", meta.FeatureFrontendCalls.Level(), 0, readOnly)
	GatewayTrim        = define("gateway.trim", meta.FeatureFrontendCalls.Level(), 0, 0)

	ViewBroker       = define("view.view/broker", meta.LevelRecovery, 0, readOnly)
	ViewTopics       = define("view.view/topics", meta.LevelRecovery, 0, readOnly)
	ViewReplicas     = define("view.view/replicas", meta.LevelRecovery, 0, readOnly)
	ViewHistory      = define("view.view/history", meta.LevelRecovery, 0, readOnly)
	ViewStages       = define("view.view/stages", meta.LevelRecovery, 0, readOnly)
	ViewStalls       = define("view.view/stalls", 3, 0, readOnly)
	ViewSamples      = define("view.view/samples", 3, 0, readOnly)
	ViewTopicHistory = define("view.view/topic-history", meta.LevelRecovery, 0, readOnly)
	ViewGroupHistory = define("view.view/group-history", meta.LevelRecovery, 0, readOnly)
	ViewLag          = define("view.view/lag", meta.LevelRecovery, 0, readOnly)
	ViewRebalances   = define("view.view/rebalances", meta.LevelRecovery, 0, readOnly)

	ConsoleScan         = define("view.console.scan", meta.LevelRecovery, 0, readOnly)
	ConsoleSearch       = define("view.console.search", 3, 0, readOnly)
	ConsoleGroups       = define("view.console.groups", meta.LevelRecovery, 0, readOnly)
	ConsoleGroup        = define("view.console.group", meta.LevelRecovery, 0, readOnly)
	ConsoleTransactions = define("view.console.transactions", meta.LevelRecovery, 0, readOnly)
	ConsoleSalvage      = define("view.console.salvage", 3, 0, readOnly)
	ConsoleClients      = define("view.console.clients", meta.FeatureClientMetrics.Level(), 0, readOnly)
	ConsoleProduce      = define("view.console.produce", meta.LevelRecovery, 0, 0)
	ConsoleCommit       = define("view.console.commit", meta.LevelRecovery, 0, 0)
)

var methods = map[string]*Method{}

func define(name string, since meta.FeatureLevel, timeout time.Duration, flags flags) *Method {
	methods[name] = &Method{name, since, timeout, flags}
	return methods[name]
}

// Supported reports whether a release that supports feature levels up to level serves the method.
func Supported(method string, level meta.FeatureLevel) bool {
	return methods[method] != nil && methods[method].Since <= level
}
