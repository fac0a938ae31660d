package blackbox

import (
	"fmt"
	"reflect"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

type streamsBeat = kmsg.StreamsGroupHeartbeatRequest

// streamsJoin has a topology that reads the script's topic. The group has the same name.
func (r *referee) streamsJoin(member string) *streamsBeat {
	q := r.streamsBeat(member, 0)
	q.RebalanceTimeoutMillis, q.ProcessID = 60_000, &member
	q.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{Epoch: 1,
		Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{SubtopologyID: "0", SourceTopics: []string{r.topic}}}}
	return q
}

func (r *referee) streamsBeat(member string, epoch int32, active ...int32) *streamsBeat {
	none := []kmsg.TaskIDs{}
	q := &streamsBeat{Group: r.topic, MemberID: member, MemberEpoch: epoch, RebalanceTimeoutMillis: -1, ActiveTasks: none, StandbyTasks: none, WarmupTasks: none}
	if len(active) > 0 {
		q.ActiveTasks = []kmsg.TaskIDs{{SubtopologyID: "0", Partitions: active}}
	}
	return q
}

// tryStreams notes how many active tasks a response has, and returns them. Assignors may choose different ones.
func (r *referee) tryStreams(name string, q *streamsBeat) (active []int32) {
	response := r.call(1, q).(*kmsg.StreamsGroupHeartbeatResponse)
	text := summary(reflect.ValueOf(*response), []string{"MemberEpoch", "StatusCode", "Topic"})
	for _, of := range response.ActiveTasks {
		active = append(active, of.Partitions...)
	}
	if response.ActiveTasks != nil {
		text += fmt.Sprint(" tasks=", len(active))
	}
	r.note(name, text)
	return active
}

func (r *referee) describeStreams(name string, fields ...string) {
	response := r.try(name, 1, &kmsg.StreamsGroupDescribeRequest{Groups: []string{r.topic}, IncludeTopologyDescription: true, IncludeAuthorizedOperations: true}, append(fields, "State")...)
	if topology := response.(*kmsg.StreamsGroupDescribeResponse).Groups[0].Topology; topology != nil {
		r.note(name+", topology", summary(reflect.ValueOf(*topology), []string{"Epoch", "SourceTopics", "Topic", "NumPartitions", "ReplicationFactor", "Key"}))
	}
}

func (r *referee) setStreams(settings ...string) {
	for _, setting := range settings {
		name, value, _ := strings.Cut("streams."+setting, "=")
		response := r.try(setting, 1, &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: r.topic, Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: name, Value: &value}}}}})
		r.await(setting, func() bool {
			described := r.call(4, &kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{{
				ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: r.topic, ConfigNames: []string{name}}}})
			return response.(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode != 0 ||
				strings.Contains(summary(reflect.ValueOf(described).Elem(), []string{"Value"}), "Value="+value)
		})
	}
}

