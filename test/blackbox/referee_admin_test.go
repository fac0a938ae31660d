package blackbox

import (
	"bytes"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/record"
)

func replicaIDs(r *referee) {
	id := r.ready(1)
	r.mustProduce(9, batchSized(1))
	self := r.call(12, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}).(*kmsg.MetadataResponse).Brokers[0].NodeID
	for i, replica := range []int32{99, self, -2, -3} {
		label := []string{"another broker", "the leader", "replica -2", "replica -3"}[i]
		for _, version := range []int16{4, 12, 16} {
			for _, epoch := range []int32{-1, 1000} {
				request := fetchRequest(r.topic, id, 0, 0) // the second partition does not exist
				request.ReplicaID, request.ReplicaState.ID, request.ReplicaState.Epoch = replica, -1, -1
				if version >= 15 {
					request.ReplicaState.ID = replica
				}
				request.Topics[0].Partitions[0].CurrentLeaderEpoch = epoch
				fields := []string{"Partition", "HighWatermark"}
				if version >= 16 { // Ringlog names the leader from version 12 on, where the field exists
					fields = append(fields, "CurrentLeader")
				}
				if replica != -3 && (version > 4 || epoch < 0) {
					r.try(fmt.Sprintf("%s, Fetch v%d, leader epoch %d", label, version, epoch), version, request, fields...)
				}
			}
		}
		r.try(label+", ListOffsets", 7, &kmsg.ListOffsetsRequest{ReplicaID: replica, Topics: []kmsg.ListOffsetsRequestTopic{
			{Topic: r.topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: latest}}}}}, "Offset")
		r.try(label+", OffsetForLeaderEpoch", 4, &kmsg.OffsetForLeaderEpochRequest{ReplicaID: replica, Topics: []kmsg.OffsetForLeaderEpochRequestTopic{
			{Topic: r.topic, Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{{CurrentLeaderEpoch: -1}}}}}, "EndOffset")
	}
	unknown := fetchRequest(r.topic+"unknown", [16]byte{1}, 0)
	unknown.ReplicaID = 99
	r.try("unknown topic name", 12, unknown)
	r.try("unknown topic id", 13, unknown)
}

func quotaValues(r *referee) {
	entry := func(kind, name, key string, value float64) kmsg.AlterClientQuotasRequestEntry {
		return kmsg.AlterClientQuotasRequestEntry{Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: kind, Name: &name}},
			Ops: []kmsg.AlterClientQuotasRequestEntryOp{{Key: key, Value: value}}}
	}
	alter := func(name string, validateOnly bool, entries ...kmsg.AlterClientQuotasRequestEntry) {
		r.try(name, 1, &kmsg.AlterClientQuotasRequest{ValidateOnly: validateOnly, Entries: entries})
	}
	for _, key := range []string{"producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate", "connection_creation_rate"} {
		for _, value := range []float64{1000, 1000.5, 1000.0000001, 0.5, 1e-9, 0, -1, math.MaxInt32, 3e9, 1 << 63, 1e19, math.Inf(1), math.NaN()} {
			e := entry("user", r.topic, key, value)
			if key == "connection_creation_rate" {
				e = entry("ip", "192.0.2.1", key, value)
			}
			alter(fmt.Sprint(key, "=", value), true, e)
		}
	}
	alter("empty user", true, entry("user", "", "producer_byte_rate", 1))
	alter("empty client id", true, entry("client-id", "", "producer_byte_rate", 1))
	alter("unknown entity", true, entry("planet", "x", "producer_byte_rate", 1))
	alter("unknown key", true, entry("user", "x", "rate", 1))
	alter("key of another entity", true, entry("user", "x", "connection_creation_rate", 1))
	twice := entry("user", "x", "producer_byte_rate", 1)
	twice.Ops = append(twice.Ops, twice.Ops...)
	alter("key twice", true, twice)
	alter("entity twice", false, entry("user", r.topic, "producer_byte_rate", 1000), entry("user", r.topic, "consumer_byte_rate", 2000))
	alter("another entity", false, entry("user", r.topic+"2", "producer_byte_rate", 1000))
	describe := func(user string) *kmsg.DescribeClientQuotasRequest {
		return &kmsg.DescribeClientQuotasRequest{Components: []kmsg.DescribeClientQuotasRequestComponent{{EntityType: "user", Match: &user}}}
	}
	r.await("the quota is visible", func() bool {
		return len(r.call(1, describe(r.topic+"2")).(*kmsg.DescribeClientQuotasResponse).Entries) > 0
	})
	r.try("stored for the entity named twice", 1, describe(r.topic), "Key")
	r.differences["stored for the entity named twice"] = "NONE" // Kafka applies the first entry although it reports an error
}

