// Package quotafetch sends single Fetch requests for tools that need one batch, and are not consumers.
//
// This package is implementation, and can change in any release.
package quotafetch

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/internal/base/pacing"
)

// Do repeats a fetch without a session for as long as a quota withholds its records, or until ctx ends.
func Do(ctx context.Context, send func(context.Context, kmsg.Request) (kmsg.Response, error), request *kmsg.FetchRequest) (*kmsg.FetchResponse, error) {
	for {
		generic, err := send(ctx, request)
		if err != nil {
			return nil, err
		}
		response := generic.(*kmsg.FetchResponse)
		if !withheld(response) {
			return response, nil
		}
		if pacing.Sleep(ctx, time.Duration(response.ThrottleMillis)*time.Millisecond); ctx.Err() != nil {
			return nil, ctx.Err()
		}
	}
}

func withheld(response *kmsg.FetchResponse) bool {
	return response.ThrottleMillis > 0 && response.ErrorCode == 0 && len(response.Topics) == 0
}
