// Package clientadmin gathers the clients of all brokers over the Kafka protocol.
//
// This package is implementation, and can change in any release.
package clientadmin

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/fanout"
	"ringlog/broker/clientmetrics"
	"ringlog/internal/adminwire"
)

// Result is the merged report of the brokers that responded.
type Result struct {
	clientmetrics.Report
	Missing []fanout.Missing `json:"missing"`
}

// Gather lists the clients that match a filter.
func Gather(ctx context.Context, client *kgo.Client, filter string, timeout time.Duration) (Result, error) {
	listings, missing, err := fanout.Ask(ctx, client, timeout, func(ctx context.Context, broker *kgo.Broker) (clientmetrics.Listing, error) {
		return ask(ctx, broker, filter)
	})
	return Result{clientmetrics.Merge(listings, len(missing) == 0), missing}, err
}

func ask(ctx context.Context, broker *kgo.Broker, filter string) (listing clientmetrics.Listing, err error) {
	request := kmsg.NewPtrListConfigResourcesRequest()
	request.ResourceTypes = []int8{int8(kmsg.ConfigResourceTypeClientMetrics)}
	request.UnknownTags.Set(adminwire.ClientsTag, []byte(filter))
	response, err := request.RequestWith(ctx, broker)
	if err == nil {
		err = kerr.ErrorForCode(response.ErrorCode)
	}
	if err != nil {
		return listing, err
	}
	err = errors.New("it does not list clients: it runs an older release, or is not Ringlog")
	response.UnknownTags.Each(func(tag uint32, value []byte) {
		if tag == adminwire.ClientsTag {
			err = json.Unmarshal(value, &listing)
		}
	})
	return listing, err
}
