package releasetest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/drill"
	"ringlog/admin/drill/devcluster"
	"ringlog/client"
)

// httpPorts is where the HTTP frontends are in a cluster's port range. Node N adds N.
const httpPorts = 4 * devcluster.NodesMax

func mixedSettings(basePort int) []string {
	return []string{fmt.Sprintf("http-addr=127.0.0.1:%d{id}", (basePort+httpPorts)/10), "ringlog.lag.interval.ms=500"}
}

// mixedCluster makes two brokers of different versions call each other. Each of them leads one partition of every
// topic, coordinates one name of every kind, and receives every request.
type mixedCluster struct {
	operator // uses this tree's command line
	basePort int
	source   installation // of the mirrors
	round    int

	cluster *kadm.Client
	nodes   []*devcluster.Node
}

func newMixedCluster(t *testing.T, from upgrade, basePort int) *mixedCluster {
	return &mixedCluster{operator: operator{t: t, binary: from.current}, basePort: basePort, source: installAt(t, from.current, "")}
}

// callPeers pairs the node with node 1.
func (m *mixedCluster) callPeers(r *drill.Run, node *devcluster.Node) {
	m.round++
	m.operator, m.cluster, m.nodes = operate(m.t, m.binary, node), r.Admin, []*devcluster.Node{r.Nodes[0], node}
	if m.nodes[0].Argv[0] == node.Argv[0] {
		m.t.Fatalf("nodes 1 and %d run the same version", node.ID)
	}
	m.electPreferredLeaders()
	for _, step := range []struct {
		name string
		run  func()
	}{{"transactions", m.transact}, {"records and offsets", m.forward}, {"queues", m.queue}, {"a mirror", m.mirror}, {"pages", m.readPages}} {
		r.Log(fmt.Sprintf("%s between nodes 1 and %d", step.name, node.ID))
		step.run()
	}
}

// through returns an operator that uses the node's listeners and its version of the command line.
func (m *mixedCluster) through(node *devcluster.Node) operator {
	o := operate(m.t, node.Argv[0], node)
	o.http = fmt.Sprint("127.0.0.1:", m.basePort+httpPorts+int(node.ID))
	return o
}

// electPreferredLeaders gives the restarted node its coordinators back.
func (m *mixedCluster) electPreferredLeaders() {
	await(m.t, "the preferred leaders", func(ctx context.Context) error {
		topics, err := m.cluster.ListTopicsWithInternal(ctx)
		moved := kadm.TopicsSet{}
		topics.EachPartition(func(p kadm.PartitionDetail) {
			if strings.HasPrefix(p.Topic, "__") && p.Leader != p.Replicas[0] {
				moved.Add(p.Topic, p.Partition)
			}
		})
		if len(moved) > 0 {
			_, err = m.cluster.ElectLeaders(ctx, kadm.ElectPreferredReplica, moved)
			return errors.Join(err, fmt.Errorf("other nodes lead %v", moved))
		}
		return err
	})
}

// createTopic returns a topic whose partition i is led by leaders[i].
func (m *mixedCluster) createTopic(prefix string, leaders []*devcluster.Node, configs ...kmsg.CreateTopicsRequestTopicConfig) string {
	topic := kmsg.CreateTopicsRequestTopic{Topic: fmt.Sprint(prefix, m.round), NumPartitions: -1, ReplicationFactor: -1, Configs: configs}
	for i, node := range leaders {
		topic.ReplicaAssignment = append(topic.ReplicaAssignment,
			kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(i), Replicas: []int32{node.ID, leaders[1-i].ID}})
	}
	request := kmsg.NewPtrCreateTopicsRequest()
	request.Topics = append(request.Topics, topic)
	client := m.connect()
	defer client.Close()
	response, err := request.RequestWith(m.t.Context(), client)
	must(m.t, err)
	must(m.t, kerr.ErrorForCode(response.Topics[0].ErrorCode))
	return topic.Topic
}

