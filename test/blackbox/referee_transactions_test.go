package blackbox

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// producer is one incarnation of a producer. It is idempotent only if name is nil.
type producer struct {
	*referee
	name  *string
	id    int64
	epoch int16
}

func (r *referee) idempotent() producer { return r.initProducer(nil, time.Minute) }

func (r *referee) transactional(suffix string, timeout time.Duration) producer {
	return r.initProducer(kmsg.StringPtr(r.topic+suffix), timeout)
}

func (r *referee) initProducer(name *string, timeout time.Duration) producer {
	request := &kmsg.InitProducerIDRequest{TransactionalID: name, TransactionTimeoutMillis: int32(timeout.Milliseconds()), ProducerID: -1, ProducerEpoch: -1}
	response := r.call(4, request).(*kmsg.InitProducerIDResponse)
	expect(r.stage, "InitProducerId", response.ErrorCode, 0)
	return producer{r, name, response.ProducerID, response.ProducerEpoch}
}

// oldTimestamp is the timestamp of all records that a producer sends.
const oldTimestamp = 1_700_000_000_000

func (p producer) batch(partition, sequence int32) *kmsg.ProduceRequest {
	options := sequenced(p.id, p.epoch, sequence)
	options.Transactional = p.name != nil
	request := produceRequest(p.topic, [16]byte{}, partition, batchAt(options, oldTimestamp))
	request.TransactionID = p.name
	return request
}

func (p producer) add(partitions ...int32) *kmsg.AddPartitionsToTxnRequest {
	return &kmsg.AddPartitionsToTxnRequest{TransactionalID: *p.name, ProducerID: p.id, ProducerEpoch: p.epoch,
		Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: p.topic, Partitions: partitions}}}
}

func (p producer) addAsBroker(verifyOnly bool, partitions ...int32) *kmsg.AddPartitionsToTxnRequest {
	return &kmsg.AddPartitionsToTxnRequest{Transactions: []kmsg.AddPartitionsToTxnRequestTransaction{{
		TransactionalID: *p.name, ProducerID: p.id, ProducerEpoch: p.epoch, VerifyOnly: verifyOnly,
		Topics: []kmsg.AddPartitionsToTxnRequestTransactionTopic{{Topic: p.topic, Partitions: partitions}}}}}
}

func (p producer) addGroup(group string) *kmsg.AddOffsetsToTxnRequest {
	return &kmsg.AddOffsetsToTxnRequest{TransactionalID: *p.name, ProducerID: p.id, ProducerEpoch: p.epoch, Group: group}
}

func (p producer) offsets(group, member string, generation int32, topicID [16]byte) *kmsg.TxnOffsetCommitRequest {
	return &kmsg.TxnOffsetCommitRequest{TransactionalID: *p.name, ProducerID: p.id, ProducerEpoch: p.epoch, Group: group, MemberID: member, Generation: generation,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: p.topic, TopicID: topicID, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{LeaderEpoch: -1}}}}}
}

func (p producer) end(commit bool) *kmsg.EndTxnRequest {
	return &kmsg.EndTxnRequest{TransactionalID: *p.name, ProducerID: p.id, ProducerEpoch: p.epoch, Commit: commit}
}

func (p producer) awaitState(state string) {
	p.await(state, func() bool {
		return p.call(0, &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{*p.name}}).(*kmsg.DescribeTransactionsResponse).TransactionStates[0].State == state
	})
}

