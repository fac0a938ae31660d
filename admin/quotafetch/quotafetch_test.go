package quotafetch

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestWithheldFetchIsRepeated(t *testing.T) {
	responses := []*kmsg.FetchResponse{{ThrottleMillis: 1}, {ThrottleMillis: 1}, {ThrottleMillis: 1, Topics: make([]kmsg.FetchResponseTopic, 1)}}
	sent := 0
	got, err := Do(t.Context(), func(context.Context, kmsg.Request) (kmsg.Response, error) {
		sent++
		return responses[sent-1], nil
	}, nil)
	if err != nil || got != responses[2] {
		t.Errorf("got %+v and %v after %d requests", got, err, sent)
	}
}
