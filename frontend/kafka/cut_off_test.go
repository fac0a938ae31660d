package kafka

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/broker"
	"ringlog/meta"
	"ringlog/record"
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
		timer.noteFetch(nil, nil)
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
	timer.noteFetch(nil, nil)
	for i, key := range []kmsg.Key{kmsg.Metadata, kmsg.Metadata, kmsg.FindCoordinator, kmsg.Fetch} {
		if closes := timer.expired(true, key, &software{name: "ringlog"}, time.Duration(i)*time.Minute); closes != (key == kmsg.Fetch) {
			t.Errorf("request %d closes the connection: %v", i, closes)
		}
	}
}

func TestCutOffTimerJudgesTheLastFetch(t *testing.T) {
	const alone, replicated, eligible = 0, 1, 2
	topic := &broker.Topic{Topic: &meta.Topic{Partitions: []meta.Partition{{ISR: []int32{1}}, {ISR: []int32{1, 2}}, {ISR: []int32{1}, ELR: []int32{2}}}}}
	part := func(partition int32, bytes int) broker.FetchPart {
		return broker.FetchPart{Topic: topic, Partition: partition, Bytes: bytes, BytesMax: 1000}
	}
	type parts = []broker.FetchPart
	for name, c := range map[string]struct {
		parts  parts
		closes bool
	}{
		"idle and unreplicated":             {parts{part(alone, 0)}, false},
		"idle and replicated":               {parts{part(replicated, 0)}, true},
		"another replica is eligible":       {parts{part(eligible, 0)}, true},
		"only an end marker":                {parts{part(replicated, record.HeaderBytes)}, true},
		"one partition has a backlog":       {parts{part(eligible, 0), part(replicated, 100)}, false},
		"an unreplicated backlog":           {parts{part(replicated, 0), part(alone, 900)}, false},
		"a trickle and a stalled partition": {parts{part(alone, 100), part(replicated, 0)}, true},
		"an error":                          {parts{part(alone, 0), {Err: broker.ErrUnknownTopic}}, true},
	} {
		for _, key := range []kmsg.Key{kmsg.Fetch, kmsg.Metadata, kmsg.FindCoordinator} {
			var timer cutOffTimer
			timer.expired(true, kmsg.Fetch, nil, time.Minute)
			timer.noteFetch(c.parts, nil)
			if closes := timer.expired(true, key, nil, time.Minute+cutOffTimeout); closes != (c.closes || key == kmsg.FindCoordinator) {
				t.Errorf("%s: %s closes the connection: %v", name, key.Name(), closes)
			}
		}
	}
	var timer cutOffTimer
	timer.noteFetch(parts{part(replicated, 100)}, nil)
	timer.expired(true, kmsg.Fetch, nil, 0)
	timer.noteFetch(parts{part(replicated, 0)}, nil)
	if timer.expired(true, kmsg.Fetch, nil, backlogTimeout-1) || !timer.expired(true, kmsg.Fetch, nil, backlogTimeout) {
		t.Error("the connection is not closed backlogTimeout after the end of the backlog")
	}
}

func TestCutOffTimerFollowsResponses(t *testing.T) {
	s := newShareScene(t) // has produced
	expect := func(after string, want bool) {
		t.Helper()
		timer := &s.session.(*session).cutOff
		timer.expired(true, kmsg.Produce, nil, time.Minute)
		if closes := timer.expired(true, kmsg.Metadata, nil, time.Minute+cutOffTimeout); closes != want {
			t.Errorf("Metadata after %s closes the connection: %v", after, closes)
		}
	}
	expect("a stored batch", false)
	call := produceCall{}
	call.session = s.session.(*session)
	_ = call.countErrors(&broker.Produce{Parts: []broker.ProducePart{{Err: broker.ErrNotLeader}}})
	call.session.cutOff.noteProduce(true)
	expect("NOT_LEADER and a stored batch", true)
	call.session.cutOff.expired(false, kmsg.Metadata, nil, time.Minute)
	expect("the end of that outage", false)
	ask[*kmsg.ProduceResponse](s.client, produceRequest(9, "missing", s.topic, batch(record.CodecNone, "a")))
	expect("a rejected batch", true)
	ask[*kmsg.FetchResponse](s.client, fetchRequest(12, "jobs", s.topic, 0))
	expect("a fetch", false)
	rejected := fetchRequest(12, "jobs", s.topic, 0)
	rejected.SessionID, rejected.SessionEpoch, rejected.Topics[0].Partitions[0].Partition = 7, 7, 7
	ask[*kmsg.FetchResponse](s.client, rejected)
	expect("a rejected fetch", true)
}

