package rpc

import (
	"time"

	"ringlog/meta"
)

// Method is one row of the method table.
type Method struct {
	// Name identifies the method on the wire.
	Name string
	// Since is the highest feature level that the first release with this method supports. It is zero if every peer
	// serves the method.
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

// The method table. A new method uses defineSince with an unreleased level, never meta.LevelMax, which changes. Bodies are
// exchanged between releases: add optional fields, and change none.
var (
	Heartbeat = define("cluster.heartbeat", 0, anyNode)
	Await     = define("cluster.await", 0, anyNode)
	Clock     = define("cluster.clock", 2*time.Second, anyNode|readOnly)
	Progress  = define("cluster.progress", 0, anyNode)
	Digest    = define("cluster.digest", 0, anyNode)
	History   = define("cluster.history", 0, anyNode)
	Revision  = define("cluster.revision", 3*time.Second, anyNode)
	Notices   = define("cluster.notices", time.Second, anyNode)
	Approval  = define("cluster.approval", time.Second, anyNode|readOnly)
	Settings  = define("cluster.settings", time.Second, anyNode|readOnly)
	Tokens    = define("cluster.tokens", time.Second, anyNode|readOnly)
	Ping      = define("cluster.ping", 0, anyNode|readOnly)
	Silence   = define("cluster.silence", time.Second, anyNode|readOnly)
	Links     = define("cluster.links", 2*time.Second, anyNode|readOnly)
	Stopping  = defineSince("cluster.stopping", 6, time.Second, anyNode|readOnly)
	KeyStores = defineSince("cluster.key-stores", 6, 10*time.Second, anyNode|readOnly) // a repeat only reloads the files

	LeaderFaults = define("broker.leader-faults", 3*time.Second, readOnly) // a repeated withdrawal changes nothing

	UnlistedLogs     = define("logs.unlisted", 0, readOnly)
	DropUnlistedLogs = define("logs.drop", 0, 0)
	LostLogs         = define("logs.lost", 0, readOnly)
	InspectLostLogs  = define("logs.inspect", 0, readOnly)
	ReplaceLostLogs  = define("logs.replace", 0, 0)

	Drain       = define("drain", 500*time.Millisecond, 0) // an unreachable peer delays a shutdown this long
	Handover    = define("broker.handover", 8*time.Second, 0)
	Survivors   = define("broker.survey", 3*time.Second, readOnly)
	LogSurvey   = define("broker.logs", 3*time.Second, readOnly)
	Readable    = define("broker.readable", 3*time.Second, readOnly)
	Trimmed     = define("broker.trimmed", 0, 0)
	Range       = define("broker.range", 10*time.Second, readOnly)
	Outcomes    = define("broker.outcomes", 10*time.Second, readOnly)
	Salvage     = define("broker.salvage", 3*time.Second, readOnly)
	TxnVerify   = define("txn.verify", 3*time.Second, 0)
	TxnMarkers  = define("txn.markers", 3*time.Second, 0)
	TxnClaims   = define("txn.claims", 3*time.Second, readOnly)
	TierStatus  = define("tier-status", 2*time.Second, readOnly)
	TierConfirm = define("tier-confirm", 20*time.Second, 0)

	ShareLoad    = define("share.load", 3*time.Second, 0)
	ShareStore   = define("share.store", 3*time.Second, 0)
	ShareStates  = define("share.states", 3*time.Second, readOnly)
	ShareStatus  = define("share.status", 3*time.Second, readOnly)
	ShareEpochs  = define("share.epochs", 10*time.Second, readOnly)
	ShareTrace   = define("share.trace", 10*time.Second, readOnly)
	ShareRedrive = define("share.redrive", 3*time.Second, 0)
	ShareLetters = define("share.letters", 3*time.Second, 0)

	ShareDefaults = defineSince("share.defaults", meta.FeatureQueueDefaults.Level(), 3*time.Second, readOnly)
	ShareState    = defineSince("share.state", meta.FeatureDeadJobs.Level(), 3*time.Second, readOnly)
	ShareDeadJobs = defineSince("share.dead-jobs", meta.FeatureDeadJobs.Level(), 10*time.Second, readOnly)

	LagObserve     = define("lag.observe", 5*time.Second, readOnly)
	LagObserveMany = define("lag.observe-many", 5*time.Second, readOnly)
	LagVersions    = define("lag.versions", 5*time.Second, readOnly)
	LagSnapshot    = define("lag.snapshot", 0, readOnly)

	MirrorReport  = define("mirror.report", 3*time.Second, readOnly)
	MirrorCount   = define("mirror.count", 10*time.Second, readOnly)
	MirrorOffsets = define("mirror.offsets", 10*time.Second, 0)
	MirrorQueue   = define("mirror.queue", 20*time.Second, 0)
	MirrorExport  = define("mirror.export", 5*time.Second, readOnly)

	GatewayProbe     = define("gateway.probe", 0, readOnly)
	GatewayAppend    = define("gateway.append", 0, 0)
	GatewayFetch     = define("gateway.fetch", 0, 0) // may wait, so the gateway retries it with the time that is left
	GatewayJoin      = define("gateway.join", 10*time.Second, 0)
	GatewayLock      = define("gateway.lock", 10*time.Second, 0)
	GatewaySettle    = define("gateway.settle", 0, 0)
	GatewayRelay     = define("gateway.relay", 3*time.Minute, 0)
	GatewayCommit    = define("gateway.commit", 0, 0)
	GatewayCommitted = define("gateway.committed", 0, readOnly)

	GatewayDeleteGroup = define("gateway.delete-group", 0, 0)
	GatewaySettings    = define("gateway.settings", 4*time.Second, readOnly)
	GatewayConfigure   = define("gateway.configure", 0, 0)
	GatewayList        = defineSince("gateway.list", meta.FeatureFrontendCalls.Level(), 0, readOnly)
	GatewayTrim        = defineSince("gateway.trim", meta.FeatureFrontendCalls.Level(), 0, 0)

	ViewBroker       = define("view.view/broker", 0, readOnly)
	ViewTopics       = define("view.view/topics", 0, readOnly)
	ViewReplicas     = define("view.view/replicas", 0, readOnly)
	ViewHistory      = define("view.view/history", 0, readOnly)
	ViewStages       = define("view.view/stages", 0, readOnly)
	ViewStalls       = define("view.view/stalls", 0, readOnly)
	ViewSamples      = define("view.view/samples", 0, readOnly)
	ViewTopicHistory = define("view.view/topic-history", 0, readOnly)
	ViewGroupHistory = define("view.view/group-history", 0, readOnly)
	ViewLag          = define("view.view/lag", 0, readOnly)
	ViewRebalances   = define("view.view/rebalances", 0, readOnly)

	ConsoleScan         = define("view.console.scan", 0, readOnly)
	ConsoleSearch       = define("view.console.search", 0, readOnly)
	ConsoleGroups       = define("view.console.groups", 0, readOnly)
	ConsoleGroup        = define("view.console.group", 0, readOnly)
	ConsoleTransactions = define("view.console.transactions", 0, readOnly)
	ConsoleSalvage      = define("view.console.salvage", 0, readOnly)
	ConsoleClients      = define("view.console.clients", 0, readOnly)
	ConsoleCommit       = define("view.console.commit", 0, 0)
	ConsoleClaim        = defineSince("view.console.claim", 7, 0, 0)
	ConsoleResult       = defineSince("view.console.result", 7, 4*time.Second, readOnly) // a repeat changes nothing
)

var methods = map[string]*Method{}

// define adds a method that release 0.8.0 serves.
func define(name string, timeout time.Duration, flags flags) *Method {
	return defineSince(name, 0, timeout, flags)
}

func defineSince(name string, since meta.FeatureLevel, timeout time.Duration, flags flags) *Method {
	methods[name] = &Method{name, since, timeout, flags}
	return methods[name]
}

// Supported reports whether a release that supports feature levels up to level serves the method.
func Supported(method string, level meta.FeatureLevel) bool {
	return methods[method] != nil && methods[method].Since <= level
}
