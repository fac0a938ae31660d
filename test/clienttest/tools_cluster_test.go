package clienttest

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/drill/devcluster"
	"ringlog/test/kit/ringlogtest"
)

// toolShell runs Kafka's tools one after another in one JVM.
type toolShell struct {
	*testing.T
	process *os.Process
	input   io.Writer
	output  *bufio.Reader
}

func startToolShell(t *testing.T) *toolShell {
	s, program := &toolShell{T: t}, java("java", "Tools")
	requireClient(t, program)
	command := exec.CommandContext(t.Context(), "./"+program[0], program[1:]...)
	input, err := command.StdinPipe()
	s.must(err)
	output, err := command.StdoutPipe()
	s.must(err)
	command.Dir, command.Stderr = *installed, command.Stdout
	s.must(command.Start())
	t.Cleanup(func() { command.Wait() })
	s.process, s.input, s.output = command.Process, input, bufio.NewReader(output)
	return s
}

func (s *toolShell) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

// readUntil returns the output before the line that contains marker, and the rest of that line.
func (s *toolShell) readUntil(marker string) (before, rest string) {
	defer time.AfterFunc(patience, func() { s.process.Kill() }).Stop()
	for {
		line, err := s.output.ReadString('\n')
		if _, rest, found := strings.Cut(line, marker); found {
			return before, strings.TrimSpace(rest)
		}
		if before += line; err != nil {
			s.Fatalf("the tool did not print %q:\n%s", marker, before)
		}
	}
}

// expect runs a class with its arguments, and checks the exit code and the output.
func (s *toolShell) expect(code int, command string, says ...string) string {
	fmt.Fprintln(s.input, command)
	output, status := s.readUntil("EXIT ")
	got, err := strconv.Atoi(status)
	s.must(err)
	tool{class: command, code: code, says: says}.check(s.T, got, output)
	if code == 0 && strings.Contains(output, "Exception") { // several tools exit with 0 after a failure
		s.Errorf("%s:\n%s", command, output)
	}
	return output
}

// nodeTools lists commands and a part of their output. @ is the connection to a node, # is its id, and ~ is a directory with toolFiles.
var nodeTools = [][2]string{
	{"TopicCommand @ --create --topic t# --replica-assignment 1:2:3,2:3:1,3:1:2", "Created"},
	{"ProducerPerformance @ --topic t# --num-records 30 --record-size 10 --throughput -1 --transactional-id x#", "30 records sent"},
	{"ConsoleProducer @ --topic t#", ""},
	{"TopicCommand @ --describe --topic t#", "ReplicationFactor: 3"},
	{"consumer.ConsoleConsumer @ --topic t# --group g# --from-beginning --max-messages 31", "typed"},
	{"VerifiableProducer @ --topic t# --max-messages 5", "startup_complete"}, // the consumers below count its records
	{"VerifiableConsumer @ --topic t# --group-id v# --max-messages 5 --reset-policy earliest", "records_consumed"},
	{"ConsumerPerformance @ --topic t# --num-records 36", ", 36, "},
	{"GetOffsetShell @ --topic t# --time max-timestamp", "t#:"},
	{"consumer.group.ConsumerGroupCommand @ --describe --group g# --verbose", "t#"},
	{"consumer.group.ConsumerGroupCommand @ --reset-offsets --group g# --all-topics --by-duration PT1H --execute", "t#"},
	{"consumer.group.ConsumerGroupCommand @ --delete-offsets --group v# --topic t#", "Successful"},
	{"StreamsResetter @ --application-id g# --input-topics t#", "Done."},
	{"ConfigCommand @ --alter --group q# --add-config share.auto.offset.reset=earliest", "Completed"},
	{"consumer.ConsoleShareConsumer @ --topic t# --group q# --max-messages 36", "typed"},
	{"consumer.group.ShareGroupCommand @ --describe --group q#", "t#"},
	{"consumer.group.ShareGroupCommand @ --reset-offsets --group q# --topic t# --to-earliest --execute", "t#"},
	{"ShareConsumerPerformance @ --topic t# --group q# --num-records 36", ", 36, "},
	{"streams.StreamsGroupCommand @ --list --state", "STATE"},
	{"GroupsCommand @ --list", "q#"},
	{"consumer.group.ShareGroupCommand @ --delete --group q#", "successful"},
	{"EndToEndLatency @ --topic t# --num-records 3 --producer-acks all --record-size 10", "Avg latency"},
	{"TransactionsCommand @ list", "x#"},
	{"TransactionsCommand @ describe --transactional-id x#", "CompleteCommit"},
	{"TransactionsCommand @ describe-producers --broker-id # --topic t# --partition 0", "ProducerId"},
	{"TransactionsCommand @ find-hanging --broker-id #", "StartOffset"},
	{"TransactionsCommand @ forceTerminateTransaction --transactionalId x#", ""},
	{"ConfigCommand @ --alter --broker # --add-config follower.replication.throttled.rate=100000000", "Completed"},
	{"ConfigCommand @ --describe --broker # --all", "node.id=#"},
	{"ConfigCommand @ --describe --entity-type brokers", "throttled.rate=100000000"},
	{"ConfigCommand @ --alter --client c# --add-config producer_byte_rate=1000", "Completed"},
	{"ConfigCommand @ --alter --user u# --add-config SCRAM-SHA-256=[password=example-password]", "Completed"},
	{"AclCommand @ --add --allow-principal User:u# --operation Read --topic t#", "u#"},
	{"AclCommand @ --remove --force --topic t#", ""},
	{"ConfigCommand @ --describe --entity-type users", "u#"},
	{"LogDirsCommand @ --describe --broker-list # --topic-list t#", `"t#-0"`},
	{"BrokerApiVersionsCommand @", "DescribeProducers(61): 0"},
	{"ClusterTool list-endpoints @ --include-fenced-brokers", "unfenced"},
	{"FeatureCommand @ describe --node-id #", "group.version"},
	{"MetadataQuorumCommand @ describe --status", "CurrentVoters"},
	{"MetadataQuorumCommand @ describe --replication --human-readable", "Follower"},
	{"reassign.ReassignPartitionsCommand @ --generate --topics-to-move-json-file ~/topics --broker-list 1,2,3", "Proposed"},
	{"reassign.ReassignPartitionsCommand @ --execute --reassignment-json-file ~/moves --throttle 10000000", "Successfully started"},
	{"reassign.ReassignPartitionsCommand @ --list", "reassignments"},
	{"reassign.ReassignPartitionsCommand @ --verify --reassignment-json-file ~/moves", "is completed"},
	{"DeleteRecordsCommand @ --offset-json-file ~/offsets", "low_watermark"},
	{"LeaderElectionCommand @ --election-type preferred --topic t# --partition 0", "t#-0"},
	{"TopicCommand @ --delete --topic t#", ""},
}

