package securitytest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/drill/devcluster"
	"ringlog/client"
	"ringlog/internal/auth/clientauth"
	"ringlog/meta"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

// secureCluster is three processes with TLS between them, and SASL_SSL and ACLs for clients.
type secureCluster struct {
	*fixture
	*devcluster.Cluster
	asAdmin, asAlice clientauth.Config
}

func startSecureCluster(t *testing.T, settings ...string) secureCluster {
	return startWithControllers(t, 0, settings...)
}

func startWithControllers(t *testing.T, dedicated int, settings ...string) secureCluster {
	return startSecureNodes(t, 3, dedicated, settings...)
}

func startSecureNodes(t *testing.T, brokers, dedicated int, settings ...string) secureCluster {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	t.Cleanup(cancel)
	c := secureCluster{fixture: &fixture{TB: t, ctx: ctx}, Cluster: must(devcluster.New(devcluster.Options{
		Binary: ringlogtest.Binary(t), Dir: ringlogtest.KeptOnFailure(t), Nodes: brokers, Controllers: dedicated, BasePort: ringlogtest.ClusterPorts(t), Secure: true,
		Settings: append(settings, "ringlog.journal.bytes="+testenv.Volume("1MiB", "4MiB"), "auto.leader.rebalance.enable=false"),
		OnExit:   func(_ *devcluster.Node, err error) { t.Error(err) },
	}))}
	t.Cleanup(c.Kill)
	check(c.Start(ctx))
	check(c.AwaitInSync(ctx))
	c.asAdmin = must(clientauth.Load(c.ClientConfig, nil))
	c.asAlice = clientauth.Config{TLS: c.asAdmin.TLS, SASL: scramUser("alice")}
	c.admin = c.client(c.Nodes[0].Kafka, c.asAdmin)
	c.createTopicAndUser(int16(brokers))
	c.grant(rights{topic: meta.OpAll})
	for _, node := range c.Nodes {
		check(devcluster.Await(ctx, "alice's rights", func(context.Context) error {
			conn, err := c.dial(node.Kafka, c.asAlice)
			if err == nil && !strings.Contains(responseText(conn, new(kmsg.MetadataRequest)), name) {
				err = errors.New("the topic is hidden")
			}
			return err
		}))
	}
	return c
}

func TestFailoverUnderTLS(t *testing.T) {
	t.Parallel()
	c := startSecureCluster(t)
	leader := c.Nodes[must(kadm.NewClient(c.admin).ListTopics(c.ctx, name))[name].Partitions[0].Replicas[0]-1]
	survivor := c.Nodes[leader.ID%3]
	kafka := c.client(survivor.Kafka, c.asAlice, kgo.ConsumeTopics(name), kgo.MetadataMinAge(100*time.Millisecond))
	native := must(client.Dial(c.ctx, client.Config{Brokers: []string{survivor.Native}, TLS: c.asAlice.TLS, SASL: c.asAlice.SASL, RetryTimeout: devcluster.Timeout}))
	defer native.Close()
	producer := must(native.NewProducer(c.ctx, client.ProducerConfig{}))
	consumer := must(native.NewConsumer(c.ctx, client.ConsumerConfig{Topics: []string{name}, MaxPollRecords: 1}))
	for i := range 12 {
		value := strings.Repeat(fmt.Sprint(i, " "), 100_000)
		if i == 6 {
			leader.Kill()
		}
		if i%2 == 0 {
			check(kafka.ProduceSync(c.ctx, kgo.StringRecord(value)).FirstErr())
		} else {
			must(producer.Produce(c.ctx, client.Record{Topic: name, Value: []byte(value)}))
		}
		var fetched []*kgo.Record
		for ; len(fetched) == 0; check(c.ctx.Err()) {
			fetched = kafka.PollRecords(c.ctx, 1).Records()
		}
		if pushed := must(consumer.Poll(c.ctx))[0]; pushed.Offset != int64(i) || string(pushed.Value) != value || string(fetched[0].Value) != value {
			t.Fatalf("record %d is wrong: read offsets %d and %d", i, pushed.Offset, fetched[0].Offset)
		}
	}
	check(leader.Start(c.ctx))
	check(c.AwaitInSync(c.ctx))
}

// clusterChange is a request that needs several brokers to have an effect, which want finds in the layout.
type clusterChange struct {
	key   kmsg.Key
	given fields
	want  string
}

