package gateway

import (
	"errors"
	"strconv"
	"testing"
	"time"

	"ringlog/extension"
)

// readNext reads the topic t as a caller that knows nothing of lineages.
func (h *hubTest) readNext(log extension.Log, offset int64) (next int64, err error) {
	err = log.Read(h.ctx, extension.ReadRequest{Topic: "t", Offset: offset}, func(page extension.Page) error { next = page.Next; return nil })
	return next, err
}

// subscribeNext is readNext for one record of Subscribe.
func (h *hubTest) subscribeNext(log extension.Log, offset int64) (next int64, err error) {
	for r, failure := range log.Subscribe(h.ctx, "t", 0, offset) {
		next, err = r.Offset+1, failure
		break
	}
	return next, err
}

func TestBareOffsetOfARecreatedTopicFailsOnce(t *testing.T) {
	type step func(*hubTest, extension.Log, int64) (int64, error)
	await := func(h *hubTest, log extension.Log, offset int64) (int64, error) {
		_, err := log.Await(h.ctx, time.Minute, extension.Cursor{Topic: "t", Offset: offset})
		return offset, err
	}
	follow := func(h *hubTest, log extension.Log, offset int64) (int64, error) {
		_, err := log.Follow(h.ctx, extension.Selection{Cursors: []extension.Cursor{{Topic: "t", Offset: offset}}})
		return offset, err
	}
	for name, steps := range map[string][2]step{
		"Read":                 {(*hubTest).readNext, (*hubTest).readNext},
		"Await":                {(*hubTest).readNext, await},
		"Follow":               {(*hubTest).readNext, follow},
		"Subscribe after Read": {(*hubTest).readNext, (*hubTest).subscribeNext},
		"Subscribe":            {(*hubTest).subscribeNext, (*hubTest).subscribeNext},
	} {
		withHub(t, func(h *hubTest) {
			_, client := h.connect()
			for _, log := range []func() extension.Log{func() extension.Log { return client }, h.g.Local} {
				h.put("t", 0, "old")
				next, err := steps[0](h, log(), 0)
				mustSucceed(t, err)
				mustSucceed(t, h.log.DeleteTopic(h.ctx, "t"))
				if _, err := steps[1](h, log(), next); !errors.Is(err, extension.ErrNotFound) {
					t.Errorf("%s without the topic: %v", name, err)
				}
				h.put("t", 0, "a", "b")
				if _, err := steps[1](h, log(), next); !errors.Is(err, extension.ErrOutOfRange) {
					t.Errorf("%s skips a record: %v", name, err)
				}
				if _, err := steps[1](h, log(), next); err != nil {
					t.Errorf("%s fails again: %v", name, err)
				}
				mustSucceed(t, h.log.DeleteTopic(h.ctx, "t"))
			}
		})
	}
}

func TestMarksAllowReadsThatSkipNothingUnknowingly(t *testing.T) {
	withHub(t, func(h *hubTest) {
		_, client := h.connect()
		read := func(offset, want int64) {
			t.Helper()
			if next, err := h.readNext(client, offset); next != want || err != nil {
				t.Fatalf("a read at %d ends at %d, want %d: %v", offset, next, want, err)
			}
		}
		mustSucceed(t, h.log.CreateTopic(h.ctx, "t", extension.TopicConfig{}))
		read(0, 0)
		h.recreate("t", "a") // the reader had seen no record
		read(0, 1)

		mustSucceed(t, client.DeleteTopic(h.ctx, "t")) // the reader knows
		h.put("t", 0, "a", "b")
		read(1, 2)

		h.recreate("t", "a", "b", "c") // the reader chooses another offset
		read(1, 3)

		_, err := h.log.Trim(h.ctx, "t", 0, extension.Latest)
		mustSucceed(t, err)
		read(3, 3)
	})
}

func TestMarksAreBounded(t *testing.T) {
	s := &session{g: &Gateway{}}
	for partition := range int32(marksMax + 10) {
		c := extension.Cursor{Topic: "t", Partition: partition, Offset: 1, Lineage: extension.Lineage{Epoch: 1}}
		s.mark(c)
		s.markCommitted("g", "t", []extension.Cursor{c})
	}
	for group := range committedMarksMax + 10 {
		s.markCommitted(strconv.Itoa(group), "t", []extension.Cursor{{Offset: 1, Lineage: extension.Lineage{Epoch: 1}}})
	}
	if committed := s.marks().committed; len(committed) != marksMax || len(committed[markKey{"t", 0}]) != committedMarksMax {
		t.Errorf("%d partitions have committed marks, and one has %d", len(committed), len(committed[markKey{"t", 0}]))
	}
	if count := len(s.marks().last); count != marksMax {
		t.Errorf("there are %d marks", count)
	}
}

func TestCommittedOffsetOfARecreatedTopic(t *testing.T) {
	withHub(t, func(h *hubTest) {
		_, client := h.connect()
		commitAndFetch := func() {
			mustSucceed(t, client.Commit(h.ctx, "g", "t", extension.Position{Offset: 1}))
			_, err := client.Committed(h.ctx, "g", "t")
			mustSucceed(t, err)
		}
		h.put("t", 0, "old")
		commitAndFetch()
		h.recreate("t", "a", "b")
		if _, err := h.readNext(client, 1); !errors.Is(err, extension.ErrOutOfRange) {
			t.Errorf("the read skips a record: %v", err)
		}

		commitAndFetch()
		h.recreate("t", "a", "b")
		commitAndFetch() // the mark of the earlier topic does not block the group

		mustSucceed(t, client.DeleteTopic(h.ctx, "t")) // the reader knows
		h.put("t", 0, "a", "b")
		_, err := h.readNext(client, 1)
		mustSucceed(t, err)
	})
}
