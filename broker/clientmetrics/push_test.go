package clientmetrics

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/s2"
	"google.golang.org/protobuf/encoding/protowire"

	"ringlog/meta"
	"ringlog/record"
)

type peer Identity

func (p peer) Identity() (Identity, bool) { return Identity(p), true }
func (peer) RemoteAddr() net.Addr         { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1} }

var everything = []*meta.MetricsSubscription{{Name: "all", Configs: map[string]string{"metrics": "*", "interval.ms": "1000"}}}

func open(r *Registry, principal, clientID string) *Conn {
	c := new(Conn)
	r.Open(c, peer{Principal: principal, ClientID: clientID}, 0)
	return c
}

func nest(content []byte, fields ...protowire.Number) []byte {
	for _, field := range slices.Backward(fields) {
		content = protowire.AppendBytes(protowire.AppendTag(nil, field, protowire.BytesType), content)
	}
	return content
}

func gauge(m metric, points ...float64) []byte {
	message := nest([]byte(metricNames[m]), 1)
	for _, point := range points {
		message = append(message, nest(protowire.AppendFixed64(protowire.AppendTag(nil, 4, protowire.Fixed64Type), math.Float64bits(point)), 5, 1)...)
	}
	return nest(message, 1, 2, 2)
}

// pushOf has the subscription id that another broker has assigned.
func pushOf(instance int, now time.Duration, payload []byte) Push {
	r := Request{now, [16]byte{1, byte(instance), byte(instance >> 8)}, everything}
	a, _ := open(new(Registry), "", "").Subscribe(r)
	return Push{Request: r, SubscriptionID: a.ID, Codec: record.CodecSnappy, Payload: s2.EncodeSnappy(nil, payload), BytesMax: 1 << 20}
}