func firstSequences(r *referee) {
	r.ready(4, "retention.ms=-1")
	r.call(9, r.idempotent().batch(0, 0))
	p := r.transactional("", time.Minute)
	for transaction := range 2 {
		for i, sequence := range []int32{5, 1, 0, 1} {
			r.try(fmt.Sprintf("protocol 2, transaction %d, batch %d has sequence %d", transaction, i, sequence), 12, p.batch(0, sequence), "BaseOffset")
		}
		p.epoch = r.call(5, p.end(true)).(*kmsg.EndTxnResponse).ProducerEpoch
		p.awaitState("CompleteCommit")
	}
	r.try("protocol 2, sequence 1 on an empty partition", 12, p.batch(1, 1))

	old := r.transactional("old", time.Minute)
	r.call(3, old.add(0))
	r.try("protocol 1, unknown producer", 11, old.batch(0, 5))
	r.try("idempotent, unknown producer", 12, r.idempotent().batch(0, 5))

	// Kafka 4.4 stores the second batch and then rejects the first. Later releases reject the second.
	overtaken := r.idempotent()
	for i, sequence := range []int32{1, 0, 1} {
		name := fmt.Sprintf("empty partition, batch %d has sequence %d", i, sequence)
		r.try(name, 9, overtaken.batch(2, sequence), "BaseOffset")
		r.differences[name] = []string{"[[NOT_ENOUGH_REPLICAS BaseOffset=-1]]", "[[NONE BaseOffset=0]]", "[[NONE BaseOffset=1]]"}[i]
	}
	r.call(2, &kmsg.DeleteRecordsRequest{TimeoutMillis: 60_000, Topics: []kmsg.DeleteRecordsRequestTopic{
		{Topic: r.topic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Partition: 2, Offset: -1}}}}})
	r.try("emptied partition, unknown producer", 9, r.idempotent().batch(2, 5))

	// The first batch arrives before its partition exists, and another producer writes before the second arrives.
	early := r.idempotent()
	r.try("missing partition, sequence 0", 9, early.batch(4, 0))
	r.call(3, &kmsg.CreatePartitionsRequest{TimeoutMillis: 60_000, Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: r.topic, Count: 5}}})
	other := r.idempotent().batch(4, 0)
	r.await("the new partition is led", func() bool { return r.call(9, other).(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode == 0 })
	for i, sequence := range []int32{1, 2, 0, 1, 2} {
		name := fmt.Sprintf("after a rejection, batch %d has sequence %d", i, sequence)
		r.try(name, 9, early.batch(4, sequence), "BaseOffset")
		if r.differences[name] = "[[NOT_ENOUGH_REPLICAS BaseOffset=-1]]"; i >= 2 {
			r.differences[name] = fmt.Sprintf("[[NONE BaseOffset=%d]]", i-1)
		}
	}
}

// tryEverything sends each transactional request, with a producer that prepare has brought into the same state each time.
func (r *referee) tryEverything(state string, prepare func(suffix string) producer, settle func(producer)) {
	type attempt struct {
		name    string
		version int16
		request func(producer) kmsg.Request
	}
	commit, abort := func(p producer) kmsg.Request { return p.end(true) }, func(p producer) kmsg.Request { return p.end(false) }
	batch := func(p producer) kmsg.Request { return p.batch(1, 0) }
	offsets := func(p producer) kmsg.Request { return p.offsets(r.topic, "", -1, [16]byte{}) }
	attempts := []attempt{
		{"commit", 1, commit}, {"commit", 4, commit}, {"commit", 5, commit}, {"abort", 4, abort}, {"abort", 5, abort},
		{"Produce", 10, batch}, {"Produce", 11, batch}, {"Produce", 12, batch}, {"TxnOffsetCommit", 3, offsets}, {"TxnOffsetCommit", 4, offsets}, {"TxnOffsetCommit", 5, offsets},
		{"AddPartitionsToTxn", 3, func(p producer) kmsg.Request { return p.add(1) }},
		{"verify", 4, func(p producer) kmsg.Request { return p.addAsBroker(true, 0) }},
		{"verify", 5, func(p producer) kmsg.Request { return p.addAsBroker(true, 0) }},
		{"AddOffsetsToTxn", 3, func(p producer) kmsg.Request { return p.addGroup(r.topic) }},
		{"InitProducerId", 4, func(p producer) kmsg.Request {
			return &kmsg.InitProducerIDRequest{TransactionalID: p.name, TransactionTimeoutMillis: 60_000, ProducerID: p.id, ProducerEpoch: p.epoch}
		}},
	}
	var producers []producer
	for i := range attempts {
		producers = append(producers, prepare(fmt.Sprint(state, i)))
	}
	for i, a := range attempts {
		settle(producers[i])
		r.try(fmt.Sprintf("%s, %s v%d", state, a.name, a.version), a.version, a.request(producers[i]))
	}
}

// begin opens a transaction on partition 0 with transaction protocol 1 or 2.
func (r *referee) begin(protocol int16, suffix string, timeout time.Duration) producer {
	p := r.transactional(suffix, timeout)
	if protocol == 1 {
		r.call(3, p.add(0))
	}
	r.call(10+protocol, p.batch(0, 0))
	return p
}

