package console

import (
	"cmp"
	"context"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"ringlog/admin/clusterview"
	"ringlog/admin/health"
	"ringlog/broker"
	"ringlog/broker/mirror"
	"ringlog/internal/adminwire"
	"ringlog/meta"
)

// overviewRows is how many topics and groups the overview names.
const overviewRows = 5

type overview struct {
	Problems   []problem           `json:"problems"`
	Cluster    string              `json:"cluster"`
	Controller int32               `json:"controller"`
	Voters     int                 `json:"voters"`
	VotersUp   int                 `json:"voters_up"`
	BrokersUp  int                 `json:"brokers_up"`
	Topics     int                 `json:"topics"`
	Partitions int                 `json:"partitions"`
	Rates      clusterview.Rates   `json:"rates"`
	Brokers    []brokerRow         `json:"brokers"`
	Busiest    []topicRow          `json:"busiest_topics"`
	Lagging    []groupRow          `json:"lagging_groups"`
	History    []clusterview.Point `json:"history"`
	// Controllers are the nodes with process.roles=controller.
	Controllers []adminwire.Controller `json:"controllers,omitempty"`
	// LagUnknown says that Problems may lack a group that is behind.
	LagUnknown bool `json:"lag_unknown,omitempty"`
}

type brokerRow struct {
	Node    int32  `json:"node"`
	Address string `json:"address"`
	Rack    string `json:"rack,omitempty"`
	Voter   bool   `json:"voter"`
	// State is up, unhealthy, or why the broker is missing.
	State  string              `json:"state"`
	Report *clusterview.Broker `json:"report"`

	facts health.Broker
}

// DiskShare is how full the broker's disks are together.
func (b brokerRow) DiskShare() float64 {
	return health.UsedShare(b.Report.DiskFreeBytes, b.Report.DiskBytes)
}

func (c *Console) overview(r *request) (*overview, error) {
	if err := r.requireCluster(meta.OpDescribe); err != nil {
		return nil, err
	}
	var (
		calls   sync.WaitGroup
		reports []clusterview.Broker
		topics  []topicRow
		groups  []groupRow
		leftOut int
		mirrors map[string]string
		history clusterview.History
		quorum  broker.QuorumStatus
	)
	if len(r.image.Controllers()) > 0 {
		calls.Go(func() { quorum, _ = c.Broker().Quorum() })
	}
	if len(r.image.Mirrors()) > 0 {
		calls.Go(func() { mirrors = mirror.Failing(c.Mirrors(r.ctx)) })
	}
	calls.Go(func() { topics = c.topicRows(r) })
	calls.Go(func() { groups, leftOut = c.groupRows(r) })
	gather(&calls, r, &reports, c.View.Brokers)
	window, err := c.window(r)
	if err == nil {
		gather(&calls, r, &history, func(ctx context.Context) (clusterview.History, []clusterview.Missing) {
			return c.View.History(ctx, window)
		})
	}
	if calls.Wait(); err != nil {
		return nil, err
	}
	o := &overview{Cluster: r.image.ClusterID, Controller: -1, Topics: r.image.TopicCount(), Partitions: r.image.PartitionCount(), History: history.Cluster}
	o.addBrokers(r, c.Broker().NodeID(), reports)
	o.addControllers(quorum.Roles(r.image).Controllers)
	facts := o.facts(r)
	facts.FailingMirrors = mirrors
	o.Problems = findProblems(facts, groups)
	o.LagUnknown = leftOut > 0 || len(r.missing) > 0 || slices.ContainsFunc(groups, func(g groupRow) bool { return g.Status.Summary != "" && !g.Status.IsProblem() })
	topics = slices.DeleteFunc(topics, func(t topicRow) bool { return t.Internal })
	slices.SortStableFunc(topics, func(a, b topicRow) int { return cmp.Compare(b.BytesIn, a.BytesIn) })
	slices.SortStableFunc(groups, func(a, b groupRow) int { return cmp.Compare(orElse(b.Seconds, -1), orElse(a.Seconds, -1)) })
	o.Busiest, o.Lagging = topics[:min(len(topics), overviewRows)], groups[:min(len(groups), overviewRows)]
	return o, nil
}

