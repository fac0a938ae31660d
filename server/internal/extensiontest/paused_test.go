package extensiontest

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// sendTo writes a request to a node, which may be paused. The result waits for the status and the body.
func (c *cluster) sendTo(n *node, user, request, body string) func() string {
	method, path, _ := strings.Cut(request, " ")
	r := must(http.NewRequest(method, "http://"+n.http+path, strings.NewReader(body)))
	r.SetBasicAuth(user, password)
	conn := must(net.Dial("tcp", n.http))
	c.Cleanup(func() { _ = conn.Close() })
	deadline, _ := c.ctx.Deadline()
	check(conn.SetDeadline(deadline))
	check(r.Write(conn))
	return func() string {
		response := must(http.ReadResponse(bufio.NewReader(conn), r))
		defer response.Body.Close()
		return fmt.Sprintf("%d %s", response.StatusCode, must(io.ReadAll(response.Body)))
	}
}

func testPausedNodeCatchesUp(t *testing.T, c *cluster) {
	const record, toOther = `{"records":[{"value":"v"}]}`, "POST /v1/topics/other/partitions/0/records"
	paused, healthy, admin := &c.nodes[0], &c.nodes[2], c.kafkaClient("admin").SeedBrokers()[0]
	expect := func(what string, response func() string, want string) {
		t.Helper()
		if got := response(); !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %s, want %s", what, got, want)
		}
	}
	create := func(topic string, replicas ...int32) {
		request := &kmsg.CreateTopicsRequest{TimeoutMillis: 60_000, Topics: []kmsg.CreateTopicsRequestTopic{{
			Topic: topic, NumPartitions: -1, ReplicationFactor: -1, ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: replicas}},
		}}}
		check(kerr.ErrorForCode(must(request.RequestWith(c.ctx, admin)).Topics[0].ErrorCode))
	}
	allowOrDeny := func(permission kmsg.ACLPermissionType) {
		request := &kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{{
			ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: "*", ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
			Principal: "User:stranger", Host: "*", Operation: kmsg.ACLOperationAll, PermissionType: permission,
		}}}
		check(kerr.ErrorForCode(must(request.RequestWith(c.ctx, admin)).Results[0].ErrorCode))
	}
	allowOrDeny(kmsg.ACLPermissionTypeAllow)
	create("other", 2, 3)
	create("own", 1, 2, 3)
	expect("an allowed write", c.sendTo(paused, "stranger", toOther, record), "200")
	poll := c.sendTo(paused, "stranger", "GET /v1/topics/own/partitions/0/records?offset=0&max_wait_ms=30000", "")
	stranger := c.kafkaClient("stranger").Broker(1)
	deletion := &kmsg.DeleteTopicsRequest{TimeoutMillis: 60_000, Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: new("missing")}}}
	must(deletion.RequestWith(c.ctx, stranger)) // logs in

	check(paused.process.Process.Signal(syscall.SIGSTOP))
	await(c.ctx, func() bool {
		described := must(new(kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new("own")}}}).RequestWith(c.ctx, admin))
		return described.Topics[0].Partitions[0].Leader > 1
	})
	allowOrDeny(kmsg.ACLPermissionTypeDeny)
	create("new", 2, 3)
	deleted := make(chan error, 1)
	go func() {
		deletion.Topics[0].Topic = new("other")
		deleted <- kerr.ErrorForCode(must(deletion.RequestWith(c.ctx, stranger)).Topics[0].ErrorCode)
	}()
	expect("a write to the new leader", c.sendTo(healthy, "admin", "POST /v1/topics/own/partitions/0/records", record), "200")
	write := c.sendTo(paused, "stranger", toOther, record)
	read := c.sendTo(paused, "admin", "GET /v1/topics/new/partitions/0/records?offset=0", "")
	check(paused.process.Process.Signal(syscall.SIGCONT))
	expect("a write after the revocation", write, "403")
	expect("a read of a new topic", read, "200")
	expect("a read that waited during the revocation", poll, "403")
	if err := <-deleted; err != kerr.TopicAuthorizationFailed {
		t.Errorf("a Kafka client's deletion after the revocation: %v", err)
	}

	// Without a quorum, there is nothing to catch up with.
	create("last", 3)
	c.nodes[1].kill()
	paused.kill()
	check(healthy.process.Process.Signal(syscall.SIGSTOP))
	<-time.After(2 * time.Second) // a shorter stop is no pause
	read = c.sendTo(healthy, "admin", "GET /v1/topics/last", "")
	check(healthy.process.Process.Signal(syscall.SIGCONT))
	expect("a request to the last node", read, "200")
}