func TestCutOffTimerLimitsPostponement(t *testing.T) {
	type request struct {
		second time.Duration
		after  fetchOutcome
		key    kmsg.Key
	}
	for name, requests := range map[string][]request{ // the last one closes the connection
		"a former producer":      {{100, fetchNone, kmsg.Produce}, {129, fetchNone, kmsg.Metadata}, {130, fetchNone, kmsg.Metadata}},
		"a former consumer":      {{100, fetchExclusive, kmsg.Fetch}, {129, fetchExclusive, kmsg.Metadata}, {130, fetchExclusive, kmsg.Metadata}},
		"a lost coordinator":     {{0, fetchBacklog, kmsg.Fetch}, {5, fetchBacklog, kmsg.FindCoordinator}},
		"periodic large batches": {{0, fetchMixed, kmsg.Fetch}, {10, fetchStale, kmsg.Fetch}, {20, fetchMixed, kmsg.Fetch}, {30, fetchStale, kmsg.Fetch}},
		"an endless backlog":     {{0, fetchStale, kmsg.Fetch}, {299, fetchMixed, kmsg.Fetch}, {329, fetchMixed, kmsg.Fetch}},
	} {
		var timer cutOffTimer
		timer.noteProduce(requests[0].key == kmsg.Produce)
		for i, r := range requests {
			timer.fetched.Store(int32(r.after))
			if closes := timer.expired(true, r.key, nil, r.second*time.Second); closes != (i == len(requests)-1) {
				t.Errorf("%s: request %d closes the connection: %v", name, i, closes)
			}
		}
	}
}

func TestCutOffCountsUncleanCandidates(t *testing.T) {
	for _, replicas := range [][]int32{{1}, {1, 2}} {
		topic := &broker.Topic{Topic: &meta.Topic{Partitions: []meta.Partition{{Replicas: replicas, ISR: []int32{1}}}}}
		topic.Config.UncleanLeaderElection = true
		if got := hasOneCandidate(&broker.FetchPart{Topic: topic}); got != (len(replicas) == 1) {
			t.Errorf("replicas %v have one candidate: %v", replicas, got)
		}
	}
}

func TestCutOffTimerTellsLateCommitsFromABacklog(t *testing.T) {
	topic := &broker.Topic{Topic: &meta.Topic{Partitions: []meta.Partition{{ISR: []int32{1, 2}}}}}
	// part returns two batches from offset 0, of a log that ends at end.
	part := func(end int64) broker.FetchPart {
		first, second := batch(record.CodecNone, "a"), batch(record.CodecNone, "b")
		record.Batch(second).SetBaseOffset(1)
		data := append(append([]byte(nil), first...), second...)
		return broker.FetchPart{Topic: topic, Batches: [][]byte{data}, Bytes: len(data), BytesMax: 1000, HighWatermark: end}
	}
	idle, complete, partial := broker.FetchPart{Topic: topic}, part(2), part(3)
	type responses = [][]broker.FetchPart
	for name, c := range map[string]struct {
		responses responses
		pause     time.Duration // between them
		backlog   bool
	}{
		"an idle consumer":       {responses: responses{{idle}, {complete}}},
		"a busy consumer":        {responses: responses{{complete}, {complete}}},
		"a burst":                {responses: responses{{complete}, {partial}, {complete}}},
		"a partition that moved": {responses: responses{{idle, {Err: broker.ErrNotLeader}}, {complete}}},
		"a short backlog":        {responses: responses{{complete}}, backlog: true},
		"a long backlog":         {responses: responses{{partial}, {partial}, {complete}}, backlog: true},
		"one of two backlogs":    {responses: responses{{idle, partial}, {idle, complete}}, backlog: true},
		"a further partition":    {responses: responses{{idle}, {idle, complete}}, backlog: true},
		"a consumer that paused": {responses: responses{{idle}, {complete}}, pause: upToDateFor, backlog: true},
	} {
		var timer cutOffTimer
		now := time.Minute
		respond := func(parts ...broker.FetchPart) {
			timer.noteFetch(parts, nil)
			timer.notePosition(&broker.Fetch{Parts: parts}, now)
		}
		for _, parts := range c.responses {
			now += c.pause
			respond(parts...)
		}
		if timer.expired(true, kmsg.Fetch, nil, now) || timer.expired(true, kmsg.Fetch, nil, now+cutOffTimeout) {
			t.Errorf("%s: the connection is closed while it delivers records", name)
		}
		respond(idle)
		if closes := timer.expired(true, kmsg.Fetch, nil, now+cutOffTimeout); closes == c.backlog {
			t.Errorf("%s: the connection is closed after an empty response: %v", name, closes)
		}
	}
}

func TestCutOffTimerSeesThatAConsumerIsUpToDate(t *testing.T) {
	s := newShareScene(t)
	ask[*kmsg.FetchResponse](s.client, fetchRequest(12, "jobs", s.topic, 0))
	if s.session.(*session).cutOff.upToDateUntil.Load() == 0 {
		t.Error("a consumer that has fetched the whole log is not up to date")
	}
}