func timedOutTransactions(r *referee) {
	r.ready(2)
	for _, protocol := range []int16{1, 2} {
		r.tryEverything(fmt.Sprint("timed out in protocol ", protocol), func(suffix string) producer { return r.begin(protocol, suffix, time.Millisecond) },
			func(p producer) { p.awaitState("CompleteAbort") })
	}
}

func transactionEndings(r *referee) {
	r.ready(2)
	r.tryEverything("not begun", func(suffix string) producer { return r.transactional(suffix, time.Minute) }, func(producer) {})
	r.tryEverything("replaced", func(suffix string) producer {
		defer r.transactional(suffix, time.Minute)
		return r.begin(2, suffix, time.Minute)
	}, func(producer) {})
	r.tryEverything("replaced while idle", func(suffix string) producer {
		defer r.transactional(suffix, time.Minute)
		return r.transactional(suffix, time.Minute)
	}, func(producer) {})
	for _, state := range []string{"CompleteCommit", "CompleteAbort"} {
		for _, protocol := range []int16{1, 2} {
			r.tryEverything(fmt.Sprint(state, " in protocol ", protocol), func(suffix string) producer {
				p := r.begin(protocol, suffix, time.Minute)
				r.call(3+protocol, p.end(state == "CompleteCommit"))
				return p
			}, func(p producer) { p.awaitState(state) })
		}
	}
}

func verifyOnly(r *referee) {
	r.ready(3)
	p := r.begin(1, "", time.Minute)
	for _, version := range []int16{4, 5} {
		for _, partitions := range [][]int32{{0}, {1}, {0, 1}, {0, 0}, {0, 9}, {}} {
			r.try(fmt.Sprintf("verify v%d %v", version, partitions), version, p.addAsBroker(true, partitions...), "Partition")
		}
	}
	both := p.batch(1, 0)
	both.Topics[0].Partitions = append(both.Topics[0].Partitions, p.batch(0, 1).Topics[0].Partitions...)
	r.try("produce to an added and another partition", 11, both, "Partition")
	both.TransactionID = nil
	r.try("produce without a transactional id", 11, both, "Partition")
	r.try("add as a broker", 4, p.addAsBroker(false, 1), "Partition")
	r.try("verify the added partition", 4, p.addAsBroker(true, 0, 1, 2), "Partition")
	r.try("add twice", 3, p.add(2, 2), "Partition")
	r.try("add a missing partition", 3, p.add(2, 9), "Partition")
	twice := p.add(0)
	twice.Topics = append(twice.Topics, p.add(1).Topics...)
	r.try("add a topic twice", 3, twice, "Partition")
	p.epoch++
	r.try("verify another epoch", 4, p.addAsBroker(true, 0))
	p.id++
	r.try("verify another producer", 4, p.addAsBroker(true, 0))
}