func expect(t *testing.T, what string, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

func report(now time.Duration, filter string, brokers ...*Registry) Report {
	listings := map[int32]Listing{}
	for i, r := range brokers {
		listings[int32(i+1)] = r.List(now, meta.NewImage(), filter)
	}
	return Merge(listings, true)
}

func TestPushInterval(t *testing.T) {
	c := open(new(Registry), "a", "a")
	expect(t, "first", c.Push(pushOf(1, 0, nil)), nil)
	expect(t, "early", c.Push(pushOf(1, 900*time.Millisecond, nil)), ErrThrottled)
	expect(t, "on time", c.Push(pushOf(1, time.Second, nil)), nil)
	expect(t, "on time by a clock in whole milliseconds", c.Push(pushOf(1, 1999*time.Millisecond, nil)), nil)
}

func TestFastClockIsNotThrottledWithoutSubscription(t *testing.T) {
	c := open(new(Registry), "a", "a")
	for _, now := range []time.Duration{0, 5*time.Minute - 30*time.Millisecond} {
		_, err := c.Subscribe(Request{Now: now, Instance: [16]byte{1}})
		expect(t, now.String(), err, nil)
	}
}

func TestLibrdkafkaGetsNoInstanceIDWithoutSubscription(t *testing.T) {
	for software, want := range map[string]bool{"apache-kafka-java": true, "librdkafka": false, "confluent-kafka-go": false} {
		c := new(Conn)
		new(Registry).Open(c, peer{Software: software}, 0)
		if a, err := c.Subscribe(Request{}); err != nil || (a.Instance != [16]byte{}) != want {
			t.Errorf("%s without a subscription: %+v, %v", software, a, err)
		}
		if a, err := c.Subscribe(Request{Subscriptions: everything}); err != nil || a.Instance == [16]byte{} {
			t.Errorf("%s with a subscription: %+v, %v", software, a, err)
		}
	}
}

func TestLibrdkafkaGetsOnePrefixThatMatches(t *testing.T) {
	some := new(Registry).parse([]*meta.MetricsSubscription{{Name: "a", Configs: map[string]string{"metrics": "a,b", "match": "client_id=app"}}})
	for id, want := range map[Identity]string{
		{ClientID: "app", Software: "apache-kafka-java"}: "a,b",
		{ClientID: "app", Software: "librdkafka"}:        "org.apache.kafka.",
		{ClientID: "app", Software: "some-binding"}:      "org.apache.kafka.",
		{ClientID: "other", Software: "librdkafka"}:      "",
	} {
		if got := strings.Join(some.assign([16]byte{1}, id, "1").Metrics, ","); got != want {
			t.Errorf("%+v is asked for %q, want %q", id, got, want)
		}
	}
}

func TestTryPushLeavesIrregularPushesToPush(t *testing.T) {
	r, regular := new(Registry), pushOf(1, 0, nil)
	c := open(r, "a", "a")
	regular.Codec, regular.Payload = record.CodecNone, gauge(queueTime, 1000)
	_, err := c.Subscribe(regular.Request)
	expect(t, "subscribe", err, nil)
	for name, change := range map[string]func(*Push){
		"large":          func(p *Push) { p.Payload = nest(make([]byte, quickBytesMax), 9) },
		"malformed":      func(p *Push) { p.Payload = p.Payload[:9] },
		"snappy":         func(p *Push) { *p = pushOf(1, 0, p.Payload) },
		"other instance": func(p *Push) { p.Instance[0]++ },
		"unsubscribed":   func(p *Push) { p.Subscriptions = nil },
	} {
		p := regular
		if change(&p); c.TryPush(p) {
			t.Errorf("%s: accepted", name)
		}
	}
	if !c.TryPush(regular) || report(0, "", r).Clients[0].Reported.delay() != 1 {
		t.Error("the regular push was not stored")
	}
	if c.TryPush(regular) {
		t.Error("an early push was accepted")
	}
}

func TestBadPayloads(t *testing.T) {
	push := func(payload []byte) error { return open(new(Registry), "a", "a").Push(pushOf(1, 0, payload)) }
	expect(t, "large once decompressed", push(nest(make([]byte, 1<<20), 9)), ErrTooLarge)
	expect(t, "truncated", push(gauge(queueTime, 1)[:20]), ErrPayload)
	expect(t, "a group", push([]byte{0x0b, 0x0c}), ErrPayload)
	v, err := decodeOTLP(gauge(queueTime, math.NaN(), math.Inf(1), -1, 0, 10, 30))
	if got := orZero(v.reported().QueueSeconds); err != nil || got != 0.02 {
		t.Errorf("the mean is %v: %v", got, err)
	}
}

func TestFloodThrottlesOnlyItsSender(t *testing.T) {
	r, large := new(Registry), nest(make([]byte, 1<<20-8), 9)
	flood := func(conn func() *Conn) (accepted int) {
		for accepted < 100 && conn().Push(pushOf(accepted, 0, large)) == nil {
			accepted++
		}
		return accepted
	}
	one := open(r, "noisy", "a")
	if n := flood(func() *Conn { return one }); n != 4 {
		t.Errorf("one connection pushed %d MiB under new instance ids", n)
	}
	if n := flood(func() *Conn { return open(r, "noisy", "a") }); n != 60 {
		t.Errorf("new connections pushed %d MiB", n)
	}
	if !slices.ContainsFunc([]string{"b", "c", "d"}, func(name string) bool { return open(r, name, "a").Push(pushOf(1, 0, large)) == nil }) {
		t.Error("other principals are throttled") // one of them may share the budget
	}
	expect(t, "later", one.Push(pushOf(200, time.Minute, large)), nil)
}

func TestCopiedInstanceIDDoesNotAffectItsOwner(t *testing.T) {
	r := new(Registry)
	owner, copied := open(r, "owner", "app"), pushOf(1, 0, gauge(queueTime, 9000))
	copied.Terminating = true
	expect(t, "the copy", open(r, "other", "app").Push(copied), nil)
	expect(t, "the owner", owner.Push(pushOf(1, 0, gauge(queueTime, 1))), nil)
	if got := report(0, "", r).Clients; len(got) != 2 || got[1].Principal != "owner" || got[1].Reported.delay() != 0.001 {
		t.Errorf("the clients are %+v", got)
	}
	if owner.Close(); len(report(0, "owner", r).Clients) > 0 {
		t.Error("a closed connection is listed")
	}
}

func TestListingKeepsSmallSources(t *testing.T) {
	r := new(Registry)
	for range listedConnsMax + 5000 {
		open(r, "noisy", "a")
	}
	for n := range 100 {
		open(r, fmt.Sprint(n), strings.Repeat("b", 1000))
	}
	if got := report(0, "", r); len(got.Clients) != 101 || got.LeftOut != 5100 || len(got.Clients[1].ClientID) != clientIDBytesMax {
		t.Errorf("%d clients, %d connections left out", len(got.Clients), got.LeftOut)
	}
}

// javaPush is a payload of the Java 4.4 producer under `ringlog clients subscribe`, decompressed.
func javaPush(t testing.TB) []byte {
	payload, err := os.ReadFile("testdata/java-producer.otlp.zst")
	if err == nil {
		payload, err = record.Decompress(nil, record.CodecZstd, payload, 1<<20)
	}
	if err != nil {
		t.Fatal(err)
	}
	return payload
}

func TestJavaPayload(t *testing.T) {
	v, err := decodeOTLP(javaPush(t))
	if r := v.reported(); err != nil || orZero(r.BatchBytes) == 0 || orZero(r.QueueSeconds) == 0 || orZero(r.ProduceSeconds) == 0 || r.RetryRate == nil {
		t.Errorf("decoded %+v: %v", v, err)
	}
}

func FuzzOTLP(f *testing.F) {
	f.Add(javaPush(f))
	f.Add(gauge(queueTime, math.MaxFloat64, math.MaxFloat64))
	f.Fuzz(func(t *testing.T, payload []byte) {
		v, _ := decodeOTLP(payload)
		if _, err := json.Marshal(v.reported()); err != nil {
			t.Errorf("one push would break the listing of all clients: %v", err)
		}
	})
}