var toolFiles = map[string]string{
	"topics":  `{"version":1,"topics":[{"topic":"t#"}]}`,
	"moves":   `{"version":1,"partitions":[{"topic":"t#","partition":0,"replicas":[3,2,1]}]}`,
	"offsets": `{"version":1,"partitions":[{"topic":"t#","partition":0,"offset":-1}]}`,
}

func TestKafkasToolsOnEveryNode(t *testing.T) {
	s := startToolShell(t)
	cluster := ringlogtest.StartCluster(t, 3, "group.initial.rebalance.delay.ms=0", "offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3",
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS")
	for _, node := range cluster.Nodes {
		dir := t.TempDir()
		fill := strings.NewReplacer("@", "--bootstrap-server "+node.Kafka, "#", fmt.Sprint(node.ID), "~", dir).Replace
		for name, content := range toolFiles {
			s.must(os.WriteFile(filepath.Join(dir, name), []byte(fill(content)), 0o600))
		}
		for _, c := range nodeTools {
			s.expect(0, fill(c[0]), fill(c[1]))
		}
		s.expect(1, fill("ClusterTool unregister-controller @ --id #"), "also a broker")
	}
}

func TestKafkasToolsInspectFollowers(t *testing.T) {
	s := startToolShell(t)
	cluster := ringlogtest.StartCluster(t, 3, "transaction.state.log.num.partitions=1", "transaction.state.log.replication.factor=1", "transaction.state.log.min.isr=1")
	address := cluster.Nodes[0].Kafka
	s.expect(0, "TopicCommand --create --topic t --replica-assignment 1:2:3 --bootstrap-server "+address)
	begin := func(id string) *kgo.Client {
		producer, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute))
		s.must(err)
		t.Cleanup(producer.Close)
		s.must(producer.BeginTransaction())
		s.must(producer.ProduceSync(t.Context(), &kgo.Record{Topic: "t"}).FirstErr())
		return producer
	}
	lost, epoch, err := begin("lost").ProducerID(t.Context())
	s.must(err)
	s.loseTransactionState(cluster)
	client := begin("open")
	s.must(begin("committed").EndTransaction(t.Context(), kgo.TryCommit))

	transactions := "TransactionsCommand --bootstrap-server " + address
	expectHanging := func(count int) {
		for _, node := range cluster.Nodes {
			output := s.expect(0, fmt.Sprint(transactions, " find-hanging --max-transaction-timeout 0 --broker-id ", node.ID))
			if words := strings.Join(strings.Fields(output), " "); strings.Count(words, " t 0 ") != count || strings.Count(words, fmt.Sprintf(" t 0 %d %d ", lost, epoch)) != count {
				t.Errorf("node %d should list %d transactions, of producer %d:\n%s", node.ID, count, lost, output)
			}
		}
	}
	s.awaitLogEnds(cluster, client, 4)
	expectHanging(1)
	s.expect(0, transactions+" abort --topic t --partition 0 --start-offset 0")
	expectHanging(0)

	// This tool never ends. A replica that rejects its fetches counts as lagging.
	fmt.Fprintln(s.input, "ReplicaVerificationTool --topics-include t --time -2 --report-interval-ms 100 --broker-list", address)
	s.readUntil("max lag is 0 for partition t-0 at offset 5")
}

