package console

import (
	"context"
	"slices"

	"ringlog/admin/clusterview"
	"ringlog/broker/clientmetrics"
	"ringlog/meta"
)

type clientList struct {
	clientmetrics.Report
	Listing listing `json:"listing"`
	// Pushing counts the clients of all pages that push metrics.
	Pushing int `json:"pushing"`
}

var clientOrders = orders[clientmetrics.Client]{
	"name":     by(func(c clientmetrics.Client) string { return c.ClientID }),
	"software": by(func(c clientmetrics.Client) string { return c.Software + " " + c.Version }),
	"rate":     by(func(c clientmetrics.Client) float64 { return c.Measured.ProduceRate }),
	"batch":    by(func(c clientmetrics.Client) float64 { return orElse(c.Figures().BatchBytes, -1) }),
	"queue":    by(func(c clientmetrics.Client) float64 { return orElse(c.Figures().QueueSeconds, -1) }),
	"retries":  by(func(c clientmetrics.Client) float64 { return orElse(c.Figures().RetryRate, -1) }),
	"request":  by(func(c clientmetrics.Client) float64 { return orElse(c.Figures().RequestSeconds, -1) }),
	"broker":   by(func(c clientmetrics.Client) float64 { return orElse(c.Figures().BrokerSeconds, -1) }),
}

func (c *Console) clients(r *request) (list *clientList, err error) {
	if err := r.requireCluster(meta.OpDescribeConfigs); err != nil {
		return nil, err
	}
	listings, missing := c.clientsQuery.All(r.ctx, r.text("q"))
	r.note(missing)
	complete := !slices.ContainsFunc(missing, func(m clusterview.Missing) bool { return m.Reason != clusterview.Fenced }) // which leads nothing
	list = &clientList{Report: clientmetrics.Merge(listings, complete)}
	for _, client := range list.Clients {
		list.Pushing += oneIf(client.Reported != nil)
	}
	list.Clients, list.Listing, err = paginate(r, list.Clients, "", clientOrders)
	return list, err
}

func (c *Console) serveClients(_ context.Context, filter string) (clientmetrics.Listing, error) {
	return c.Broker().ListClients(filter), nil
}
