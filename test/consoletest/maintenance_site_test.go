package consoletest

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/drill/devcluster"
	"ringlog/internal/auth/clientauth"
	"ringlog/record"
	"ringlog/replication/salvage"
	"ringlog/test/kit/ringlogtest"
)

const salvagedMarkup = `<i class="injected">paid</i>`

// maintained is a cluster of two. The browser is on broker 1, while the second disk and the salvage are on broker 2.
type maintained struct {
	*devcluster.Cluster
	*browser
	kafka     *kgo.Client
	admin     *kadm.Client
	directory string
	disks     [2]string
	entry     string // of orders
	orphan    string // of large
	// byCommand makes submit run the displayed command instead of the form.
	byCommand bool
}

// startMaintained leaves the browser to the caller. The topics orders and damaged, and the deleted topic large, each have
// a salvage entry.
func startMaintained(t *testing.T, secure bool) *maintained {
	m := &maintained{browser: &browser{t: t}, directory: ringlogtest.KeptOnFailure(t)}
	settings := append(ringlogtest.ShardSettings(), "ringlog.journal.bytes=4MiB", "auto.leader.rebalance.enable=false", "min.insync.replicas=1")
	if secure {
		settings = append(settings, "listener.security.protocol.map=PEER:SSL,ADMIN:SASL_PLAINTEXT", "ringlog.audit.log.file="+filepath.Join(m.directory, "audit-{id}"))
	}
	var err error
	m.Cluster, err = devcluster.New(devcluster.Options{Binary: ringlogtest.Binary(t), Dir: m.directory, Nodes: 2, BasePort: ringlogtest.ClusterPorts(t), Secure: secure, Settings: settings,
		Place: func(n *devcluster.Node) {
			if n.ID == 2 {
				m.disks = [2]string{n.DataDir + "/logs", n.DataDir + "b/logs"}
				n.DataDir += "," + n.DataDir + "b"
			}
		}})
	must(t, err)
	t.Cleanup(m.Kill)
	must(t, m.Start(t.Context()))
	options := []kgo.Opt{kgo.SeedBrokers(m.Nodes[0].Kafka), kgo.MetadataMinAge(10 * time.Millisecond)}
	if secure {
		auth, err := clientauth.Load(m.ClientConfig, nil)
		must(t, err)
		options = append(options, kgo.DialTLSConfig(auth.TLS), kgo.SASL(auth.SASL))
	}
	client, err := kgo.NewClient(options...)
	must(t, err)
	t.Cleanup(client.Close)
	m.kafka, m.admin = client, kadm.NewClient(client)
	orders, damaged := m.createOnFirst("orders"), m.createOnFirst("damaged")
	m.Nodes[1].Kill()
	m.entry = m.setAside(orders, salvagedMarkup, "shipped")
	m.corrupt(m.setAside(damaged, strings.Repeat("x", 100_000), "flipped"), "flipped")
	m.orphan = m.setAside(kadm.TopicDetail{Topic: "large", ID: kadm.TopicID{1}}, strings.Repeat("x", 2<<20))
	must(t, m.Nodes[1].Start(t.Context()))
	must(t, m.AwaitInSync(t.Context()))
	return m
}

func (m *maintained) createOnFirst(name string) kadm.TopicDetail {
	request := kmsg.NewPtrCreateTopicsRequest()
	request.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: name, NumPartitions: -1, ReplicationFactor: -1, ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{1}}}}}
	response, err := request.RequestWith(m.t.Context(), m.kafka)
	must(m.t, err)
	must(m.t, kerr.ErrorForCode(response.Topics[0].ErrorCode))
	return kadm.TopicDetail{Topic: name, ID: response.Topics[0].TopicID}
}

// stallMoves keeps a move of orders to broker 2 from finishing.
func (m *maintained) stallMoves() {
	m.shell(`head -c 3000000 /dev/urandom | base64 -w 10000 | ringlog produce orders
		ringlog config set broker 2 follower.replication.throttled.rate=1; ringlog config set topic orders 'follower.replication.throttled.replicas=*'`)
}

// awaitPage waits until a JSON route has a text.
func (m *maintained) awaitPage(user, path, part string) {
	m.t.Helper()
	m.eventually(part, func() string { return m.request(user, "GET", path) })
}

func (m *maintained) ui(page string) string { return "http://" + m.Nodes[0].Admin + "/ui/" + page }

func (m *maintained) shell(line string) string {
	m.t.Helper()
	return runShell(m.t, line, "RINGLOG_BROKERS="+m.Nodes[0].Kafka, "RINGLOG_COMMAND_CONFIG="+m.ClientConfig)
}

// request returns the body of a JSON route, or its status and error.
func (m *maintained) request(user, method, path string) string {
	request, err := http.NewRequest(method, "http://"+m.Nodes[0].Admin+"/v1/console/"+path, nil)
	must(m.t, err)
	request.SetBasicAuth(user, testPassword)
	text, err := body(http.DefaultClient.Do(request))
	if err != nil {
		return err.Error()
	}
	return string(text)
}