func streamsErrors(r *referee) {
	r.setStreams("session.timeout.ms=1", "heartbeat.interval.ms=20000", "num.standby.replicas=3", "task.offset.interval.ms=1", "assignor.name=other",
		"initial.rebalance.delay.ms=600000", "rack.aware.assignment.tags=zone")
	r.ready(2)
	try := func(name string, change func(*streamsBeat)) {
		q := r.streamsJoin("a")
		change(q)
		r.tryStreams(name, q)
	}
	try("no group id", func(q *streamsBeat) { q.Group = "" })
	try("no member id", func(q *streamsBeat) { q.MemberID = " " })
	try("empty rack", func(q *streamsBeat) { q.RackID = new("") })
	try("no timeout", func(q *streamsBeat) { q.RebalanceTimeoutMillis = -1 })
	try("no topology", func(q *streamsBeat) { q.Topology = nil })
	try("late topology", func(q *streamsBeat) { q.MemberEpoch = 1 })
	try("null standbys", func(q *streamsBeat) { q.StandbyTasks = nil })
	try("pattern", func(q *streamsBeat) { q.Topology.Subtopologies[0].SourceTopicRegex = []string{".*"} })
	for _, name := range []string{"__consumer_offsets", "a b"} {
		try("source "+name, func(q *streamsBeat) { q.Topology.Subtopologies[0].SourceTopics[0] = name })
	}
	try("sized changelog", func(q *streamsBeat) {
		q.Topology.Subtopologies[0].StateChangelogTopics = []kmsg.TopicInfo{{Topic: "c", NumPartitions: 1}}
	})
	for _, epoch := range []int32{-3, -2, -1, 1} {
		r.tryStreams(fmt.Sprint("no group, epoch ", epoch), r.streamsBeat("a", epoch))
	}
	r.describeStreams("describe no group", "TopologyDescriptionStatus")
	r.try("describe no id", 0, &kmsg.StreamsGroupDescribeRequest{Groups: []string{""}})
	for version := range int16(2) {
		r.try(fmt.Sprint("delayed, version ", version), version, r.streamsJoin("a"), "MemberEpoch", "StatusCode", "HeartbeatIntervalMillis",
			"TaskOffsetIntervalMillis", "AcceptableRecoveryLag", "AcceptableRecoveryLagLegacy", "TopologyDescriptionRequired")
	}
	r.describeStreams("describe", "Epoch", "AssignmentEpoch", "AssignorName", "TopologyDescriptionStatus", "AuthorizedOperations", "ProcessID")
	try("other topology", func(q *streamsBeat) { q.Topology.Subtopologies[0].SubtopologyID = "1" })
	try("newer topology", func(q *streamsBeat) { q.Topology.Epoch = 2 })
	try("older topology", func(q *streamsBeat) { q.MemberID, q.Topology.Epoch = "old", 0 })
	r.tryStreams("unknown member", r.streamsBeat("x", 1))
	r.tryStreams("unknown task", r.streamsBeat("a", 1, 9))
	r.tryStreams("future epoch", r.streamsBeat("a", 9))
	r.try("description", 0, &kmsg.StreamsGroupTopologyDescriptionUpdateRequest{Group: r.topic, MemberID: "a", TopologyEpoch: 1})
	r.try("classic join", 3, joinRequest(r.topic, ""))
	r.try("classic heartbeat", 3, &kmsg.HeartbeatRequest{Group: r.topic, MemberID: "a"})
	r.try("classic describe", 6, &kmsg.DescribeGroupsRequest{Groups: []string{r.topic}})
	r.try("delete", 2, &kmsg.DeleteGroupsRequest{Groups: []string{r.topic}})
}