func emptyIDs(r *referee) {
	id := r.ready(1)
	known := r.transactional("", time.Minute)
	for label, name := range []string{"", r.topic + "unknown"} {
		p, label := producer{r, &name, known.id, known.epoch}, []string{"empty", "unknown"}[label]+" transactional id, "
		r.try(label+"AddPartitionsToTxn", 3, p.add(0))
		r.try(label+"add as a broker", 4, p.addAsBroker(false, 0))
		r.try(label+"verify", 4, p.addAsBroker(true, 0))
		r.try(label+"AddOffsetsToTxn", 3, p.addGroup(r.topic))
		r.try(label+"DescribeTransactions", 0, &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{name}})
		r.try(label+"FindCoordinator", 3, &kmsg.FindCoordinatorRequest{CoordinatorKey: name, CoordinatorType: 1})
		for _, version := range []int16{4, 5} {
			r.try(fmt.Sprint(label, "EndTxn v", version), version, p.end(true), "ProducerID", "ProducerEpoch")
			r.try(fmt.Sprint(label, "TxnOffsetCommit v", version), version, p.offsets(r.topic, "", -1, id))
			r.try(fmt.Sprint(label, "Produce v", version+7), version+7, p.batch(0, 0))
		}
	}
	r.try("empty transactional id, InitProducerId", 4, &kmsg.InitProducerIDRequest{TransactionalID: new(string), TransactionTimeoutMillis: 1000, ProducerID: -1, ProducerEpoch: -1})
	r.try("idempotent InitProducerId with an epoch alone", 4, &kmsg.InitProducerIDRequest{ProducerID: -1, ProducerEpoch: 3})
	for _, one := range []struct {
		version int16
		request kmsg.Request
	}{
		{3, &kmsg.FindCoordinatorRequest{}}, {4, &kmsg.HeartbeatRequest{MemberID: "m"}}, {5, &kmsg.SyncGroupRequest{MemberID: "m"}},
		{5, &kmsg.LeaveGroupRequest{Members: []kmsg.LeaveGroupRequestMember{{MemberID: "m"}}}}, {9, joinRequest("", "")},
		{5, &kmsg.DescribeGroupsRequest{Groups: []string{""}}}, {0, &kmsg.OffsetDeleteRequest{}},
		{1, &kmsg.ConsumerGroupHeartbeatRequest{MemberID: "m"}}, {8, &kmsg.OffsetFetchRequest{Groups: []kmsg.OffsetFetchRequestGroup{{Topics: []kmsg.OffsetFetchRequestGroupTopic{}}}}},
		{3, known.addGroup("")}, {3, known.offsets("", "", -1, id)}, {8, r.offsetCommit("", "", -1)},
		{1, &kmsg.ConsumerGroupDescribeRequest{Groups: []string{""}}},
	} {
		r.try("empty group id, "+kmsg.NameForKey(one.request.Key()), one.version, one.request)
	}
	for _, one := range []struct {
		version int16
		request kmsg.Request
	}{
		{12, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new(string)}}}},
		{7, &kmsg.CreateTopicsRequest{TimeoutMillis: 60_000, Topics: []kmsg.CreateTopicsRequestTopic{{NumPartitions: 1, ReplicationFactor: 1}}}},
		{5, &kmsg.DeleteTopicsRequest{TimeoutMillis: 60_000, TopicNames: []string{""}}},
		{3, &kmsg.CreatePartitionsRequest{TimeoutMillis: 60_000, Topics: []kmsg.CreatePartitionsRequestTopic{{Count: 2}}}},
		{0, &kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{{Partitions: []int32{0}}}}},
		{4, &kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic}}}},
		{1, &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic}}}},
		{9, produceRequest("", id, 0, batchSized(1))}, {12, fetchRequest("", id, 0)},
	} {
		r.try("empty topic name, "+kmsg.NameForKey(one.request.Key()), one.version, one.request)
	}
}

func joinRequest(group, member string) *kmsg.JoinGroupRequest {
	return &kmsg.JoinGroupRequest{Group: group, MemberID: member, SessionTimeoutMillis: 600_000, RebalanceTimeoutMillis: 60_000,
		ProtocolType: "test", Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range"}}}
}

func (r *referee) offsetCommit(group, member string, generation int32) *kmsg.OffsetCommitRequest {
	return &kmsg.OffsetCommitRequest{Group: group, MemberID: member, Generation: generation, Topics: []kmsg.OffsetCommitRequestTopic{
		{Topic: r.topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{LeaderEpoch: -1}}}}}
}