// eventually waits until a text has a part.
func (m *maintained) eventually(part string, text func() string) {
	m.t.Helper()
	must(m.t, devcluster.Await(m.t.Context(), part, func(context.Context) error {
		if got := text(); !strings.Contains(got, part) {
			return fmt.Errorf("got %.2000s", got)
		}
		return nil
	}))
}

// firstID returns the first field "id" of a JSON text.
func firstID(text string) string {
	_, rest, _ := strings.Cut(text, `"id":"`)
	return strings.Split(rest, `"`)[0]
}

// outcome posts a change, and returns its error or its final state.
func (m *maintained) outcome(user, path string) string {
	m.t.Helper()
	text := m.request(user, "POST", path)
	m.eventually("false", func() string {
		const running = `"state":"running"`
		if strings.Contains(text, running) {
			text = m.request(user, "GET", "operation?id="+firstID(text))
		}
		return fmt.Sprint(strings.Contains(text, running))
	})
	return text
}

func (m *maintained) contains(text, part string) {
	m.t.Helper()
	if !strings.Contains(text, part) {
		m.t.Errorf("got %.2000s, want %s", text, part)
	}
}

// rejected checks that an authorized user's change fails for a reason.
func (m *maintained) rejected(path, reason string) {
	m.t.Helper()
	m.rejectedAs("operator", path, reason)
}

// rejectedAs repeats the change after any other failure, such as a timeout on a busy machine.
func (m *maintained) rejectedAs(user, path, reason string) {
	m.t.Helper()
	m.eventually(reason, func() string {
		text := m.outcome(user, path)
		if strings.Contains(text, `"state":"done"`) {
			m.t.Fatalf("%s: got %s, want a failure with %s", path, text, reason)
		}
		return text
	})
}

// look checks the page. For screenshots it also does so in the dark theme, at the width of a phone.
func (m *maintained) look() {
	m.t.Helper()
	if m.sound(); *screenshots == "" {
		return
	}
	m.resize(390, 900)
	m.value("document.documentElement.dataset.theme = 'dark'")
	m.sound()
	m.resize(1440, 900)
}

// submit makes the change of the page's form, whose command has a part, and waits for its result.
func (m *maintained) submit(part, result string) {
	m.t.Helper()
	command := m.command(part)
	if m.look(); m.byCommand {
		m.shell(command)
		return
	}
	m.navigate("document.querySelector('main form[method=post]').requestSubmit()")
	if m.await("location.pathname.endsWith('/operation')"); m.value(showing([]string{": done"})) != "true" {
		m.awaitPage("operator", "operation"+m.value("location.search"), `"state":"done"`)
		m.visit(m.value("location.href"), ": done")
	}
	m.expect(result, command)
}

// setAside gives the stopped broker 2 an entry with one batch for each value, from offset 100.
func (m *maintained) setAside(topic kadm.TopicDetail, values ...string) string {
	now := time.Now().UnixMilli()
	log := &salvage.OpenLog{Read: func(_ context.Context, _ int64, visit func(record.Batch) error) error {
		for i, value := range values {
			var builder record.Builder
			builder.Reset(record.BuilderOptions{BaseOffset: int64(100 + i)})
			builder.Append(now, nil, []byte(value))
			batch, err := builder.Build()
			must(m.t, err)
			must(m.t, visit(batch))
		}
		return nil
	}}
	log.State.Start, log.State.Next = 100, int64(100+len(values))
	source, err := salvage.NewSource("", log)
	must(m.t, err)
	id, err := salvage.NewStore(salvage.Options{
		Logger: slog.New(slog.DiscardHandler), Now: func() int64 { return now }, AgreedTime: func() (int64, bool) { return now, true },
		Limits: func() salvage.Limits { return salvage.Limits{Bytes: math.MaxInt64, AgeMillis: math.MaxInt64} },
		Disks:  func() []salvage.Disk { return []salvage.Disk{{Directory: m.disks[0]}} },
	}).Add(m.t.Context(), 0, salvage.Request{Topic: topic.Topic, TopicID: [16]byte(topic.ID), Log: [16]byte(topic.ID), Reason: salvage.ReasonDivergence}, source)
	must(m.t, err)
	return id
}

// corrupt changes a value in an entry's file.
func (m *maintained) corrupt(id, value string) {
	files, _ := filepath.Glob(filepath.Join(m.disks[0], "*"+id+"*", "*.log"))
	content, err := os.ReadFile(files[0])
	must(m.t, err)
	must(m.t, os.WriteFile(files[0], []byte(strings.Replace(string(content), value, strings.ToUpper(value), 1)), 0o600))
}

func (m *maintained) expectPlacement(want string) {
	m.t.Helper()
	m.eventually(want, func() string {
		topics, err := m.admin.ListTopics(m.t.Context(), "orders")
		p := topics["orders"].Partitions[0]
		return fmt.Sprint(p.Replicas, " led by ", p.Leader, err)
	})
}