func streamsMembers(r *referee) {
	r.setStreams("initial.rebalance.delay.ms=0", "assignment.interval.ms=0", "assignor.offload.enable=false")
	r.ready(2)
	commit := func(name string, version int16, member string, epoch, partition int32) {
		q := r.offsetCommit(r.topic, member, epoch)
		q.Topics[0].Partitions[0].Partition = partition
		r.try("commit "+name, version, q)
	}
	static := func(q *streamsBeat) *streamsBeat {
		q.InstanceID, q.ProcessID = new("i"), new("b")
		return q
	}
	deleteOffset := &kmsg.OffsetDeleteRequest{Group: r.topic, Topics: []kmsg.OffsetDeleteRequestTopic{{Topic: r.topic, Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{}}}}}
	commit("before", 9, "", -1, 0)
	r.tryStreams("a joins", r.streamsJoin("a"))
	r.tryStreams("b joins", static(r.streamsJoin("b")))
	kept := r.tryStreams("a must revoke", r.streamsBeat("a", 2, 0, 1))[0]
	r.tryStreams("b waits", r.streamsBeat("b", 3))
	r.describeStreams("revoking", "MemberEpoch", "InstanceID")
	r.tryStreams("a has revoked", r.streamsBeat("a", 2, kept))
	r.tryStreams("a repeats", r.streamsBeat("a", 2, kept))
	r.tryStreams("a claims too much", r.streamsBeat("a", 2, 0, 1))
	r.tryStreams("b takes over", r.streamsBeat("b", 3))
	for epoch := int32(1); epoch <= 4; epoch++ {
		commit(fmt.Sprint("kept task at ", epoch), 9, "a", epoch, kept)
		commit(fmt.Sprint("moved task at ", epoch), 9, "a", epoch, 1-kept)
		r.try(fmt.Sprint("fetch at ", epoch), 9, &kmsg.OffsetFetchRequest{Groups: []kmsg.OffsetFetchRequestGroup{{Group: r.topic, MemberID: new("a"), MemberEpoch: epoch}}})
	}
	commit("with version 8", 8, "a", 3, kept)
	commit("without member", 9, "", -1, kept)
	p := r.transactional("", time.Minute)
	for _, epoch := range []int32{1, 3} {
		r.try(fmt.Sprint("transactional commit at ", epoch), 5, p.offsets(r.topic, "a", epoch, [16]byte{}))
	}
	r.call(5, p.end(true))
	r.try("delete an offset", 0, deleteOffset)
	r.tryStreams("instance in use", static(r.streamsJoin("c")))
	r.tryStreams("b pauses", static(r.streamsBeat("b", -2)))
	r.tryStreams("c replaces b", static(r.streamsJoin("c")))
	r.tryStreams("b is fenced", static(r.streamsBeat("b", 3)))
	leave := static(r.streamsBeat("c", -1))
	leave.ShutdownApplication = true
	r.tryStreams("c requests a shutdown", leave)
	r.tryStreams("a hears of it", r.streamsBeat("a", 3, kept))
	r.tryStreams("a leaves", r.streamsBeat("a", -1))
	restart := r.streamsJoin("d")
	restart.UserEndpoint, restart.EndpointInformationEpoch = &kmsg.StreamsGroupHeartbeatRequestUserEndpoint{Host: "d", Port: 1}, -1
	r.tryStreams("restart with an endpoint", restart)
	r.tryStreams("d leaves", r.streamsBeat("d", -1))
	r.describeStreams("empty", "Epoch")
	r.try("delete an offset when empty", 0, deleteOffset)
	r.try("classic join", 3, joinRequest(r.topic, ""))
	r.tryStreams("join a classic group", r.streamsJoin("a"))
}

func streamsTopics(r *referee) {
	r.setStreams("initial.rebalance.delay.ms=0", "assignment.interval.ms=0", "assignor.offload.enable=false")
	r.call(3, &kmsg.FindCoordinatorRequest{CoordinatorKey: r.topic})
	join := r.streamsJoin("a")
	join.Topology.Subtopologies[0].StateChangelogTopics = []kmsg.TopicInfo{{Topic: r.topic + "-changelog", Configs: []kmsg.TopicInfoConfig{{Key: "cleanup.policy", Value: "compact"}}}}
	awaitStatuses := func(count int) {
		r.await("a new status", func() bool { return len(r.call(1, join).(*kmsg.StreamsGroupHeartbeatResponse).Status) == count })
	}
	r.tryStreams("no source", join)
	r.describeStreams("describe no source")
	r.ready(2)
	r.tryStreams("no changelog", join)
	awaitStatuses(0)
	r.describeStreams("describe ready")
	r.try("changelog", 4, &kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: r.topic + "-changelog", ConfigNames: []string{"cleanup.policy"}}}}, "Value")
	r.call(3, &kmsg.CreatePartitionsRequest{TimeoutMillis: 60_000, Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: r.topic, Count: 3}}})
	awaitStatuses(1)
	r.tryStreams("source has grown", join)
	r.tryStreams("leave", r.streamsBeat("a", -1))
	r.try("other topology when empty", 1, r.streamsJoin("a"))
	r.differences["other topology when empty"] = "NONE"
}