// coordinated returns one name for each node that the node coordinates.
func (m *mixedCluster) coordinated(prefix string, find func(context.Context, ...string) kadm.FindCoordinatorResponses) (names []string) {
	var candidates []string
	for i := range 3 { // consecutive names hash to different partitions
		candidates = append(candidates, fmt.Sprint(prefix, m.round, "-", i))
	}
	for _, node := range m.nodes {
		await(m.t, fmt.Sprint("a coordinator on node ", node.ID), func(ctx context.Context) error {
			found := find(ctx, candidates...).Sorted()
			at := slices.IndexFunc(found, func(c kadm.FindCoordinatorResponse) bool { return c.Err == nil && c.NodeID == node.ID })
			if at < 0 {
				return fmt.Errorf("found %v", found)
			}
			names = append(names, found[at].Name)
			return nil
		})
	}
	return names
}

func (m *mixedCluster) transact() {
	topic, ids := m.createTopic("ledger", m.nodes), m.coordinated("writer", m.cluster.FindTxnCoordinators)
	for _, id := range ids {
		m.commitTransaction(id, &kgo.Record{Topic: topic, Value: []byte(id)}, &kgo.Record{Topic: topic, Partition: 1, Value: []byte(id)})
	}
	for partition := range m.nodes {
		m.awaitOutput(fmt.Sprint("consume ", topic, " --isolation read_committed --until end -p ", partition), true, strings.Join(ids, "\n"))
	}
}

// awaitBody repeats a GET until the response is complete and contains each text, apart from its blanks. A
// number at the end of a text must match in full.
func (in operator) awaitBody(target string, want ...string) {
	in.t.Helper()
	await(in.t, target, func(context.Context) error {
		response, body := in.request("GET", target, "")
		var page struct {
			Missing        []json.RawMessage
			MissingBrokers []json.RawMessage `json:"missing_brokers"`
		}
		err := json.Unmarshal([]byte(body), &page)
		compact := strings.Join(strings.Fields(body), "")
		absent := func(text string) bool {
			return !regexp.MustCompile(regexp.QuoteMeta(text) + `(\D|$)`).MatchString(compact)
		}
		if err != nil || response.StatusCode != http.StatusOK || len(page.Missing)+len(page.MissingBrokers) > 0 || slices.ContainsFunc(want, absent) {
			return fmt.Errorf("want %q in %s %s", want, response.Status, body)
		}
		return nil
	})
}

// forward produces, fetches and commits through the HTTP frontend and the console, and reads the lag that results.
func (m *mixedCluster) forward() {
	topic, groups := m.createTopic("events", m.nodes), m.coordinated("readers", m.cluster.FindGroupCoordinators)
	for i, node := range m.nodes {
		o := m.through(node)
		console := o.admin + consoleAPI
		o.awaitBody(o.http + "/v1/topics/" + topic)
		for partition := range m.nodes {
			records := fmt.Sprintf("%s/v1/topics/%s/partitions/%d/records", o.http, topic, partition)
			o.expect("POST", records, fmt.Sprintf(`[{"key":"k","value":"http-%d"}]`, i))
			o.expect("POST", console+"produce", fmt.Sprintf("topic=%s&partition=%d&key=k&value=console-%d", topic, partition, i))
			o.awaitBody(fmt.Sprint(records, "?offset=", 2*i), fmt.Sprintf(`{"offset":%d,"key":"k","value":"http-%d"`, 2*i, i), fmt.Sprintf(`"next_offset":%d`, 2*i+2))
			o.awaitBody(fmt.Sprintf("%srecord?topic=%s&partition=%d&offset=%d", console, topic, partition, 2*i+1), fmt.Sprintf(`"console-%d"`, i))
		}
		end := 2*i + 2
		for _, group := range groups {
			offsets := fmt.Sprintf("%s/v1/groups/%s/topics/%s/offsets", o.http, group, topic)
			committed := fmt.Sprintf(`{"offsets":[{"partition":0,"offset":%d},{"partition":1,"offset":%[1]d}]}`, end)
			o.expect("POST", offsets, committed)
			o.awaitBody(offsets, committed)
			o.awaitBody(console+"reset-offsets?to=1&group="+group, fmt.Sprintf(`"offsets":"%s:0:1%[1]s:1:1"`, topic))
			o.expect("POST", console+"reset-offsets", fmt.Sprintf("group=%s&offsets=%s:0:1+%[2]s:1:1", group, topic))
			o.awaitBody(offsets, `{"offsets":[{"partition":0,"offset":1},{"partition":1,"offset":1}]}`)
		}
		for _, group := range groups {
			lag := fmt.Sprintf(`"lag":%d`, 2*(end-1))
			o.awaitBody(o.admin+"/v1/lag?cluster=true&group="+group, lag)
			o.awaitBody(console+"group?group="+group, lag)
		}
		o.awaitBody(console+"hot-keys?topic="+topic, `"text":"k"`)
		o.awaitBody(console+"topic?topic="+topic, fmt.Sprintf(`"records":%d`, 2*end))
		o.awaitBody(console+"groups", groups...)
	}
}