func credentialChanges(r *referee) {
	type (
		upsertions = []kmsg.AlterUserSCRAMCredentialsRequestUpsertion
		deletions  = []kmsg.AlterUserSCRAMCredentialsRequestDeletion
	)
	upsert := func(user string, mechanism int8, iterations int32) kmsg.AlterUserSCRAMCredentialsRequestUpsertion {
		return kmsg.AlterUserSCRAMCredentialsRequestUpsertion{Name: user, Mechanism: mechanism, Iterations: iterations,
			Salt: []byte("salt"), SaltedPassword: make([]byte, 32*max(int(mechanism), 1))}
	}
	alter := func(name string, d deletions, u ...kmsg.AlterUserSCRAMCredentialsRequestUpsertion) {
		r.try(name, 0, &kmsg.AlterUserSCRAMCredentialsRequest{Deletions: d, Upsertions: upsertions(u)}, "User")
	}
	describe := func(users ...string) *kmsg.DescribeUserSCRAMCredentialsRequest {
		var request kmsg.DescribeUserSCRAMCredentialsRequest
		for _, user := range users {
			request.Users = append(request.Users, kmsg.DescribeUserSCRAMCredentialsRequestUser{Name: user})
		}
		return &request
	}
	a, b, c := r.topic+"a", r.topic+"b", r.topic+"c"
	alter("two mechanisms", nil, upsert(a, 1, 4096), upsert(a, 2, 4096), upsert(b, 1, 4096))
	alter("one mechanism twice", nil, upsert(a, 1, 4096), upsert(a, 1, 8192))
	alter("delete and set", deletions{{Name: b, Mechanism: 1}}, upsert(b, 2, 4096))
	alter("delete twice", deletions{{Name: b, Mechanism: 1}, {Name: b, Mechanism: 2}})
	alter("delete a missing credential", deletions{{Name: a, Mechanism: 1}})
	alter("delete an unknown mechanism", deletions{{Name: a, Mechanism: 9}})
	alter("delete for an empty user", deletions{{Mechanism: 1}})
	alter("empty user", nil, upsert("", 1, 4096))
	alter("unknown mechanism", nil, upsert(a, 0, 4096))
	alter("few iterations", nil, upsert(a, 1, 4095))
	alter("many iterations", nil, upsert(a, 1, 16385))
	alter("one credential", nil, upsert(c, 1, 4096))
	r.await("the credential is visible", func() bool {
		return r.call(0, describe(c)).(*kmsg.DescribeUserSCRAMCredentialsResponse).Results[0].ErrorCode == 0
	})
	r.try("stored", 0, describe(a, b, ""), "User", "Mechanism")
	r.try("described twice", 0, describe(b, b), "User", "Mechanism")
}

func duplicateEntries(r *referee) {
	id, name, unknown := r.ready(1), r.topic, r.topic+"unknown"
	type deletion = kmsg.DeleteTopicsRequestTopic
	for i, topics := range [][]deletion{
		{{Topic: &name}, {TopicID: id}}, {{TopicID: id}, {Topic: &name}}, {{TopicID: id}, {TopicID: id}}, {{Topic: &name}, {Topic: &name}},
		{{Topic: &name, TopicID: id}}, {{}}, {{}, {}}, {{Topic: &unknown}, {Topic: &unknown}}, {{TopicID: [16]byte{1}}, {TopicID: [16]byte{1}}},
		{{Topic: &unknown}, {TopicID: [16]byte{1}}},
	} {
		label := []string{"name and id", "id and name", "id twice", "name twice", "both in one entry", "neither", "neither twice",
			"unknown name twice", "unknown id twice", "unknown name and id"}[i]
		r.try("DeleteTopics, "+label, 6, &kmsg.DeleteTopicsRequest{TimeoutMillis: 60_000, Topics: topics}, "Topic", "TopicID")
	}
	type described = kmsg.MetadataRequestTopic
	for i, topics := range [][]described{{{Topic: &name}, {Topic: &name}}, {{TopicID: id}, {TopicID: id}}, {{TopicID: [16]byte{1}}}, {{Topic: &unknown, TopicID: id}}, {{Topic: &name}, {TopicID: id}}} {
		label := []string{"name twice", "id twice", "unknown id", "id with another name", "name and id"}[i]
		r.try("Metadata, "+label, 12, &kmsg.MetadataRequest{Topics: topics}, "Topic", "TopicID")
	}
	created := kmsg.CreateTopicsRequestTopic{Topic: unknown, NumPartitions: 1, ReplicationFactor: 1}
	r.try("CreateTopics twice", 7, &kmsg.CreateTopicsRequest{TimeoutMillis: 60_000, Topics: []kmsg.CreateTopicsRequestTopic{created, created}}, "TopicID")
	created.Topic = name
	r.try("CreateTopics, existing", 7, &kmsg.CreateTopicsRequest{TimeoutMillis: 60_000, Topics: []kmsg.CreateTopicsRequestTopic{created}}, "TopicID")
	r.try("CreatePartitions twice", 3, &kmsg.CreatePartitionsRequest{TimeoutMillis: 60_000, Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: name, Count: 2}, {Topic: name, Count: 3}}})
	set := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: "retention.ms", Value: kmsg.StringPtr("1000000")}
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name, Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{set}}
	r.try("IncrementalAlterConfigs, resource twice", 1, &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{resource, resource}})
	resource.Configs = append(resource.Configs, set)
	r.try("IncrementalAlterConfigs, key twice", 1, &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{resource}})
	r.call(8, r.offsetCommit(name, "", -1))
	r.try("DeleteGroups twice", 2, &kmsg.DeleteGroupsRequest{Groups: []string{name, name}})
	commit := r.offsetCommit("", "", -1)
	commit.Group, commit.Topics[0].TopicID = name, [16]byte{1}
	r.try("OffsetCommit, unknown id", 10, commit, "TopicID")
	r.try("OffsetFetch, unknown id", 10, &kmsg.OffsetFetchRequest{Groups: []kmsg.OffsetFetchRequestGroup{
		{Group: name, MemberEpoch: -1, Topics: []kmsg.OffsetFetchRequestGroupTopic{{TopicID: [16]byte{1}, Partitions: []int32{0}}}}}}, "TopicID")
	r.try("Produce, unknown id", 13, produceRequest("", [16]byte{1}, 0, batchSized(1)), "TopicID")
	r.try("Produce, zero id", 13, produceRequest("", [16]byte{}, 0, batchSized(1)), "TopicID")
	r.try("Fetch, zero id", 13, fetchRequest("", [16]byte{}, 0), "TopicID")
	r.try("TxnOffsetCommit, unknown id", 6, r.transactional("", time.Minute).offsets(name, "", -1, [16]byte{1}), "TopicID")
	r.try("DeleteTopics by name", 6, &kmsg.DeleteTopicsRequest{TimeoutMillis: 60_000, Topics: []deletion{{Topic: &name}}}, "Topic", "TopicID")
}

