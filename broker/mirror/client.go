package mirror

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/internal/adminwire"
	"ringlog/internal/base/pacing"
	"ringlog/internal/base/reqtimeout"
)

// changeTimeout bounds one change on the broker, unless the client waits longer.
const changeTimeout = 2 * time.Minute

// Send has a Ringlog cluster carry out a request. Response.Error is not turned into an error.
func Send(ctx context.Context, client kmsg.Requestor, r Request) (response Response, err error) {
	body, err := json.Marshal(r)
	if err != nil {
		return response, err
	}
	var code int16
	var tags kmsg.Tags
	if r.Op == OpStatus {
		request := kmsg.NewPtrListPartitionReassignmentsRequest()
		request.Topics = []kmsg.ListPartitionReassignmentsRequestTopic{}
		request.UnknownTags.Set(adminwire.MirrorTag, body)
		listed, err := request.RequestWith(ctx, client)
		if err != nil {
			return response, err
		}
		code, tags = listed.ErrorCode, listed.UnknownTags
	} else {
		request := kmsg.NewPtrUpdateFeaturesRequest()
		request.TimeoutMillis = int32(changeTimeout.Milliseconds())
		if c, ok := client.(reqtimeout.Client); ok {
			request.TimeoutMillis = reqtimeout.Extend(c, request.TimeoutMillis)
		}
		request.UnknownTags.Set(adminwire.MirrorTag, body)
		updated, err := request.RequestWith(ctx, client)
		if err != nil {
			return response, err
		}
		code, tags = updated.ErrorCode, updated.UnknownTags
	}
	if code != 0 {
		return response, kerr.ErrorForCode(code)
	}
	err = errors.New("the broker does not support mirrors; --brokers must name the Ringlog cluster that receives the copy")
	tags.Each(func(tag uint32, value []byte) {
		if tag == adminwire.MirrorTag {
			err = json.Unmarshal(value, &response)
		}
	})
	return response, err
}

// AwaitCutover repeats a promotion or failover for up to limit while it has obstacles, and tells waiting of each new one.
// The caller must check the response's Obstacles and Missed.
func AwaitCutover(ctx context.Context, limit time.Duration, send func() (Response, error), waiting func(obstacle string)) (Response, error) {
	for began, shown := time.Now(), ""; ; {
		response, err := send()
		if err != nil || len(response.Obstacles) == 0 || response.Permanent || time.Since(began) >= limit {
			return response, err
		}
		if first := response.Obstacles[0]; first != shown {
			shown = first
			waiting(first)
		}
		if pacing.Sleep(ctx, 250*time.Millisecond) != nil {
			return response, ctx.Err()
		}
	}
}
