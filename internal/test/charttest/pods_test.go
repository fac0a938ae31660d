package charttest

import (
	"context"
	"crypto/tls"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"ringlog/internal/testkit/podman"
)

const image = "--set=image.repository=localhost/ringlog,image.pullPolicy=Never,image.tag="

var binary = flag.String("binary", "", "a static ringlog binary to use instead of building one")

// deployment describes a file in the chart's ci directory.
type deployment struct {
	profile   string
	tls, sasl bool
	port      string // of the listener that the client uses
	address   func(broker int) string
}

func TestPods(t *testing.T) {
	podman.Use(t)
	buildImages(t)
	internal := func(i int) string { return fmt.Sprintf("ringlog-%d.ringlog.test.svc:9092", i) }
	for _, d := range []deployment{
		{profile: "default", port: "9092", address: internal},
		{profile: "full", tls: true, sasl: true, port: "9094", address: func(i int) string { return fmt.Sprintf("ringlog-%d.kafka.test:9094", i) }},
		{profile: "sasl", sasl: true, port: "9094", address: func(i int) string { return fmt.Sprint(hostIP, ":", 31090+i) }},
		{profile: "certificates", tls: true, port: "9092", address: internal},
	} {
		t.Run(d.profile, d.test)
	}
	t.Run("resize", testResize)
}

func buildImages(t *testing.T) {
	path := *binary
	if path == "" {
		path = t.TempDir() + "/ringlog"
		build := exec.Command("go", "build", "-trimpath", "-o", path, "ringlog/cmd/ringlog")
		build.Env, build.Stderr = append(os.Environ(), "CGO_ENABLED=0"), os.Stderr
		must(t, build.Run())
	}
	podman.BuildImage(t, root, path, "localhost/ringlog:new")
	podman.Run(t, "tag", "localhost/ringlog:new", "localhost/ringlog:old")
}

// cli runs a command in a broker's pod, as kubectl exec does.
func cli(input, args string) (string, error) {
	command := exec.Command("podman", strings.Fields("exec -i ringlog-0-ringlog ringlog "+args)...)
	command.Stdin = strings.NewReader(input)
	output, err := command.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("ringlog %s: %w\n%s", args, err, output)
	}
	return string(output), err
}

func mustCLI(t *testing.T, input, args string) string {
	t.Helper()
	output, err := cli(input, args)
	must(t, err)
	return output
}

func (d deployment) test(t *testing.T) {
	k := newKubelet(t)
	before := render(t, profile(d.profile), image+"old")
	if d.profile == "default" {
		before = strings.Replace(read(t, releasedPath), "image: ringlog", "image: localhost/ringlog:old", 1)
	}
	pods := k.load(before)
	for i, p := range slices.Backward(pods) {
		k.start(p)
		if i == len(pods)-1 { // alone, it is live but not ready
			k.awaitProbe(p, p.Liveness, 200)
			k.awaitProbe(p, p.Readiness, 503)
		}
		if p.set.Metadata.Name == "ringlog" {
			k.routes[d.address(p.index)] = p.ip + ":" + d.port
		}
	}
	for _, p := range pods {
		k.awaitProbe(p, p.Readiness, 200)
	}
	mustCLI(t, "", "topic create orders --partitions 6")

	w := startWriter(t, d.client(k, true))
	pods = k.load(render(t, profile(d.profile), image+"new", `--set=broker.config.num\.partitions=7`))
	for index := 2; index >= 0; index-- { // the StatefulSets roll at the same time
		w.awaitProgress(t)
		for _, step := range []func(pod){k.stop, k.start, func(p pod) { k.awaitProbe(p, p.Readiness, 200) }} {
			for _, p := range pods {
				if p.index == index {
					step(p)
				}
			}
		}
	}
	w.awaitProgress(t)
	w.verify(t, d.client(k, true))
	await(t, func() error { _, err := cli("", "cluster status"); return err })
	d.checkSettings(t, kadm.NewClient(d.client(k, true)))
	if d.tls || d.sasl {
		d.checkAccess(t, k, pods)
	}
}

