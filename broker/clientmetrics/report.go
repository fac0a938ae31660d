package clientmetrics

import (
	"cmp"
	"maps"
	"slices"
)

// Report describes the clients of a cluster, those with a problem first.
type Report struct {
	Subscriptions []string `json:"subscriptions"`
	Clients       []Client `json:"clients"`
	// LeftOut counts the connections that exceed the brokers' limit.
	LeftOut int `json:"left_out"`
}

// Client joins all connections with one Identity.
type Client struct {
	Identity
	// Instances counts those that push, and Reported is the slowest of them.
	Instances int       `json:"instances"`
	Reported  *Reported `json:"reported"`
	Measured  Measured  `json:"measured"`
	Brokers   []Broker  `json:"brokers"`
	Verdict   Verdict   `json:"verdict"`
}

// Measured is the brokers' view of the last 30 to 60 seconds. A mean without samples is nil.
type Measured struct {
	Connections    int      `json:"connections"`
	ProduceRate    float64  `json:"produces_per_second"`
	ProduceErrors  int      `json:"produce_errors"`
	BatchBytes     *float64 `json:"batch_bytes"`
	ProduceSeconds *float64 `json:"produce_seconds"`
	FetchSeconds   *float64 `json:"fetch_seconds"`
}

// Broker is one broker's view.
type Broker struct {
	ID int32 `json:"broker"`
	Measured
}

func (t Totals) measured() Measured {
	mean := func(sum, count float64) *float64 {
		if count <= 0 {
			return nil
		}
		return new(sum / count)
	}
	return Measured{t.Connections, t.ProduceRate, int(t.Errors), mean(t.BatchBytes, t.Batches), mean(t.ProduceSeconds, t.Produces), mean(t.FetchSeconds, t.Fetches)}
}

// Merge joins the listings of brokers, and does not change them. complete says that no broker is missing.
func Merge(listings map[int32]Listing, complete bool) Report {
	type joined struct {
		Listed
		brokers []Broker
	}
	report, clients := Report{Subscriptions: []string{}, Clients: []Client{}}, map[Identity]*joined{}
	for _, broker := range slices.Sorted(maps.Keys(listings)) {
		l := listings[broker]
		report.Subscriptions, report.LeftOut = append(report.Subscriptions, l.Subscriptions...), report.LeftOut+l.LeftOut
		for _, part := range l.Clients {
			if clients[part.Identity] == nil {
				clients[part.Identity] = new(joined)
			}
			c := clients[part.Identity]
			c.Totals.add(part.Totals)
			c.Reported, c.brokers = append(c.Reported, part.Reported...), append(c.brokers, Broker{broker, part.Totals.measured()})
		}
	}
	slices.Sort(report.Subscriptions)
	report.Subscriptions = slices.Compact(report.Subscriptions)
	for id, j := range clients {
		c := Client{Identity: id, Measured: j.Totals.measured(), Brokers: j.brokers}
		c.Reported, c.Instances = slowestInstance(j.Reported)
		c.Verdict = judge(&c, j.Totals, complete && report.LeftOut == 0)
		report.Clients = append(report.Clients, c)
	}
	slices.SortFunc(report.Clients, func(a, b Client) int {
		if order := cmp.Or(b.Verdict.rank()-a.Verdict.rank(), cmp.Compare(b.Reported.delay(), a.Reported.delay()), cmp.Compare(a.ClientID, b.ClientID)); order != 0 {
			return order
		}
		return cmp.Compare(a.text(), b.text())
	})
	return report
}

// slowestInstance considers each instance's latest push. One that has changed brokers leaves an earlier one behind.
func slowestInstance(pushes []Reported) (slowest *Reported, instances int) {
	if len(pushes) == 0 {
		return nil, 0
	}
	slices.SortFunc(pushes, func(a, b Reported) int {
		return cmp.Or(cmp.Compare(a.Instance, b.Instance), cmp.Compare(a.AgeSeconds, b.AgeSeconds))
	})
	pushes = slices.CompactFunc(pushes, func(a, b Reported) bool { return a.Instance == b.Instance })
	return new(slices.MaxFunc(pushes, func(a, b Reported) int { return cmp.Compare(a.delay(), b.delay()) })), len(pushes)
}

// Figures are the columns of a client's row.
type Figures struct {
	// Role is "producer", "consumer" or empty. It selects the requests that the last two figures describe.
	Role                                string
	BatchBytes, QueueSeconds, RetryRate *float64
	RequestSeconds, BrokerSeconds       *float64
}

// Figures takes the batch size from the brokers if the client pushes none.
func (c Client) Figures() Figures {
	r, m := cmp.Or(c.Reported, &Reported{}), c.Measured
	switch {
	case m.ProduceRate > 0 || r.delay() > 0:
		return Figures{"producer", cmp.Or(r.BatchBytes, m.BatchBytes), r.QueueSeconds, r.RetryRate, r.ProduceSeconds, m.ProduceSeconds}
	case m.FetchSeconds != nil || r.FetchSeconds != nil:
		return Figures{Role: "consumer", RequestSeconds: r.FetchSeconds, BrokerSeconds: m.FetchSeconds}
	}
	return Figures{}
}