func unknownMembers(r *referee) {
	id := r.ready(1)
	p := r.transactional("", 10*time.Minute)
	r.call(3, p.addGroup(r.topic))
	members := map[string]string{}
	r.call(8, r.offsetCommit(r.topic+"simple", "", -1))
	for _, kind := range []string{"classic", "left"} {
		members[kind] = r.call(3, joinRequest(r.topic+kind, "")).(*kmsg.JoinGroupResponse).MemberID
		r.call(3, &kmsg.SyncGroupRequest{Group: r.topic + kind, MemberID: members[kind], Generation: 1})
		r.call(8, r.offsetCommit(r.topic+kind, members[kind], 1))
	}
	r.call(1, &kmsg.LeaveGroupRequest{Group: r.topic + "left", MemberID: members["left"]})
	members["consumer"] = "member-of-the-consumer-group"
	r.call(1, &kmsg.ConsumerGroupHeartbeatRequest{Group: r.topic + "consumer", MemberID: members["consumer"], RebalanceTimeoutMillis: 60_000,
		SubscribedTopicNames: []string{r.topic}, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{}})
	r.call(3, p.offsets(r.topic+"pending", "", -1, id))
	aborting := r.transactional("aborting", time.Minute)
	r.call(5, aborting.offsets(r.topic+"aborted", "", -1, id))
	r.call(5, aborting.end(false))
	aborting.awaitState("CompleteAbort")
	for _, kind := range []string{"missing", "pending", "aborted"} {
		r.try(kind+" group, TxnOffsetCommit of a member", 3, p.offsets(r.topic+kind, "nobody", 7, id))
		r.try(kind+" group, OffsetCommit of a member", 9, r.offsetCommit(r.topic+kind, "nobody", 7))
		r.try(kind+" group, DescribeGroups", 6, &kmsg.DescribeGroupsRequest{Groups: []string{r.topic + kind}}, "State")
	}
	fresh := 0
	for _, kind := range []string{"missing", "pending", "simple", "classic", "left", "consumer"} {
		group := func() string {
			if kind != "missing" {
				return r.topic + kind
			}
			fresh++ // an accepted commit creates the group
			return fmt.Sprint(r.topic, fresh)
		}
		for _, who := range []string{"no", "unknown", "static", "its"} {
			member, instance := map[string]string{"unknown": "nobody", "its": members[kind]}[who], map[string]*string{"static": kmsg.StringPtr("instance")}[who]
			if who == "its" && member == "" {
				continue
			}
			for _, generation := range []int32{-2, -1, 0, 7} {
				label := fmt.Sprintf("%s group, %s member, generation %d, ", kind, who, generation)
				for _, version := range []int16{3, 5, 6} {
					request := p.offsets(group(), member, generation, id)
					request.InstanceID = instance
					r.try(fmt.Sprint(label, "TxnOffsetCommit v", version), version, request)
				}
				for _, version := range []int16{8, 9} {
					if kind == "pending" && generation < 0 {
						continue // it would give the group a committed offset
					}
					request := r.offsetCommit(group(), member, generation)
					request.InstanceID = instance
					r.try(fmt.Sprint(label, "OffsetCommit v", version), version, request)
				}
			}
			label := fmt.Sprintf("%s group, %s member, ", kind, who)
			r.try(label+"Heartbeat", 4, &kmsg.HeartbeatRequest{Group: group(), MemberID: member, InstanceID: instance, Generation: 7})
			r.try(label+"SyncGroup", 5, &kmsg.SyncGroupRequest{Group: group(), MemberID: member, InstanceID: instance, Generation: 7})
			r.try(label+"OffsetFetch", 9, &kmsg.OffsetFetchRequest{Groups: []kmsg.OffsetFetchRequestGroup{
				{Group: group(), MemberID: &member, MemberEpoch: 7, Topics: []kmsg.OffsetFetchRequestGroupTopic{}}}})
			if who != "its" {
				r.try(label+"LeaveGroup", 5, &kmsg.LeaveGroupRequest{Group: group(), Members: []kmsg.LeaveGroupRequestMember{{MemberID: member, InstanceID: instance}}})
			}
		}
	}
}

func describedProducers(r *referee) {
	r.ready(2, "retention.ms=-1")
	describe := func(name string, partition int32) {
		request := &kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{{Topic: r.topic, Partitions: []int32{partition}}}}
		var text string
		for _, p := range r.call(0, request).(*kmsg.DescribeProducersResponse).Topics[0].Partitions[0].ActiveProducers {
			text += fmt.Sprintf("epoch=%d sequence=%d start=%d hasCoordinatorEpoch=%t markerTimestamp=%t",
				p.ProducerEpoch, p.LastSequence, p.CurrentTxnStartOffset, p.CoordinatorEpoch >= 0, p.LastTimestamp > oldTimestamp)
		}
		r.note(name, text)
	}
	p := r.begin(1, "", time.Minute)
	r.call(3, p.add(1))
	describe("first transaction", 0)
	r.call(4, p.end(true))
	p.awaitState("CompleteCommit")
	describe("committed", 0)
	describe("marker alone", 1)
	r.call(12, p.batch(0, 1))
	describe("second transaction", 0)
	r.call(5, p.end(false))
	p.awaitState("CompleteAbort")
	describe("aborted with a new epoch", 0)
}
