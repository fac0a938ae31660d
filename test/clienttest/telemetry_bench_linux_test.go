package clienttest

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sys/unix"

	"ringlog/record"
	"ringlog/test/kit/ringlogtest"
)

const (
	fleetSize = 10_000
	// pushInterval is the default of `ringlog clients subscribe`.
	pushInterval = time.Minute
)

// fleet is a broker process with one connection for each simulated client.
type fleet struct {
	*testing.B
	broker *ringlogtest.Broker
	conns  []net.Conn
}

func (f *fleet) check(err error) {
	if err != nil {
		f.Helper()
		f.Fatal(err)
	}
}

// call sends a request of a flexible version.
func (f *fleet) call(client int, request kmsg.Request) kmsg.Response {
	conn, response := f.conns[client], request.ResponseKind()
	_, err := conn.Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID(fmt.Sprint("producer-", client))).AppendRequest(nil, request, 1))
	f.check(err)
	var header struct{ Length, CorrelationID uint32 }
	f.check(binary.Read(conn, binary.BigEndian, &header))
	body := make([]byte, header.Length-4)
	_, err = io.ReadFull(conn, body)
	f.check(err)
	if request.Key() != kmsg.ApiVersions.Int16() {
		body = body[1:]
	}
	f.check(response.ReadFrom(body))
	return response
}

func (f *fleet) residentMB() float64 {
	statm, err := os.ReadFile(fmt.Sprintf("/proc/%d/statm", f.broker.PID()))
	f.check(err)
	var size, resident int
	_, err = fmt.Fscan(strings.NewReader(string(statm)), &size, &resident)
	f.check(err)
	return float64(resident*os.Getpagesize()) / 1e6
}

// corePercent returns the broker's user and system time during work.
func (f *fleet) corePercent(work func()) float64 {
	clock := int32(^f.broker.PID()<<3 | 2) // as clock_getcpuclockid(3) computes it
	const collections = "go_gc_duration_seconds_count"
	collected := f.broker.Metric(collections)
	defer func() { f.Logf("garbage collections in this phase: %.0f", f.broker.Metric(collections)-collected) }()
	var before, after unix.Timespec
	began := time.Now()
	f.check(unix.ClockGettime(clock, &before))
	work()
	f.check(unix.ClockGettime(clock, &after))
	return 100 * float64(after.Nano()-before.Nano()) / float64(time.Since(began))
}

// BenchmarkTenThousandClients replays a Java producer's push from every client. Evenly spread pushes each wake the idle
// broker; bursts and a producer show the cost to one that is awake. The target is under 50 MB and 2 % of a core. Run it with -benchtime 1x.
func BenchmarkTenThousandClients(b *testing.B) {
	f := &fleet{B: b, broker: ringlogtest.Start(b, ringlogtest.Options{Flags: []string{"--set", "max.connections=12000"}})}
	payload, err := os.ReadFile("../../broker/clientmetrics/testdata/java-producer.otlp.zst")
	f.check(err)
	ringlogOutput(b, f.broker.Address, "clients subscribe")
	empty := f.residentMB()
	for client := range fleetSize {
		conn, err := net.Dial("tcp", f.broker.Address)
		f.check(err)
		defer conn.Close()
		f.check(conn.SetDeadline(time.Now().Add(patience)))
		f.conns = append(f.conns, conn)
		f.call(client, &kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: "apache-kafka-java", ClientSoftwareVersion: "4.4.0"})
		f.call(client, &kmsg.MetadataRequest{Version: 12})
	}
	<-time.After(3 * time.Second) // lets a running garbage collection end
	idle := f.corePercent(func() { <-time.After(10 * time.Second) })
	connected, pushes := f.residentMB(), make([]kmsg.PushTelemetryRequest, fleetSize)
	for client := range pushes {
		s := f.call(client, &kmsg.GetTelemetrySubscriptionsRequest{}).(*kmsg.GetTelemetrySubscriptionsResponse)
		pushes[client] = kmsg.PushTelemetryRequest{ClientInstanceID: s.ClientInstanceID, SubscriptionID: s.SubscriptionID, CompressionType: int8(record.CodecZstd), Metrics: payload}
	}
	// cost is that of the whole fleet, measured while some of its clients have their turn.
	cost := func(from, to int, interval time.Duration, burst int) float64 {
		return f.corePercent(func() {
			began := time.Now()
			for client := from; client < to; client++ {
				f.call(client, &pushes[client])
				if sent := client - from + 1; sent%burst == 0 {
					<-time.After(time.Until(began.Add(interval / fleetSize * time.Duration(sent))))
				}
			}
		}) - idle
	}
	b.ReportMetric(cost(0, 2500, pushInterval, 1), "1m-%core")
	b.ReportMetric(cost(2500, 4500, pushInterval, 100), "1m-bursts-%core")
	b.ReportMetric(cost(4500, 5000, 5*time.Minute, 1), "5m-%core")
	stop, added := f.startProducer(), 0.0
	const rounds, each = 10, 500
	for from := 5000; from < fleetSize; from += each {
		alone := f.corePercent(func() { <-time.After(pushInterval / fleetSize * each) }) - idle
		added += cost(from, from+each, pushInterval, 1) - alone
	}
	stop()
	b.ReportMetric(added/rounds, "1m-with-producer-%core")
	b.ReportMetric(connected-empty, "connections-MB")
	b.ReportMetric(idle, "idle-%core")
	b.ReportMetric(f.residentMB()-connected, "metrics-MB")
	if listed := len(pushingClients(b, f.broker.Address)); listed != fleetSize {
		b.Errorf("%d clients are listed with metrics", listed)
	}
}

// startProducer writes 500 small records a second.
func (f *fleet) startProducer() (stop func()) {
	ringlogOutput(f.B, f.broker.Address, "topic create load")
	client, err := kgo.NewClient(kgo.SeedBrokers(f.broker.Address), kgo.DefaultProduceTopic("load"), kgo.ProducerLinger(0), kgo.DisableClientMetrics())
	f.check(err)
	done := make(chan error)
	go func() {
		var err error
		for tick := time.Tick(2 * time.Millisecond); err == nil; <-tick {
			err = client.ProduceSync(f.Context(), kgo.StringRecord("load")).FirstErr()
		}
		done <- err
	}()
	<-time.After(3 * time.Second)
	return func() {
		client.Close()
		if err := <-done; !errors.Is(err, kgo.ErrClientClosed) {
			f.Error(err)
		}
	}
}
