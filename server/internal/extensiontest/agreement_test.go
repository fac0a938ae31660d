package extensiontest

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/internal/base/porttest"
	"ringlog/test/kit/ringlogtest"
)

type node struct {
	kafka, native, http, lines, peer string
	process                          *exec.Cmd
}

// cluster is three processes. Clients connect to the last, and the first leads the topics, so requests are forwarded.
type cluster struct {
	*fixture
	nodes [3]node
}

func startCluster(t *testing.T, binary string) *cluster {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	t.Cleanup(cancel)
	c, ports, dir := &cluster{fixture: &fixture{TB: t, ctx: ctx, http: &http.Client{Transport: &http.Transport{}}}}, porttest.Take(t, 15), ringlogtest.KeptOnFailure(t)
	var peers []string
	for i := range c.nodes {
		at := func(n int) string { return fmt.Sprint("127.0.0.1:", ports[5*i+n]) }
		c.nodes[i], peers = node{kafka: at(0), native: at(1), http: at(2), lines: at(3), peer: at(4)}, append(peers, at(4))
	}
	logins, supers := `M required user_stranger="`+password+`"`, "User:admin"
	for _, user := range []string{"admin", "kafka", "native", "http", "lines"} {
		logins, supers = logins+fmt.Sprintf(" user_%s=%q", user, password), supers+";User:"+user
	}
	for i := range c.nodes {
		n := &c.nodes[i]
		n.process = exec.Command(binary, "-addr", n.lines, fmt.Sprint("node.id=", i+1), "data-dir="+filepath.Join(dir, fmt.Sprint(i+1)), "memory=128MiB", "ringlog.journal.bytes=4MiB",
			"listeners=SASL_PLAINTEXT://"+n.kafka, "native-addr="+n.native, "http-addr="+n.http, "admin-addr=off", "peer-addr="+n.peer, "peers="+strings.Join(peers, ","),
			"sasl.enabled.mechanisms=PLAIN", "sasl.jaas.config="+logins+";", strings.TrimSuffix(withACLs, "|"), "super.users="+supers,
			"auto.create.topics.enable=false", "auto.leader.rebalance.enable=false", "offsets.topic.num.partitions=3")
		log := must(os.Create(filepath.Join(dir, fmt.Sprint(i+1, ".log"))))
		n.process.Stderr = log
		check(n.process.Start())
		check(log.Close())
		t.Cleanup(n.kill)
	}
	for _, n := range c.nodes {
		c.url = "http://" + n.http
		await(ctx, func() bool {
			response, err := c.http.Get(c.url + "/v1/openapi.yaml")
			return err == nil && response.Body.Close() == nil
		})
	}
	return c
}

func (n *node) kill() {
	_ = n.process.Process.Kill() // may be dead already
	_ = n.process.Wait()
}

// createTopic returns when all nodes know the topic, and with it all earlier changes.
func (c *cluster) createTopic(name string) {
	admin := c.kafkaClient("admin")
	request := &kmsg.CreateTopicsRequest{TimeoutMillis: 60_000, Topics: []kmsg.CreateTopicsRequestTopic{{
		Topic: name, NumPartitions: -1, ReplicationFactor: -1, ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{1, 2, 3}}},
		Configs: []kmsg.CreateTopicsRequestTopicConfig{{Name: "max.message.bytes", Value: new("10000")}},
	}}}
	check(kerr.ErrorForCode(must(request.RequestWith(c.ctx, admin)).Topics[0].ErrorCode))
	for _, n := range c.nodes {
		c.url = "http://" + n.http
		await(c.ctx, func() bool {
			described, _ := c.call("GET /v1/topics/"+name, "", basic("admin", password))
			return strings.HasPrefix(described, "200")
		})
	}
}