func (o *overview) addBrokers(r *request, self int32, reports []clusterview.Broker) {
	for _, b := range r.image.Brokers() {
		member, _ := r.image.Member(b.ID)
		row := brokerRow{Node: b.ID, Address: net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))), Rack: b.RackName(), Voter: member.Voter || !r.image.Clustered(), State: "unreachable"}
		if i := slices.IndexFunc(reports, func(report clusterview.Broker) bool { return report.Node == b.ID }); i >= 0 {
			report := reports[i]
			row.Report, row.State, row.facts = &report, "up", *report.Facts
			report.Facts = nil // it has settings, which need DescribeConfigs
			if !row.Report.Healthy {
				row.State = "unhealthy"
			}
			if b.ID == self {
				o.Controller = row.Report.Controller
			}
			o.Rates.Add(row.Report.Rates, 1)
		} else if i := slices.IndexFunc(r.missing, func(m clusterview.Missing) bool { return m.Node == b.ID }); i >= 0 {
			row.State = string(r.missing[i].Reason)
		}
		up := row.Report != nil
		row.facts.ID = b.ID
		if !up {
			row.facts.Down = row.State
		}
		o.BrokersUp, o.Voters, o.VotersUp = o.BrokersUp+oneIf(up), o.Voters+oneIf(row.Voter), o.VotersUp+oneIf(up && row.Voter)
		o.Brokers = append(o.Brokers, row)
	}
}

// facts returns what the user may know for health.Judge, except mirrors.
func (o *overview) facts(r *request) health.Facts {
	var brokers []health.Broker
	var stranded []int32
	for _, b := range o.Brokers {
		if !r.Allows(meta.OpDescribeConfigs, meta.ACLCluster, meta.ClusterResourceName) {
			b.facts.Settings = nil
		}
		b.facts.HideTopics(r.seesTopic)
		if brokers = append(brokers, b.facts); b.facts.Down != "" && o.Controller < 0 {
			stranded = append(stranded, b.Node)
		}
	}
	f := health.FromImage(r.image, r.seesTopic, stranded...)
	f.NoController, f.Brokers, f.Controllers = o.Controller < 0, brokers, o.Controllers
	if o.BrokersUp < len(o.Brokers) {
		for _, p := range r.image.Partitions() {
			f.CountLastCopies(p.Replicas, p.ISR, r.image.Leaderless(p))
		}
	}
	return f
}

func (o *overview) addControllers(controllers []adminwire.Controller) {
	o.Controllers = controllers
	for _, c := range controllers {
		o.Voters, o.VotersUp = o.Voters+oneIf(c.Voter), o.VotersUp+oneIf(c.Voter && c.State == adminwire.ControllerUp)
	}
}

func oneIf(condition bool) int {
	if condition {
		return 1
	}
	return 0
}

// Latest is the newest point of the history.
func (o *overview) Latest() clusterview.Point {
	if len(o.History) == 0 {
		return clusterview.Point{}
	}
	return o.History[len(o.History)-1]
}

// Plots draws the history.
func (o *overview) Plots() []plot {
	type point = clusterview.Point
	now := time.Now()
	return []plot{
		newPlot("Throughput", now, formatByteRate,
			seriesOf("In", o.History, func(p *point) (time.Time, *float64) { return p.At, &p.BytesIn }),
			seriesOf("Out", o.History, func(p *point) (time.Time, *float64) { return p.At, &p.BytesOut })),
		latencyPlot(now, o.History),
		newPlot("Disk", now, formatBytes,
			seriesOf("Used", o.History, func(p *point) (time.Time, *float64) { return p.At, new(float64(p.DiskUsedBytes)) }),
			seriesOf("Size", o.History, func(p *point) (time.Time, *float64) { return p.At, new(float64(p.DiskBytes)) })),
	}
}