func (s *toolShell) loseTransactionState(cluster *devcluster.Cluster) {
	s.must(cluster.Stop())
	for _, node := range cluster.Nodes {
		manifests, _ := filepath.Glob(filepath.Join(node.DataDir, "logs", "*", "log.meta"))
		for _, manifest := range manifests {
			if content, _ := os.ReadFile(manifest); bytes.Contains(content, []byte("__transaction_state")) {
				s.must(os.RemoveAll(filepath.Dir(manifest)))
			}
		}
	}
	s.must(cluster.Start(s.Context()))
	s.must(devcluster.Await(s.Context(), "the loss is accepted", func(ctx context.Context) error {
		output, _ := exec.CommandContext(ctx, ringlogtest.Binary(s), "cluster", "accept-loss", "--yes", "--brokers", cluster.Nodes[0].Kafka).CombinedOutput()
		if !bytes.Contains(output, []byte("txn hanging")) {
			return fmt.Errorf("%s", output)
		}
		return nil
	}))
	s.must(cluster.AwaitInSync(s.Context()))
}

// awaitLogEnds asks every replica of topic t for its log end, with the debugging replica id.
func (s *toolShell) awaitLogEnds(cluster *devcluster.Cluster, client *kgo.Client, end int64) {
	request := kmsg.ListOffsetsRequest{ReplicaID: -2, Topics: []kmsg.ListOffsetsRequestTopic{
		{Topic: "t", Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: -1}}}}}
	for _, node := range cluster.Nodes {
		s.must(devcluster.Await(s.Context(), "the replica has every record", func(ctx context.Context) error {
			response, err := request.RequestWith(ctx, client.Broker(int(node.ID)))
			if err == nil && response.Topics[0].Partitions[0].Offset != end {
				err = fmt.Errorf("node %d: %+v", node.ID, response.Topics)
			}
			return err
		}))
	}
}

func TestKafkasToolsUnregisterAController(t *testing.T) {
	s := startToolShell(t)
	cluster, err := devcluster.New(devcluster.Options{Binary: ringlogtest.Binary(t), Dir: ringlogtest.KeptOnFailure(t), Nodes: 1, Controllers: 3,
		BasePort: ringlogtest.ClusterPorts(t), Settings: append(ringlogtest.ShardSettings(), "ringlog.journal.bytes=4MiB")})
	s.must(err)
	t.Cleanup(cluster.Kill)
	s.must(cluster.Start(t.Context()))
	s.must(cluster.AwaitInSync(t.Context()))
	connection, id := " --bootstrap-server "+cluster.Nodes[0].Kafka, fmt.Sprint(cluster.Controllers[2].ID)
	page, err := os.ReadFile("../../docs/operating/controllers.md")
	s.must(err)
	_, arguments, _ := strings.Cut(string(page), "```sh\nkafka-metadata-quorum.sh")
	arguments, _, _ = strings.Cut(arguments, "\n```")
	if !strings.Contains(arguments, "c1:9093") || strings.Contains(arguments, "\n") {
		t.Fatalf("docs/operating/controllers.md: want one command for c1:9093, got %q", arguments)
	}
	s.expect(0, "MetadataQuorumCommand"+strings.ReplaceAll(arguments, "c1:9093", cluster.Controllers[0].Peer), "CurrentVoters")
	unregister := "ClusterTool unregister-controller" + connection + " --id "
	s.expect(1, unregister+"1", "no controller has this id")
	s.expect(1, "ClusterTool unregister-controller --bootstrap-controller "+cluster.Controllers[0].Peer+" --id "+id, "is a voter")
	s.expect(0, "MetadataQuorumCommand"+connection+" remove-controller --unregister --controller-directory-id AAAAAAAAAAAAAAAAAAAAAA --controller-id "+id, "Unregistered")
	s.expect(1, unregister+id, "no controller has this id")
}