func testFrontendsAgree(t *testing.T, c *cluster) {
	admin := kadm.NewClient(c.kafkaClient("admin"))
	for _, d := range drivers {
		setQuota(c.ctx, admin, d.name, "producer_byte_rate", 1)
	}
	c.createTopic("limited")
	c.createTopic("t")
	testQueueOnAnyNode(t, c)
	expect := func(what string, d driver, got, want outcome) {
		if got != want {
			t.Errorf("%s, %s: got %s, want %s", d.name, what, got, want)
		}
	}
	users, observer := map[string]user{}, connectHTTP(c, "admin")
	var written []string
	for _, d := range drivers {
		u, stranger, limited := d.connect(c, "admin"), d.connect(c, "stranger"), d.connect(c, d.name)
		users[d.name], written = u, append(written, "from "+d.name)
		expect("an oversized record", d, u.write(c.ctx, "t", strings.Repeat("x", 20_000)), tooLarge)
		expect("a denied write", d, stranger.write(c.ctx, "t", "denied"), denied)
		expect("a write", d, u.write(c.ctx, "t", "from "+d.name), accepted)
		_, result := stranger.read("t", 1)
		expect("a denied read", d, result, denied)

		expect("a write without a quota", d, u.write(c.ctx, "limited", "before"), accepted)
		expect("the write that exceeds a quota", d, limited.write(c.ctx, "limited", "first"), accepted)
		soon, cancel := context.WithTimeout(c.ctx, 200*time.Millisecond)
		expect("a write over the quota", d, limited.write(soon, "limited", "over"), throttled)
		cancel()
		expect("a write without a quota", d, u.write(c.ctx, "limited", "after"), accepted)
		if values, result := observer.read("limited", 1); !strings.HasSuffix(strings.Join(values, " "), "before first after") {
			t.Errorf("%s: the log after a write over the quota is %q: %s", d.name, values, result)
		}
	}

	// The leader dies with writes that a follower has and a stopped one holds up, so their retries are duplicates.
	// Each write must succeed, and be stored once and in order.
	const each = 5
	var writers sync.WaitGroup
	check(c.nodes[1].process.Process.Signal(syscall.SIGSTOP))
	for _, d := range drivers {
		writers.Go(func() {
			for i := range each {
				expect("a write during a leader change", d, users[d.name].write(c.ctx, "t", fmt.Sprint(d.name, " ", i)), accepted)
			}
		})
	}
	<-time.After(300 * time.Millisecond) // on a slow machine the writes come later, and the test is only weaker
	c.nodes[0].kill()
	check(c.nodes[1].process.Process.Signal(syscall.SIGCONT))
	writers.Wait()
	for _, d := range drivers {
		expect("a write after a leader change", d, users[d.name].write(c.ctx, "t", fmt.Sprint(d.name, " ", each)), accepted)
	}
	total := len(drivers) * (each + 2)
	log, _ := observer.read("t", total)
	if len(log) != total || !slices.Equal(log[:len(written)], written) {
		t.Fatalf("the log has %d records, want %d: %q", len(log), total, log)
	}
	for _, d := range drivers {
		for i, value := range slices.DeleteFunc(slices.Clone(log), func(value string) bool { return !strings.HasPrefix(value, d.name) }) {
			if value != fmt.Sprint(d.name, " ", i) {
				t.Fatalf("%s: record %d is %q", d.name, i, value)
			}
		}
		if values, result := users[d.name].read("t", total); !slices.Equal(values, log) {
			t.Errorf("%s read %q: %s", d.name, values, result)
		}
	}

	// Of two nodes, at least one is not the coordinator.
	for i, n := range c.nodes[1:] {
		const offsets = " /v1/groups/g/topics/t/offsets"
		body := fmt.Sprintf(`{"offsets":[{"partition":0,"offset":%d}]}`, i+1)
		c.url = "http://" + n.http
		c.expect("200", "POST"+offsets, body, basic("admin", password))
		c.expect("416", "POST"+offsets, `{"offsets":[{"partition":0,"offset":1000000}]}`, basic("admin", password))
		c.url = "http://" + c.nodes[2-i].http
		c.expect("200 "+body, "GET"+offsets, "", basic("admin", password))
	}
}
