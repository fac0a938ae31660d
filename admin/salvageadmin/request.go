package salvageadmin

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/internal/adminwire"
	"ringlog/internal/base/reqtimeout"
)

// changeTimeoutMillis bounds one change on the broker, unless the client waits longer.
const changeTimeoutMillis = 30_000

// rejection is a Kafka error with the broker's own message.
type rejection struct {
	code    *kerr.Error
	message string
}

func (r *rejection) Error() string { return r.message + " (" + r.code.Message + ")" }
func (r *rejection) Unwrap() error { return r.code }

func rejected(code int16, message *string) error {
	if code == 0 || message == nil {
		return kerr.ErrorForCode(code)
	}
	return &rejection{kerr.TypedErrorForCode(code), *message}
}

// send has one broker carry out a request. Every request may be repeated.
func send(ctx context.Context, client *kgo.Client, broker int32, r adminwire.SalvageRequest) (response adminwire.SalvageResponse, batches []byte, err error) {
	body, _ := json.Marshal(r) // strings and numbers cannot fail
	var tags kmsg.Tags
	tags.Set(adminwire.SalvageTag, body)
	var carrier kmsg.Request = &kmsg.DescribeProducersRequest{UnknownTags: tags}
	if r.Op.Changes() {
		carrier = &kmsg.DeleteRecordsRequest{TimeoutMillis: reqtimeout.Extend(client, changeTimeoutMillis), UnknownTags: tags}
	}
	carried, err := client.Broker(int(broker)).Request(ctx, carrier)
	if _, isKafka := errors.AsType[*kerr.Error](err); err != nil && !isKafka && ctx.Err() == nil {
		carried, err = client.Broker(int(broker)).Request(ctx, carrier) // the connection may have been idle since a restart
	}
	switch carried := carried.(type) {
	case *kmsg.DescribeProducersResponse:
		tags = carried.UnknownTags
	case *kmsg.DeleteRecordsResponse:
		tags = carried.UnknownTags
	}
	if err != nil {
		return response, nil, err
	}
	err = errors.New("it runs a release without salvage")
	tags.Each(func(tag uint32, value []byte) {
		switch tag {
		case adminwire.SalvageTag:
			err = json.Unmarshal(value, &response)
		case adminwire.SalvageBatchesTag:
			batches = value
		}
	})
	if err != nil {
		return response, nil, err
	}
	return response, batches, rejected(response.ErrorCode, &response.Error)
}
