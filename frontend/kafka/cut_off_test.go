package kafka

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestCutOffTimer(t *testing.T) {
	type request struct {
		second time.Duration
		cutOff bool
		key    kmsg.Key
	}
	for name, c := range map[string]struct {
		requests []request
		closes   bool // at the last request
	}{
		"a consumer":           {[]request{{100, true, kmsg.Fetch}, {104, true, kmsg.Fetch}, {105, true, kmsg.Fetch}}, true},
		"a queue worker":       {[]request{{100, true, kmsg.ShareFetch}, {105, true, kmsg.ShareFetch}}, true},
		"a group member":       {[]request{{100, true, kmsg.Heartbeat}, {105, true, kmsg.Heartbeat}, {105, true, kmsg.FindCoordinator}}, true},
		"a slow producer":      {[]request{{100, true, kmsg.Produce}, {130, true, kmsg.Produce}, {130, true, kmsg.Metadata}}, true},
		"a new connection":     {[]request{{100, true, kmsg.ApiVersions}, {101, true, kmsg.Metadata}}, false},
		"two short outages":    {[]request{{100, true, kmsg.Fetch}, {104, false, kmsg.Fetch}, {106, true, kmsg.Fetch}}, false},
		"a connected broker":   {[]request{{100, false, kmsg.Fetch}, {200, false, kmsg.Metadata}}, false},
		"commands of an admin": {[]request{{100, true, kmsg.Metadata}, {200, true, kmsg.DescribeLogDirs}}, false},
	} {
		var timer cutOffTimer
		for i, r := range c.requests {
			want := c.closes && i == len(c.requests)-1
			if got := timer.expired(r.cutOff, r.key, &software{name: "librdkafka"}, r.second*time.Second); got != want {
				t.Errorf("%s: request %d closes the connection: %v, want %v", name, i, got, want)
			}
		}
	}
}

func TestCutOffTimerSparesAWorkerThatHasRecords(t *testing.T) {
	s := newShareScene(t)
	timer := &s.session.(*session).cutOff
	s.acquire(s.client, s.fetchRequest(2, "a", 0), 0, 3, 1)
	if timer.expired(true, kmsg.Metadata, nil, time.Minute) || timer.expired(true, kmsg.ShareFetch, nil, time.Hour) {
		t.Fatal("the connection is closed before the worker has acknowledged its records")
	}
	ask[*kmsg.ShareFetchResponse](s.client, s.fetchRequest(2, "a", 1, shareAckBatch{LastOffset: 3, AcknowledgeTypes: []int8{1}}))
	if timer.expired(true, kmsg.Metadata, nil, time.Minute) || !timer.expired(true, kmsg.ShareFetch, nil, time.Hour) {
		t.Fatal("an idle worker is not disconnected after the timeout")
	}
}

func TestCutOffTimerClosesOnlyTheFetchesOfCommands(t *testing.T) {
	var timer cutOffTimer
	for i, key := range []kmsg.Key{kmsg.Metadata, kmsg.Metadata, kmsg.FindCoordinator, kmsg.Fetch} {
		if closes := timer.expired(true, key, &software{name: "ringlog"}, time.Duration(i)*time.Minute); closes != (key == kmsg.Fetch) {
			t.Errorf("request %d closes the connection: %v", i, closes)
		}
	}
}
