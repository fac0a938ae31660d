package server

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"ringlog/admin/endpoint"
	"ringlog/admin/health"
	"ringlog/engine"
	"ringlog/internal/adminwire"
)

// healthFacts returns what only this broker knows of itself, without settings. It waits for no disk and no peer.
func (s *Server) healthFacts() *health.Broker {
	logs, backlog, image := s.engine.Metrics(), s.broker.Backlog(), s.broker.Image()
	facts := &health.Broker{
		ID: s.config.nodeID, PartitionCount: image.PartitionCount(), Backlog: adminwire.Backlog{Logs: backlog.Logs, Seconds: int(backlog.Busy.Seconds())},
		FailedLogs:    max(logs.PoisonedLogs-int64(s.broker.PoisonedOfflineLogs()), 0) + int64(s.broker.OfflineLogs()),
		CorruptRanges: logs.DamagedRanges, UncleanableLogs: logs.Uncleanable, CompactionBehind: logs.CleanBehind,
		DiskWaitSeconds: int(diskWait(&logs).Seconds()), TransactionSeconds: int(s.broker.StableBlockedMillis() / 1000), RejectedTLS: s.config.authority.RejectedTLS(),
	}
	facts.Damage, facts.Withheld = s.broker.Repair().Damage.List(), append(s.disks.withheldLogs(image), s.unlistedMoves(image)...)
	facts.DiskSlow = diskWait(&logs) >= engine.SlowAfter && logs.SlowShards == 0
	facts.BelowFactor = s.broker.PartitionsBelowFactor()
	facts.ConnectionsWait = s.descriptors.connectionsWait()
	facts.AdminHidesNames = s.adminHidesNames()
	facts.Limits = s.fullTables()
	facts.Expiry = s.expiryStatus()
	if probe := s.health(context.Background()); !probe.Healthy {
		facts.Failure = probe.Sentence
	}
	if facts.UnlistedLogs, facts.LeftOverLogs = s.countUnlistedLogs(); s.cluster != nil {
		facts.MetadataConflicts, facts.Strangers = s.metadata.metadataReports(), s.cluster.Strangers()
		facts.Unregistered, facts.AwaitedApprovals = image.Unregistered(), s.cluster.AwaitedApprovals()
		facts.Absences, facts.MetadataIndex = s.cluster.Absences(), image.Index
		if self, registered := image.Broker(s.config.nodeID); registered {
			facts.Unreachable = slices.DeleteFunc(slices.Clone(self.UnreachablePeers()), func(id int32) bool { return !image.Alive(id) })
		}
	}
	facts.StalledFollowers, facts.SlowReplicas = s.broker.StalledFollowers(), s.broker.SlowReplicas()
	hanging, complete := s.broker.Transactions().Hanging()
	facts.FindsHanging, facts.HangingCount, facts.Hanging = complete, len(hanging), hanging[:min(len(hanging), adminwire.HangingMax)]
	lost, salvaged := s.broker.Repair().Lost.List(), s.broker.Repair().Report()
	facts.LostLogs, facts.Lost = len(lost), lost[:min(len(lost), health.LostLogsMax)]
	facts.ReturnedLogs = s.broker.ReturnedLogs()
	if logs.PoisonedLogs > 0 {
		facts.GivenUpLogs = s.broker.GivenUpLogs()
	}
	facts.SalvageCauses = health.CausesOf(salvaged.Listing(s.broker.NodeID(), s.broker.Image()))
	facts.Salvage, facts.SalvageLostIDs = salvaged.Counts(), salvaged.LostIDs()
	for _, path := range s.broker.Repair().Salvage.Store.KeptFiles() {
		if engine.IsInterruptedFile(path) {
			facts.InterruptedFiles = append(facts.InterruptedFiles, path)
		} else {
			facts.KeptFiles = append(facts.KeptFiles, path)
		}
	}
	disks, _ := s.describeDisks()
	unproven, status := s.engine.UnprovenDisks(), s.engine.Disks()
	for i, d := range disks {
		reason := s.disks.offlineReason(i)
		facts.Disks = append(facts.Disks, health.Disk{Path: d.Path, State: d.State, UsedShare: d.UsedShare(), Unproven: slices.Contains(unproven, i),
			LatencyMillis: status[i].Latency.Milliseconds(), WaitSeconds: int(max(status[i].Pending, status[i].Backlog).Seconds()),
			Reopens: s.disks.reopensByItself(status[i]), Error: d.Error, Older: isOlderCopy(reason), NeedsAccept: isOlderCopy(reason) && s.disks.canReject(i),
			MayBeComplete: errors.Is(reason, errMayBeOlder), Diverged: isDiverged(reason), OtherContents: errors.Is(reason, errOtherContents)})
	}
	if remote := s.broker.Tier(); remote != nil {
		facts.TierUnchecked, facts.TierNewIDFile = !remote.Checked(), s.found.newIDMarker
		facts.TierMismatch, facts.TierFailing = remote.Mismatch() != nil, remote.Metrics().FailingPartitions
		facts.TierHeld, facts.TierSetAside = remote.Holding()
		facts.TierDelayMillis, facts.TierKeptMillis = remote.Delays()
		facts.TierUnreadable, facts.TierSuperseded = remote.Unreadable(), remote.Superseded()
	}
	return facts
}

// problemsDetail is the key of a broker's problems in the details of /healthz.
const problemsDetail = "problems"

// diagnose is health with the problems that health.Rules find in this broker's own facts. Liveness and readiness probes
// do without them, so that they stay cheap.
func (s *Server) diagnose(ctx context.Context) endpoint.Health {
	return s.diagnoseFor(ctx, s.mustHideNames(ctx))
}

func (s *Server) diagnoseFor(ctx context.Context, hideNames bool) endpoint.Health {
	probe := s.health(ctx)
	if s.config.isController() || probe.Details == nil { // it does not serve
		return probe
	}
	return withProblems(probe, s.healthFacts(), hideNames)
}

func withProblems(probe endpoint.Health, facts *health.Broker, hideNames bool) endpoint.Health {
	problems, sentences := facts.Problems(), []string{probe.Sentence}
	for i := range problems {
		if hideNames {
			problems[i] = problems[i].WithoutNames()
		}
		sentences = append(sentences, problems[i].Summary)
	}
	if probe.Details != nil {
		probe.Details[problemsDetail] = problems
	}
	if probe.Healthy { // otherwise it names the worst one
		probe.Sentence = strings.Join(sentences, "; ")
	}
	return probe
}

// healthEncoder responds to adminwire.HealthTag.
type healthEncoder struct{ server *Server }

func (e healthEncoder) MarshalJSON() ([]byte, error) { return json.Marshal(e.server.healthFacts()) }

var problemsMetric = prometheus.NewDesc("ringlog_problems",
	"Problems of this broker and of the cluster's metadata, as in `ringlog cluster status` and the console. Kinds that need facts from other nodes are absent.", []string{"kind", "severity"}, nil)

func (s *Server) collectProblems(look *sample, out chan<- prometheus.Metric) {
	facts, counts := health.FromImage(look.image, func(string) bool { return false }), map[health.Kind]float64{}
	facts.NoController, facts.Brokers = look.quorum.LeaderID < 0, []health.Broker{*s.healthFacts()}
	for _, p := range health.Judge(facts) {
		counts[p.Kind]++
	}
	for _, rule := range health.Rules {
		if !rule.Gathered {
			out <- prometheus.MustNewConstMetric(problemsMetric, gauge, counts[rule.Kind], string(rule.Kind), string(rule.Severity))
		}
	}
}
