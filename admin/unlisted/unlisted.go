// Package unlisted handles logs that are on a broker's disk and in no metadata, as after a restore: it has the requests
// of `ringlog cluster logs`, their client, and the pure plan of an adoption.
//
// This package is implementation, and can change in any release.
package unlisted

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/internal/adminwire"
	"ringlog/replication/lostlogs"
)

// Log is an unlisted log on one broker.
type Log struct {
	Broker int32  `json:"broker"`
	ID     string `json:"id"`
	// Topic and Partition are what the log last belonged to. Topic is empty if that cannot be read.
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	// EndOffset is the offset after the last record, and LastEpoch the leader epoch of that record, or 0.
	StartOffset   int64     `json:"start_offset"`
	EndOffset     int64     `json:"end_offset"`
	LastEpoch     int32     `json:"last_epoch"`
	Bytes         int64     `json:"bytes"`
	LastTimestamp time.Time `json:"last_timestamp,omitzero"`
	// OutdatedOn is the log's disk, if one that is missing or was given up may have a newer copy.
	OutdatedOn string `json:"outdated_on,omitempty"`
	// Error says why the log could not be read to its end.
	Error string `json:"error,omitempty"`
}

// SetLabel sets Topic and Partition from a label such as "orders-3".
func (l *Log) SetLabel(label string) {
	at := strings.LastIndexByte(label, '-')
	if partition, err := strconv.ParseInt(label[at+1:], 10, 32); err == nil && at > 0 {
		l.Topic, l.Partition = label[:at], int32(partition)
	}
}

// Op is the operation of a Request.
type Op string

// The operations.
const (
	OpList  Op = "list"
	OpAdopt Op = "adopt"
	OpDrop  Op = "drop"
	// OpAcceptLoss carries a request of package lostlogs, which needs the same permission.
	OpAcceptLoss Op = "accept-loss"
)

// Request selects logs and says what to do with them.
type Request struct {
	Op Op `json:"op"`
	// Topic is the former topic of the logs to adopt, and As its new name.
	Topic string `json:"topic,omitempty"`
	As    string `json:"as,omitempty"`
	// IDs are the logs to drop, or those to adopt in preference to the most complete ones.
	IDs []string `json:"ids,omitempty"`
	// Partial adopts although some brokers are Missing.
	Partial bool              `json:"partial,omitempty"`
	DryRun  bool              `json:"dry_run,omitempty"`
	Loss    *lostlogs.Request `json:"loss,omitempty"`
	// Authorizing is set by the broker if it enforces ACLs.
	Authorizing bool `json:"-"`
}

// Response has the logs that were listed, adopted or dropped.
type Response struct {
	Logs []Log `json:"logs"`
	// Missing are the brokers that did not respond or have an offline disk.
	Missing []int32 `json:"missing_brokers,omitempty"`
	// Topic is the adopted topic. EmptyPartitions are those for which there was no log, and Remaining the other logs
	// with the same former topic.
	Topic           string  `json:"topic,omitempty"`
	EmptyPartitions []int32 `json:"empty_partitions,omitempty"`
	Remaining       []Log   `json:"remaining,omitempty"`
	// Warnings say what an adoption does not bring back.
	Warnings []string           `json:"warnings,omitempty"`
	Error    string             `json:"error,omitempty"`
	Loss     *lostlogs.Response `json:"loss,omitempty"`
}

// Select returns the logs whose former topic or id is one of names.
func Select(logs []Log, names ...string) []Log {
	return slices.DeleteFunc(slices.Clone(logs), func(l Log) bool {
		return !slices.Contains(names, l.ID) && (l.Topic == "" || !slices.Contains(names, l.Topic))
	})
}

// Topics returns the former topics of logs in order, and counts the logs that name none.
func Topics(logs []Log) (topics []string, unnamed int) {
	for _, l := range logs {
		if l.Topic == "" {
			unnamed++
		} else {
			topics = append(topics, l.Topic)
		}
	}
	slices.Sort(topics)
	return slices.Compact(topics), unnamed
}

// Send has a cluster carry out a request within timeout. Response.Error is not turned into an error.
func Send(ctx context.Context, client kmsg.Requestor, r Request, timeout time.Duration) (response Response, err error) {
	body, err := json.Marshal(r)
	if err != nil {
		return response, err
	}
	request := kmsg.NewPtrUpdateFeaturesRequest()
	request.TimeoutMillis = int32(min(timeout, time.Hour).Milliseconds())
	request.UnknownTags.Set(adminwire.UnlistedLogsTag, body)
	carrier, err := request.RequestWith(ctx, client)
	if err != nil {
		return response, err
	}
	if err := kerr.ErrorForCode(carrier.ErrorCode); err != nil {
		return response, err
	}
	err = errors.New("the broker does not support this command; finish the upgrade")
	carrier.UnknownTags.Each(func(tag uint32, value []byte) {
		if tag == adminwire.UnlistedLogsTag {
			err = json.Unmarshal(value, &response)
		}
	})
	return response, err
}