func (d deployment) client(k *kubelet, login bool) *kgo.Client {
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		socket, err := k.dial(ctx, network, address)
		if err != nil || !d.tls {
			return socket, err
		}
		config := k.trust.Clone()
		config.ServerName, _, _ = net.SplitHostPort(address)
		if login && !d.sasl {
			config.Certificates = []tls.Certificate{k.client}
		}
		return tls.Client(socket, config), nil
	}
	options := []kgo.Opt{kgo.SeedBrokers(d.address(0)), kgo.Dialer(dial), kgo.MetadataMinAge(100 * time.Millisecond)}
	if login && d.sasl {
		options = append(options, kgo.SASL(scram.Auth{User: "admin", Pass: adminPassword}.AsSha512Mechanism()))
	}
	client, err := kgo.NewClient(options...)
	must(k.t, err)
	k.t.Cleanup(client.Close)
	return client
}

func (d deployment) checkSettings(t *testing.T, admin *kadm.Client) {
	topic, err := admin.CreateTopic(t.Context(), -1, -1, nil, "later")
	if err != nil || topic.NumPartitions != 7 {
		t.Errorf("the upgrade did not apply num.partitions: %d, %v", topic.NumPartitions, err)
	}
	if d.profile != "full" {
		return
	}
	brokers, err := admin.ListBrokers(t.Context())
	must(t, err)
	disks, err := admin.DescribeAllLogDirs(t.Context(), nil)
	must(t, err)
	for _, b := range brokers {
		if len(brokers) != 3 || b.Rack == nil || *b.Rack != fmt.Sprint("zone-", b.NodeID) || len(disks[b.NodeID]) != 2 {
			t.Errorf("want three brokers, each with its zone and two disks: %+v, %v", b, disks[b.NodeID])
		}
	}
}

func (d deployment) checkAccess(t *testing.T, k *kubelet, pods []pod) {
	rejection := 403
	if d.sasl {
		rejection = 401
		mustCLI(t, "scraper-password", "user create scraper --password-stdin")
		mustCLI(t, "", "acl create --allow-principal scraper --operation describe --cluster --topic * --group *")
	}
	if d.client(k, false).Ping(t.Context()) == nil {
		t.Error("a client needs no login")
	}
	for _, p := range pods {
		must(t, k.get(p, "/metrics", credentials{}, rejection))
		await(t, func() error { return k.get(p, "/metrics", credentials{password: d.sasl, certificate: !d.sasl}, 200) })
		log, err := exec.Command("podman", "logs", p.name+"-ringlog").CombinedOutput()
		must(t, err)
		k.checkNoSecret(string(log))
	}

	// A node without the Secrets must not join through the peer port.
	_, err := podman.Try("run", "--rm", "--timeout=30", "--ip=10.88.0.99", "localhost/ringlog:new", "serve", "--node-id=99",
		"--kafka-addr=10.88.0.99:9092", "--peer-addr=10.88.0.99:9093", "--peers="+pods[0].ip+":9093", "--set=initial.broker.registration.timeout.ms=3000")
	wantError(t, err, "no handshake")
}

// writer produces consecutive numbers with acks=all.
type writer struct {
	acknowledged atomic.Int64
	stop         atomic.Bool
	done         chan error
}

func startWriter(t *testing.T, client *kgo.Client) *writer {
	w := &writer{done: make(chan error, 1)}
	go func() {
		for range time.Tick(10 * time.Millisecond) {
			number := strconv.AppendInt(nil, w.acknowledged.Load(), 10)
			err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Key: number, Value: number}).FirstErr()
			if err == nil {
				w.acknowledged.Add(1)
			}
			if err != nil || w.stop.Load() {
				w.done <- err
				return
			}
		}
	}()
	return w
}

func (w *writer) awaitProgress(t *testing.T) {
	want := w.acknowledged.Load() + 30
	await(t, func() error {
		if len(w.done) > 0 {
			t.Fatalf("the producer failed: %v", <-w.done)
		}
		if got := w.acknowledged.Load(); got < want {
			return fmt.Errorf("the producer is stuck at %d", got)
		}
		return nil
	})
}

func (w *writer) verify(t *testing.T, client *kgo.Client) {
	w.stop.Store(true)
	must(t, <-w.done)
	missing := map[string]bool{}
	for i := range w.acknowledged.Load() {
		missing[fmt.Sprint(i)] = true
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for client.AddConsumeTopics("orders"); len(missing) > 0; {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("%d acknowledged records are missing: %v", len(missing), err)
		}
		for _, record := range fetches.Records() {
			if !missing[string(record.Value)] {
				t.Errorf("record %s is a duplicate", record.Value)
			}
			delete(missing, string(record.Value))
		}
	}
	t.Logf("read back all %d acknowledged records", w.acknowledged.Load())
}
