package meta

import (
	"errors"
	"fmt"
	"os"
	"reflect"
	"testing"
)

func TestQueueStartsFixture(t *testing.T) {
	command := ChangeQueueStarts{KeyOfQueue("q"), []TopicID{{1}}, []QueueStart{{TopicID{2}, []int32{3, 4}}}}
	frame, image := AppendCommand(nil, command), NewImage()
	image.queueStarts.put(command.Queue, command.Starts[0])
	var section encoder
	encodeQueueStarts(&section, image)
	if want, err := os.ReadFile("testdata/queue-starts-8.hex"); err != nil || fmt.Sprintf("%x\n%x\n", frame, section.dst) != string(want) {
		t.Errorf("the stored format changed (%v):\n%x\n%x", err, frame, section.dst)
	}
	if decoded, err := DecodeCommand(frame); err != nil || !reflect.DeepEqual(decoded, command) {
		t.Errorf("the command is read as %+v: %v", decoded, err)
	}
}

func TestQueueStartsAccumulateUpToALimit(t *testing.T) {
	c := newCluster(t, 1)
	c.must(RaiseLevel{Level: LevelMax})
	c.create(topic(t, "t", 3, 1))
	id := c.topic("t").ID
	start := func(queue byte, pending ...int32) Command {
		return ChangeQueueStarts{Queue: QueueKey{queue}, Starts: []QueueStart{{id, pending}}}
	}
	c.must(start(1, 1, 2))
	c.must(start(2, make([]int32, queueStartsMax)...))
	if _, err := c.apply(start(3)); !errors.Is(err, ErrQueueStartsFull) {
		t.Errorf("at the limit: %v", err)
	}
	before := c.image
	c.must(start(1, 0, 2))
	c.must(ChangeQueueStarts{Queue: QueueKey{2}, Forget: []TopicID{id}})
	c.must(start(3))
	stored, err := DecodeImage(AppendImage(nil, c.image))
	if err != nil || before.QueueStarted(QueueKey{1}, id, 1) {
		t.Fatalf("an earlier image has changed, or: %v", err)
	}
	for partition, want := range []bool{true, true, false, true} { // the last one is added later
		if stored.QueueStarted(QueueKey{1}, id, int32(partition)) != want {
			t.Errorf("partition %d: want %v", partition, want)
		}
	}
	c.must(DeleteTopics{IDs: []TopicID{id}})
	if c.must(start(1)); c.image.QueueStarted(QueueKey{1}, id, 0) {
		t.Error("a deleted topic has records")
	}
}

func TestQueueStartsPassToATopicOfTheSameName(t *testing.T) {
	c := newCluster(t, 1)
	c.must(RaiseLevel{Level: LevelMax})
	var queue QueueKey
	c.create(topic(t, "t", 2, 1))
	c.must(ChangeQueueStarts{Starts: []QueueStart{{c.topic("t").ID, []int32{0}}}})
	for range 2 {
		c.must(DeleteTopics{IDs: []TopicID{c.topic("t").ID}})
		c.create(topic(t, "t", 2, 1))
	}
	id := c.topic("t").ID
	if !c.image.QueuePredates(queue, id) || c.image.QueuePredates(QueueKey{1}, id) {
		t.Error("only the queue that started predates the topic")
	}
	c.must(ChangeQueueStarts{Starts: []QueueStart{{id, []int32{1}}}})
	if !c.image.QueueStarted(queue, id, 1) || c.image.queueStarts.size != 1 {
		t.Errorf("want one record for all partitions, got a size of %d", c.image.queueStarts.size)
	}
	for i := range deletedStartsMax {
		c.image.queueStarts.put(QueueKey{1, byte(i >> 8), byte(i)}, QueueStart{Topic: DeletedTopicKey("old")})
	}
	c.must(DeleteTopics{IDs: []TopicID{id}})
	if len(c.image.QueueTopics(queue)) != 1 || c.image.queueStarts.size != 1 {
		t.Errorf("want only the latest deletion at the limit, got a size of %d", c.image.queueStarts.size)
	}
}

func TestQueueStartsThatCrossTheLimitAreRecorded(t *testing.T) {
	c := newCluster(t, 1)
	c.must(RaiseLevel{Level: LevelMax})
	c.create(topic(t, "a", 1, 1))
	c.create(topic(t, "b", 1, 1))
	c.must(ChangeQueueStarts{Starts: []QueueStart{{c.topic("a").ID, make([]int32, queueStartsMax)}, {Topic: c.topic("b").ID}}})
	if !c.image.QueueStarted(QueueKey{}, c.topic("b").ID, 0) {
		t.Error("the second start is missing")
	}
}

func TestDeletedTopicStartFixture(t *testing.T) {
	c := newCluster(t, 1)
	c.must(RaiseLevel{Level: LevelMax})
	c.create(topic(t, "t", 2, 1))
	c.must(ChangeQueueStarts{Queue: KeyOfQueue("q"), Starts: []QueueStart{{c.topic("t").ID, []int32{1}}}})
	c.must(DeleteTopics{IDs: []TopicID{c.topic("t").ID}})
	var section encoder
	encodeQueueStarts(&section, c.image)
	if want, err := os.ReadFile("testdata/queue-starts-deleted-8.hex"); fmt.Sprintf("%x\n", section.dst) != string(want) {
		t.Errorf("the stored format changed (%v):\n%x", err, section.dst)
	}
	c.create(topic(t, "t", 2, 1))
	if stored, err := DecodeImage(AppendImage(nil, c.image)); err != nil || !stored.QueuePredates(KeyOfQueue("q"), c.topic("t").ID) {
		t.Errorf("the stored start does not apply to the next topic: %v", err)
	}
}
