package meta

import (
	"errors"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strconv"
	"testing"
)

func TestCopySourcesFixture(t *testing.T) {
	command := RecordCopySources{TopicID{1}, []string{"a", "b"}}
	frame, image := AppendCommand(nil, command), NewImage()
	image.copySources = map[string]copySources{"dlq": {command.Topic, command.Sources}}
	var section encoder
	encodeCopySources(&section, image)
	if want, err := os.ReadFile("testdata/copy-sources-8.hex"); err != nil || fmt.Sprintf("%x\n%x\n", frame, section.dst) != string(want) {
		t.Errorf("the stored format changed (%v):\n%x\n%x", err, frame, section.dst)
	}
	if decoded, err := DecodeCommand(frame); err != nil || !reflect.DeepEqual(decoded, command) {
		t.Errorf("the command is read as %+v: %v", decoded, err)
	}
}

func TestCopySourcesLastAsLongAsTheCopies(t *testing.T) {
	c := newCluster(t, 1)
	c.must(RaiseLevel{Level: LevelMax})
	c.create(topic(t, "a", 1, 1))
	c.create(topic(t, "dlq", 1, 1))
	id := c.topic("dlq").ID
	c.must(RecordCopySources{id, []string{"b"}})
	before := c.image
	c.must(RecordCopySources{id, []string{"b", "a"}})
	c.must(DeleteTopics{IDs: []TopicID{c.topic("a").ID}})
	many := make([]string, copySourcesMax-1)
	for i := range many {
		many[i] = strconv.Itoa(i)
	}
	if _, err := c.apply(RecordCopySources{id, many}); !errors.Is(err, ErrCopySourcesFull) {
		t.Errorf("above the limit: %v", err)
	}
	stored, err := DecodeImage(AppendImage(nil, c.image))
	if err != nil {
		t.Fatal(err)
	}
	if got := stored.CopySources("dlq"); !slices.Equal(got, []string{"a", "b"}) {
		t.Errorf("the snapshot has %v", got)
	}
	c.must(DeleteTopics{IDs: []TopicID{id}})
	if _, err := c.apply(RecordCopySources{id, []string{"a"}}); !errors.Is(err, ErrUnknownTopic) || len(c.image.CopySources("dlq")) != 2 {
		t.Errorf("just after the deletion: %v, %v", c.image.CopySources("dlq"), err)
	}
	successor := topic(t, "other id", 1, 1)
	successor.Name = "dlq"
	if c.create(successor); c.image.CopySources("dlq") != nil {
		t.Error("a new topic has the sources of the deleted one")
	}
	if c.must(DeleteTopics{IDs: []TopicID{c.topic("dlq").ID}}); hasCopySources(c.image) {
		t.Error("the sources outlast the next deletion")
	}
	if got := before.CopySources("dlq"); !slices.Equal(got, []string{"b"}) {
		t.Errorf("an earlier image changed to %v", got)
	}
}
