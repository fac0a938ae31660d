// Package stalladmin gathers the slow produce requests and the resource use of all brokers over the Kafka protocol.
//
// This package is implementation, and can change in any release.
package stalladmin

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/fanout"
	"ringlog/internal/adminwire"
	"ringlog/internal/base/resources"
	"ringlog/internal/base/stalls"
)

// Result is the merged report of the brokers that responded.
type Result struct {
	stalls.Report
	Remedies []stalls.Remedy `json:"remedies" about:"for the causes with a tenth of the time or more"`
	Missing  []Missing       `json:"missing" about:"brokers whose requests are not included"`
}

// Missing is a broker without a report.
type Missing = fanout.Missing

// Gather asks all brokers at once, each for at most timeout. A stalled broker is likely to be missing, so that is an
// error only if all are.
func Gather(ctx context.Context, client *kgo.Client, q stalls.Query, timeout time.Duration) (Result, error) {
	body, _ := json.Marshal(q) // numbers cannot fail
	byBroker, missing, err := fanout.Ask(ctx, client, timeout, func(ctx context.Context, broker *kgo.Broker) (stalls.Report, error) {
		return ask[stalls.Report](ctx, broker, adminwire.StallsTag, body, "stalls")
	})
	report := stalls.Merge(q.Limit, slices.Collect(maps.Values(byBroker))...)
	return Result{report, report.Remedies(), missing}, err
}

func ask[R stalls.Report | resources.Reading](ctx context.Context, broker *kgo.Broker, wanted uint32, body []byte, what string) (report R, err error) {
	request := kmsg.NewPtrListPartitionReassignmentsRequest()
	request.Topics = []kmsg.ListPartitionReassignmentsRequestTopic{}
	request.UnknownTags.Set(wanted, body)
	response, err := request.RequestWith(ctx, broker)
	if err == nil {
		err = kerr.ErrorForCode(response.ErrorCode)
	}
	if err != nil {
		return report, err
	}
	err = errors.New("it keeps no record of " + what + ": it runs an older release, or is not Ringlog")
	response.UnknownTags.Each(func(tag uint32, value []byte) {
		if tag == wanted {
			err = json.Unmarshal(value, &report)
		}
	})
	return report, err
}
