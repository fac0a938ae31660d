package clientmetrics

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"ringlog/meta"
)

// listedConnsMax bounds the connections that one Listing describes.
const listedConnsMax = 20_000

// Listing is one broker's part of a Report. It travels as JSON.
type Listing struct {
	Subscriptions []string `json:"subscriptions"`
	Clients       []Listed `json:"clients"`
	// LeftOut counts connections.
	LeftOut int `json:"left_out,omitempty"`
}

// Listed is one client on one broker.
type Listed struct {
	Identity
	Totals   Totals     `json:"totals"`
	Reported []Reported `json:"reported,omitempty"`
}

type identified struct {
	Identity
	conn *Conn
	// rank counts the earlier connections of the same source.
	rank int
}

// List describes the clients in whose Identity the filter occurs, ignoring case. Above the limit, it leaves out
// connections of the sources that have the most.
func (r *Registry) List(now time.Duration, image *meta.Image, filter string) (l Listing) {
	for _, s := range image.MetricsSubscriptions() {
		l.Subscriptions = append(l.Subscriptions, s.Name)
	}
	conns := r.find(strings.ToLower(filter))
	if l.LeftOut = max(len(conns)-listedConnsMax, 0); l.LeftOut > 0 {
		slices.SortFunc(conns, func(a, b identified) int { return cmp.Compare(a.rank, b.rank) })
		conns = conns[:listedConnsMax]
	}
	rows := make(map[Identity]int, len(conns))
	l.Clients = make([]Listed, 0, len(conns))
	for _, c := range conns {
		if _, found := rows[c.Identity]; !found {
			rows[c.Identity], l.Clients = len(l.Clients), append(l.Clients, Listed{Identity: c.Identity})
		}
		c.conn.addTo(&l.Clients[rows[c.Identity]], now)
	}
	return l
}

func (r *Registry) find(filter string) []identified {
	r.mu.Lock()
	conns := slices.Collect(maps.Keys(r.conns))
	r.mu.Unlock()
	found, counts := make([]identified, 0, len(conns)), map[[2]string]int{}
	for _, c := range conns {
		id, _, ok := c.identify()
		id.ClientID = strings.ToValidUTF8(id.ClientID[:min(len(id.ClientID), clientIDBytesMax)], "\uFFFD")
		if ok && (filter == "" || strings.Contains(strings.ToLower(id.text()), filter)) {
			source := [2]string{id.Principal, id.Host}
			found = append(found, identified{id, c, counts[source]})
			counts[source]++
		}
	}
	return found
}

func (id Identity) text() string {
	return id.ClientID + " " + id.Principal + " " + id.Host + " " + id.Software + " " + id.Version
}

func (c *Conn) addTo(row *Listed, now time.Duration) {
	row.Totals.add(c.totals(c.openedAt, now))
	c.mu.Lock()
	defer c.mu.Unlock()
	if in := c.instance; in != nil && in.pushed && now-in.pushedAt <= max(3*in.interval, time.Minute) {
		reported := in.values.reported()
		reported.Instance, reported.AgeSeconds = formatInstance(in.id), max(now-in.pushedAt, 0).Seconds()
		row.Reported = append(row.Reported, reported)
	}
}