// queue has each leader send its dead letters to the other, and each console re-drive them.
func (m *mixedCluster) queue() {
	topic := m.createTopic("jobs", m.nodes)
	letters := m.createTopic("dlq.jobs", []*devcluster.Node{m.nodes[1], m.nodes[0]},
		kmsg.CreateTopicsRequestTopicConfig{Name: "errors.deadletterqueue.group.enable", Value: new("true")})
	m.client("a\n", "produce -p 0 "+topic)
	m.client("b\n", "produce -p 1 "+topic)
	for i, group := range m.coordinated("workers", m.cluster.FindGroupCoordinators) {
		m.createQueue(group, letters)
		m.expectJobs(group, topic, client.Reject(nil), "a#1", "b#1")
		for _, node := range m.nodes {
			console := node.Admin + consoleAPI
			m.awaitBody(console+"redrive?group="+group, `"source":"`+topic+`:0:0`, `"source":"`+topic+`:1:0`)
			m.awaitBody(console+"queue?group="+group, `"dead":2`)
		}
		form := url.Values{"group": {group}, "source": {topic + ":0:0", topic + ":1:0"}}
		awaitCommand(m.t, "the re-drive", func() error { // a letter is visible just before its record is finished
			if queues := decode[[]queueCounts](m.through(m.nodes[i]), "queue describe "+group); len(queues) != 1 || queues[0] != (queueCounts{Dead: 2}) {
				return fmt.Errorf("the queue is at %+v", queues)
			}
			return nil
		})
		m.expect("POST", m.nodes[1-i].Admin+consoleAPI+"redrive", form.Encode())
		m.expectJobs(group, topic, nil, "a#1", "b#1")
	}
}

// mirror copies a partition to each broker and a group to each coordinator.
func (m *mixedCluster) mirror() {
	name, groups := fmt.Sprint("copy", m.round), m.coordinated("mirrored", m.cluster.FindGroupCoordinators)
	m.source.Restart()
	defer m.source.Stop()
	m.source.client("", "topic create -p 3 "+name)
	m.source.client(`{"partition":0,"value":"a"}
{"partition":1,"value":"b"}
{"partition":2,"value":"c"}`, "produce --input json --keep-partitions "+name)
	for _, group := range groups {
		m.source.client("", "group reset "+group+" --to end --execute --topic "+name)
	}
	m.client("", fmt.Sprintf("mirror create %s --topics %[1]s --groups %s --interval 1s --source %s", name, strings.Join(groups, "|"), m.source.brokers))
	for _, node := range m.nodes {
		m.awaitBody(node.Admin+consoleAPI+"mirrors", name, `"copied_records":3`, `"state":"mirroring"`)
	}
	m.through(m.nodes[1]).client("", "mirror promote "+name)
	for _, group := range groups {
		m.awaitOutput("group describe --json "+group, true, `"committed": 1`)
	}
	m.client("", "mirror delete "+name)
}

// readPages expects figures from every broker on the pages that are about the whole cluster.
func (m *mixedCluster) readPages() {
	for _, node := range m.nodes {
		for _, page := range []string{"overview", "latency", "topics", "queues", "transactions", "planner", "clients", "salvage", "records?topic=archive",
			"record?topic=archive&partition=0&offset=0", fmt.Sprint("broker?node=", m.nodes[0].ID), fmt.Sprint("broker?node=", m.nodes[1].ID)} {
			m.awaitBody(node.Admin + consoleAPI + page)
		}
		m.awaitBody(node.Admin+"/v1/tier", `"archive"`)
		m.through(node).awaitOutput("cluster status", true, "")
	}
}
