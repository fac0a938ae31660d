package kafka

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/broker/admission"
	"ringlog/broker/brokertest"
)

// A consumer that is closed in a hurry sends its last commits, and that it leaves, behind what it waits for, and hangs up. Its
// offsets are committed all the same, the last one last, and its group does not wait for it.
func TestWhatAClientAsksBeforeItHangsUpIsDone(t *testing.T) {
	s := newGroupScene(t)
	const partitions = 10
	brokertest.CreateTopic(t, s.broker, "orders", partitions, nil)
	m := &member{client: s.connect(), group: "readers"}
	m.join(9, "metadata")
	ask[*kmsg.SyncGroupResponse](m.client, m.syncRequest(5))

	parked := fetchRequest(12, "orders", [16]byte{}, 0)
	parked.MaxWaitMillis, parked.MinBytes = int32(time.Hour/time.Millisecond), 1
	m.send(parked)
	const commits = 20
	for offset := range int64(commits) {
		r := at(8, kmsg.NewPtrOffsetCommitRequest())
		r.Group, r.Generation, r.MemberID = m.group, m.generation, m.id
		topic := kmsg.OffsetCommitRequestTopic{Topic: "orders"}
		for number := range int32(partitions) {
			partition := kmsg.NewOffsetCommitRequestTopicPartition()
			partition.Partition, partition.Offset = number, offset+1
			partition.Metadata = kmsg.StringPtr(strings.Repeat("m", int(offset%2)*4000)) // small and large ones wait in different places
			topic.Partitions = append(topic.Partitions, partition)
		}
		r.Topics = append(r.Topics, topic)
		m.send(r)
	}
	leave := at(0, kmsg.NewPtrLeaveGroupRequest())
	leave.Group, leave.MemberID = m.group, m.id
	m.send(leave)
	m.session.Closed(io.EOF)

	for describe(s.client, 5, m.group).State != "Empty" {
	}
	if offset, number := s.fetchOffset(m.group, "orders"); offset != commits || number != 0 {
		t.Errorf("committed is %d, code %d, want %d", offset, number, commits)
	}
	if in, copies := m.pool.InUseBytes(), s.protocol.copies.Load(); in != 0 || copies != 0 {
		t.Errorf("after the end %d bytes of frames and %d of copies are in use", in, copies)
	}
}

// While others hold all memory for large requests a consumer commits a lot, leaves, and hangs up. That waits for memory as it would have with a
// client that stays.
func TestALastCommitWaitsForMemory(t *testing.T) {
	s := newGroupScene(t)
	const partitions = 10
	brokertest.CreateTopic(t, s.broker, "orders", partitions, nil)
	for _, began := range []bool{false, true} {
		t.Run(fmt.Sprintf("its turn had come: %t", began), func(t *testing.T) {
			m := &member{client: s.connect(), group: fmt.Sprintf("readers-%t", began)}
			m.join(9, "metadata")
			ask[*kmsg.SyncGroupResponse](m.client, m.syncRequest(5))
			memory := s.protocol.memory
			var others admission.Holding
			if err := memory.Take(t.Context(), &others, memory.Usage().LimitBytes); err != nil {
				t.Fatal(err)
			}
			if !began {
				m.Turn(nil) // what waits
			}
			commit := at(8, kmsg.NewPtrOffsetCommitRequest())
			commit.Group, commit.Generation, commit.MemberID = m.group, m.generation, m.id
			partition := kmsg.NewOffsetCommitRequestTopicPartition()
			partition.Offset, partition.Metadata = 7, kmsg.StringPtr(strings.Repeat("m", directCommitBytesMax))
			commit.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "orders", Partitions: []kmsg.OffsetCommitRequestTopicPartition{partition}}}
			m.send(commit)
			leave := at(0, kmsg.NewPtrLeaveGroupRequest())
			leave.Group, leave.MemberID = m.group, m.id
			m.send(leave)
			if began {
				awaitLine(t, memory, 1)
			}
			m.session.Closed(io.EOF)
			awaitLine(t, memory, 1)
			memory.Give(&others)

			for describe(s.client, 5, m.group).State != "Empty" {
			}
			if offset, number := s.fetchOffset(m.group, "orders"); offset != 7 || number != 0 {
				t.Errorf("committed is %d, code %d, want 7", offset, number)
			}
		})
	}
}