func logDirectories(r *referee) {
	r.ready(1)
	own := r.call(4, &kmsg.DescribeLogDirsRequest{}).(*kmsg.DescribeLogDirsResponse).Dirs[0].Dir
	for i, dir := range []string{own, own + "/", own + "-other", "any", ""} {
		r.try([]string{"its directory", "with a slash", "another directory", "any", "empty"}[i], 2, &kmsg.AlterReplicaLogDirsRequest{Dirs: []kmsg.AlterReplicaLogDirsRequestDir{
			{Dir: dir, Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: r.topic, Partitions: []int32{0, 0, 9}}, {Topic: r.topic + "unknown", Partitions: []int32{0}}}}}}, "Topic", "Partition")
	}
}

// compressible builds a batch with one record of so many equal bytes for each key.
func compressible(codec record.Codec, valueBytes int, keys ...string) record.Batch {
	var b record.Builder
	b.Reset(record.BuilderOptions{Codec: codec})
	value := bytes.Repeat([]byte{'x'}, valueBytes)
	for i, key := range keys {
		b.Append(oldTimestamp+int64(i), []byte(key), value)
	}
	return built(&b)
}

func reportedLimits(r *referee) {
	r.ready(1, "retention.ms=-1")
	r.try("a record of 70 MB", 9, produceRequest(r.topic, [16]byte{}, 0, zstdRuns(70_000_000, "a")))
	r.try("70 records of 1 MB", 9, produceRequest(r.topic, [16]byte{}, 0, zstdRuns(1_000_000, strings.Split(strings.Repeat("k", 70), "")...)))
	for _, timestamp := range []int64{oldTimestamp, oldTimestamp + 69, maxTimestamp} {
		offset, _ := r.offset(timestamp)
		r.note(fmt.Sprint("offset at ", timestamp), fmt.Sprint(offset))
	}
	for _, size := range []int{4096, 4097} {
		for _, letter := range []string{"x", "é"} {
			commit := r.offsetCommit(r.topic, "", -1)
			commit.Topics[0].Partitions[0].Metadata = kmsg.StringPtr(strings.Repeat(letter, size))
			r.try(fmt.Sprint("offset metadata of ", size, " times ", letter), 8, commit)
		}
	}
	r.topic += "small"
	r.ready(1, "max.decompressed.message.bytes=1000", "max.message.bytes=2000", "retention.ms=-1")
	for size := 989; size <= 994; size++ {
		r.try(fmt.Sprint("two compressed values of ", size), 9, produceRequest(r.topic, [16]byte{}, 0, compressible(record.CodecGzip, size, "a", "b")))
	}
	for size := 1928; size <= 1931; size++ {
		r.try(fmt.Sprint("an uncompressed value of ", size), 9, produceRequest(r.topic, [16]byte{}, 0, compressible(record.CodecNone, size, "a")))
	}
}
