package securitytest

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/drill/devcluster"
	"ringlog/internal/auth/clientauth"
	wire "ringlog/internal/nativewire"
	"ringlog/test/kit/ringlogtest"
)

// startOpen returns a broker on which anonymous clients may do everything, with a plaintext native listener.
func startOpen(t *testing.T) *fixture {
	return start(t, "allow.everyone.if.no.acl.found=true", "auto.create.topics.enable=false", "listener.security.protocol.map=PEER:SSL,ADMIN:SASL_SSL,NATIVE:PLAINTEXT")
}

// anonymous returns a new connection, which no quota has muted yet.
func (f *fixture) anonymous(address string) net.Conn {
	conn := must(f.dial(address, clientauth.Config{}))
	check(conn.SetDeadline(time.Now().Add(devcluster.Timeout)))
	return conn
}

func TestMutationQuotaCountsPartitions(t *testing.T) {
	t.Parallel()
	f := startOpen(t)
	const quota, unthrottled = "controller_mutation_rate", `"ThrottleMillis":0`
	create := func(version int16, topic string, partitions int, validateOnly bool) kmsg.Request {
		return f.requestWith(kmsg.CreateTopics, version, fields{"Topic": topic, "NumPartitions": partitions, "ReplicationFactor": 1, "ReplicaAssignment": nil, "Configs": nil, "ValidateOnly": validateOnly})
	}
	grow := func(count int, validateOnly bool) kmsg.Request {
		return f.requestWith(kmsg.CreatePartitions, 3, fields{"Count": count, "Assignment": nil, "ValidateOnly": validateOnly})
	}
	assigned := f.requestWith(kmsg.CreateTopics, 6, fields{"Topic": "assigned", "NumPartitions": -1, "ReplicationFactor": -1, "Configs": nil,
		"ReplicaAssignment": []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Partition: 0, Replicas: []int32{1}}, {Partition: 1, Replicas: []int32{1}}}})
	rate := 0.091 // the burst covers one partition; a second one costs 11 s
	for i, row := range []struct {
		request   kmsg.Request
		throttled bool
	}{
		{create(6, "one", 1, false), false}, {create(6, "two", 2, true), false}, {create(6, "two", 2, false), true}, {create(5, "old", 2, false), true}, {assigned, true},
		{grow(2, false), false}, {grow(4, true), false}, {grow(4, false), true},
		{&kmsg.DeleteTopicsRequest{Version: 5, TopicNames: []string{"one"}}, false}, {&kmsg.DeleteTopicsRequest{Version: 5, TopicNames: []string{"two"}}, true},
		{f.requestWith(kmsg.DeleteTopics, 6, fields{"Topic": nil}), true},
	} {
		rate += 1e-6 // a changed quota starts without debt
		f.setQuota("user", "ANONYMOUS", quota, rate)
		before := f.metric("throttles")
		if text := responseText(f.anonymous(f.open), row.request); anyError.MatchString(text) || (f.metric("throttles") > before) != row.throttled {
			t.Errorf("request %d, want throttled %t: %s", i, row.throttled, text)
		}
	}

	// In debt, requests are rejected if their version has the error code.
	f.setQuota("user", "ANONYMOUS", quota, 1e-9)
	if text := responseText(f.anonymous(f.open), create(6, name, -1, false)); strings.Contains(text, unthrottled) {
		t.Errorf("the default number of partitions is free: %s", text)
	}
	for _, request := range []kmsg.Request{create(6, "new", 1, false), grow(9, false), f.request(kmsg.DeleteTopics, 5)} {
		if text := responseText(f.anonymous(f.open), request); !strings.Contains(text, `"ErrorCode":89`) {
			t.Errorf("%T in debt: %s", request, text)
		}
	}
	if text := responseText(f.anonymous(f.open), create(5, "older", 1, false)); anyError.MatchString(text) || strings.Contains(text, unthrottled) {
		t.Errorf("version 5 in debt: %s", text)
	}
	if h, _ := f.nativeCall(clientauth.Config{}, wire.KindCreateTopic, &wire.CreateTopic{Name: "native", Partitions: 1, ReplicationFactor: 1}); h.Code != wire.CodeUnavailable {
		t.Errorf("native in debt: code %d", h.Code)
	}

	f.setQuota("user", "ANONYMOUS", quota, 0.092)
	before := f.metric("throttles")
	if f.nativeCall(clientauth.Config{}, wire.KindCreateTopic, &wire.CreateTopic{Name: "native", Partitions: 2, ReplicationFactor: 1}); f.metric("throttles") == before {
		t.Error("two partitions were not throttled in the native protocol")
	}
	f.setQuota("user", "ANONYMOUS", quota, 1000)
	if h, _ := f.nativeCall(clientauth.Config{}, wire.KindCreateTopic, &wire.CreateTopic{Name: "auto", OnDemand: 1, Partitions: 1, ReplicationFactor: 1}); h.Code != wire.CodeUnknownTopic {
		t.Errorf("automatic creation is off: code %d", h.Code)
	}
}

func TestFetchQuotaLimitsEachResponse(t *testing.T) {
	t.Parallel()
	f := startOpen(t)
	const recordBytes = 1000
	for range 2 {
		check(f.admin.ProduceSync(f.ctx, &kgo.Record{Value: make([]byte, recordBytes)}).FirstErr())
	}
	f.setQuota("user", "ANONYMOUS", "consumer_byte_rate", 3*recordBytes)
	consumer := f.anonymous(f.open) // a new connection would get an empty response instead of a pause
	for offset := range 2 {         // neither fetch waits for more than its quota allows
		fetch := f.requestWith(kmsg.Fetch, 4, fields{"FetchOffset": offset, "MinBytes": 1 << 20, "MaxBytes": 1 << 20, "PartitionMaxBytes": 1 << 20, "MaxWaitMillis": fiveMinutes})
		if r := must(ringlogtest.Exchange[*kmsg.FetchResponse](consumer, fetch)); len(r.Topics[0].Partitions[0].RecordBatches)/recordBytes != 1 {
			t.Errorf("fetched %d bytes, want one batch", len(r.Topics[0].Partitions[0].RecordBatches))
		}
	}

	conn := f.anonymous(f.server.NativeAddr())
	must(conn.Write(append(nativeHello(""), nativeFrame(wire.KindSubscribe, &wire.Subscribe{Credit: 1 << 20, Positions: []wire.Position{{Partition: wire.Partition{Topic: f.topicID}}}})...)))
	for pushes := 0; pushes < 2; { // the second follows a pause
		if h, body := readNative(conn); h.Kind == wire.KindRecords {
			if pushes++; len(body)/recordBytes != 1 {
				t.Fatalf("pushed %d bytes, want one batch", len(body))
			}
		}
	}
}

func TestRequestQuotaCountsProduce(t *testing.T) {
	t.Parallel()
	f := startOpen(t)
	f.setQuota("user", "ANONYMOUS", "request_percentage", 1e-9)
	responseText(f.anonymous(f.open), f.request(kmsg.Produce, 9))
	check(devcluster.Await(f.ctx, "the throttle", func(context.Context) error {
		if f.metric("throttles") == 0 {
			return errors.New("the request was not charged")
		}
		return nil
	}))
}