var clusterChanges = []clusterChange{
	{kmsg.AlterPartitionAssignments, fields{"Replicas": []int32{1}}, `replicas \[1\] leader 1`},
	{kmsg.AlterPartitionAssignments, fields{"Replicas": []int32{2, 1}}, `replicas \[2 1\]`},
	{kmsg.ElectLeaders, nil, `leader 2`},
	{kmsg.RemoveRaftVoter, fields{"ClusterID": nil, "VoterID": 3, "VoterDirectoryID": nil}, `voters 2`},
	{kmsg.AddRaftVoter, fields{"ClusterID": nil, "VoterID": 3, "VoterDirectoryID": nil}, `voters 3`},
	{kmsg.RemoveRaftVoter, fields{"ClusterID": nil, "VoterID": 3, "VoterDirectoryID": nil}, `voters 2`},
	{kmsg.UnregisterBroker, fields{"BrokerID": 3}, `registered 2`},
}

func (c secureCluster) layout(admin net.Conn) string {
	partition := must(ringlogtest.Exchange[*kmsg.MetadataResponse](admin, c.request(kmsg.Metadata, 9))).Topics[0].Partitions[0]
	brokers := must(ringlogtest.Exchange[*kmsg.DescribeClusterResponse](admin, &kmsg.DescribeClusterRequest{Version: 2, EndpointType: 1, IncludeFencedBrokers: true})).Brokers
	voters := 0
	for _, t := range must(ringlogtest.Exchange[*kmsg.DescribeQuorumResponse](admin, c.requestWith(kmsg.DescribeQuorum, 0, fields{"Topic": "__cluster_metadata"}))).Topics {
		voters = len(t.Partitions[0].CurrentVoters)
	}
	return fmt.Sprintf("replicas %v leader %d voters %d registered %d", partition.Replicas, partition.Leader, voters, len(brokers))
}

func TestOnlyAllowedRequestsChangeTheCluster(t *testing.T) {
	t.Parallel()
	c := startSecureCluster(t, "broker.session.timeout.ms=120000") // so that a slow machine moves no leader
	admin, alice := must(c.dial(c.Nodes[0].Kafka, c.asAdmin)), must(c.dial(c.Nodes[0].Kafka, c.asAlice))
	for _, change := range clusterChanges {
		switch change.key {
		case kmsg.ElectLeaders:
			check(c.AwaitInSync(c.ctx))
		case kmsg.UnregisterBroker:
			check(c.Nodes[2].Stop())
		}
		request, done := c.requestWith(change.key, 0, change.given), regexp.MustCompile(change.want)
		if text, layout := responseText(alice, request), c.layout(admin); done.MatchString(layout) || !strings.Contains(text, `"ErrorCode":31`) {
			t.Fatalf("denied %s: %s, %s", change.key.Name(), text, layout)
		}
		check(devcluster.Await(c.ctx, change.want, func(context.Context) error {
			if text, layout := responseText(admin, request), c.layout(admin); !done.MatchString(layout) {
				return errors.New(text + ", " + layout)
			}
			return nil
		}))
	}
}

func unregisterController(t *testing.T) (covered kmsg.Key) {
	c := startSecureNodes(t, testenv.Volume(1, 3), 2)
	admin, alice, gone := must(c.dial(c.Nodes[0].Kafka, c.asAdmin)), must(c.dial(c.Nodes[0].Kafka, c.asAlice)), c.Controllers[1]
	check(devcluster.Await(c.ctx, "the removal of the voter", func(context.Context) error {
		if text := responseText(admin, &kmsg.RemoveRaftVoterRequest{VoterID: gone.ID}); !strings.Contains(c.layout(admin), "voters 1") {
			return errors.New(text)
		}
		return nil
	}))
	check(gone.Stop())
	request := &kmsg.UnregisterControllerRequest{ControllerID: gone.ID}
	if text := responseText(alice, request); !strings.Contains(text, `"ErrorCode":31`) {
		t.Errorf("denied UnregisterController: %s", text)
	}
	check(devcluster.Await(c.ctx, "the removal of the controller, which succeeds only once", func(context.Context) error {
		return kerr.ErrorForCode(must(ringlogtest.Exchange[*kmsg.UnregisterControllerResponse](admin, request)).ErrorCode)
	}))
	if text := responseText(admin, request); strings.Contains(text, `"ErrorCode":0`) {
		t.Errorf("the controller is still registered: %s", text)
	}
	return kmsg.UnregisterController
}
