package gateway

import (
	"cmp"
	"context"
	"errors"
	"testing"
	"time"

	"ringlog/extension"
)

// progressTest is a client that commits or trims in the topic t, which begins with three records.
type progressTest struct {
	*hubTest
	client *session
	apply  func(context.Context, extension.Cursor) error
	stored func() int64
}

func withProgress(t *testing.T, test func(progressTest)) {
	for _, operation := range []string{"Commit", "Trim"} {
		t.Run(operation, func(t *testing.T) {
			withHub(t, func(h *hubTest) {
				_, client := h.connect()
				p := progressTest{hubTest: h, client: client}
				p.apply = func(ctx context.Context, c extension.Cursor) error {
					if operation == "Commit" {
						return client.CommitCursors(ctx, "g", c)
					}
					_, err := client.TrimCursor(ctx, c)
					return err
				}
				p.stored = func() int64 {
					if operation == "Commit" {
						positions, err := h.log.Committed(h.ctx, "g", "t")
						mustSucceed(t, err)
						return append(positions, extension.Position{})[0].Offset
					}
					start, _, err := h.log.Offsets(h.ctx, "t", 0)
					mustSucceed(t, err)
					return start
				}
				h.put("t", 0, "x", "y", "z")
				test(p)
			})
		})
	}
}

func (p progressTest) accepts(offset int64) {
	p.Helper()
	if err := p.apply(p.ctx, extension.Cursor{Topic: "t", Offset: offset}); err != nil || p.stored() != offset {
		p.Fatalf("offset %d: %v, and %d is stored", offset, err, p.stored())
	}
}

func (p progressTest) rejects(offsets ...int64) {
	p.Helper()
	for _, offset := range offsets {
		if err := p.apply(p.ctx, extension.Cursor{Topic: "t", Offset: offset}); !errors.Is(err, extension.ErrOutOfRange) || p.stored() != 0 {
			p.Fatalf("offset %d: %v, and %d is stored", offset, err, p.stored())
		}
	}
}

func (p progressTest) read() (page extension.Page) {
	p.Helper()
	mustSucceed(p.T, p.client.Read(p.ctx, extension.ReadRequest{Topic: "t", Offset: extension.Earliest}, func(got extension.Page) error { page = got; return nil }))
	return page
}

func (p progressTest) subscribe() extension.Subscription {
	sub, err := p.client.Follow(p.ctx, extension.Selection{Topics: []string{"t"}, FromEarliest: true})
	mustSucceed(p.T, err)
	p.expect(sub, "t-0@0 x", "t-0@1 y", "t-0@2 z")
	return sub
}

func TestProgressInARecreatedTopic(t *testing.T) {
	for name, test := range map[string]func(progressTest){
		"rejected until the new records are read": func(p progressTest) {
			p.read()
			p.recreate("t", "a", "b", "c", "d")
			p.rejects(3, 3, 1, 2)
			p.read()
			p.accepts(2)
		},
		"repeated for a long time": func(p progressTest) {
			p.read()
			p.recreate("t", "a", "b", "c", "d")
			p.rejects(2)
			<-time.After(30 * time.Minute)
			p.rejects(2)
		},
		"repeated while a subscription moves on": func(p progressTest) {
			sub := p.subscribe()
			p.recreate("t", "a", "b", "c", "d")
			p.expect(sub, "t-0@0 a", "t-0@1 b", "t-0@2 c", "t-0@3 d")
			p.rejects(3, 3)
			p.accepts(4)
		},
		"a group that lagged": func(p progressTest) {
			sub := p.subscribe()
			p.accepts(2)
			p.recreate("t", "a", "b", "c", "d")
			p.expect(sub, "t-0@0 a", "t-0@1 b")
			p.accepts(1)
			p.accepts(2)
			p.accepts(3)
		},
		"offset 0 fits both topics": func(p progressTest) {
			p.subscribe()
			p.recreate("t", "a", "b", "c", "d")
			p.accepts(0)
			p.rejects(2)
		},
		"the cursor of a delivery": func(p progressTest) {
			sub := p.subscribe()
			p.recreate("t", "a", "b", "c", "d")
			for r, err := range sub.Records(p.ctx) {
				if err = cmp.Or(err, p.apply(p.ctx, r.Cursor())); err != nil || p.stored() != 1 {
					p.Errorf("%v, and %d is stored", err, p.stored())
				}
				break
			}
			p.accepts(2)
		},
		"late acknowledgements": func(p progressTest) {
			sub := p.subscribe()
			p.recreate("t", "a", "b", "c", "d")
			p.expect(sub, "t-0@0 a", "t-0@1 b", "t-0@2 c", "t-0@3 d")
			p.rejects(2, 1, 3)
			p.accepts(1)
			p.accepts(3)
		},
		"no acknowledgement is outstanding": func(p progressTest) {
			sub := p.subscribe()
			p.accepts(3)
			p.recreate("t", "a", "b", "c")
			p.expect(sub, "t-0@0 a", "t-0@1 b", "t-0@2 c")
			p.rejects(3) // a periodic commit repeats it
			p.accepts(1)
		},
		"own deletion after a read": func(p progressTest) {
			p.read()
			mustSucceed(p.T, p.client.DeleteTopic(p.ctx, "t"))
			p.put("t", 0, "a", "b", "c", "d")
			p.accepts(2)
		},
		"own deletion during a subscription": func(p progressTest) {
			p.subscribe()
			mustSucceed(p.T, p.client.DeleteTopic(p.ctx, "t"))
			p.put("t", 0, "a", "b", "c", "d")
			p.rejects(3)
			p.accepts(4)
		},
		"recreation during the wait": func(p progressTest) {
			bound := p.client.BindTopic(p.ctx, "t")
			p.recreate("t", "a", "b", "c", "d")
			if err := p.apply(bound, extension.Cursor{Topic: "t", Offset: 3}); !errors.Is(err, extension.ErrOutOfRange) || p.stored() != 0 {
				p.Errorf("%v, and %d is stored", err, p.stored())
			}
		},
		"the caller's lineage decides": func(p progressTest) {
			old := p.read().Cursor()
			p.recreate("t", "a", "b", "c")
			current := p.read().Cursor()
			if err := p.apply(p.ctx, old); !errors.Is(err, extension.ErrOutOfRange) || p.stored() != 0 {
				p.Errorf("%v, and %d is stored", err, p.stored())
			}
			if err := p.apply(p.ctx, current); err != nil || p.stored() != 3 {
				p.Errorf("%v, and %d is stored", err, p.stored())
			}
		},
	} {
		t.Run(name, func(t *testing.T) { withProgress(t, test) })
	}
}

func TestCommitIsBoundForEachCursor(t *testing.T) {
	withHub(t, func(h *hubTest) {
		_, client := h.connect()
		h.put("t", 0, "old")
		bound := client.BindTopic(h.ctx, "t")
		mustSucceed(t, h.log.DeleteTopic(h.ctx, "t"))
		mustSucceed(t, h.log.CreateTopic(h.ctx, "t", extension.TopicConfig{Partitions: 2}))
		h.put("t", 0, "a")
		h.put("t", 1, "b")
		current := h.follow(extension.Selection{Topics: []string{"t"}}).Cursors()[1]
		if err := client.CommitCursors(bound, "g", current, extension.Cursor{Topic: "t", Offset: 1}); !errors.Is(err, extension.ErrOutOfRange) {
			t.Errorf("the commit returned %v", err)
		}
	})
}

func TestReadersInProcessMoveOnSeparately(t *testing.T) {
	for _, name := range []string{"one Log", "a Log for each call"} {
		t.Run(name, func(t *testing.T) {
			withHub(t, func(h *hubTest) {
				log := h.g.Local
				if name == "one Log" {
					log = func() extension.Log { return h.log }
				}
				read := func() {
					_, err := h.readNext(log(), 0)
					mustSucceed(t, err)
				}
				commit := func(group string, offset int64, want error) {
					t.Helper()
					if err := log().Commit(h.ctx, group, "t", extension.Position{Offset: offset}); !errors.Is(err, want) {
						t.Fatalf("the commit of %d for %s returned %v, want %v", offset, group, err, want)
					}
				}
				start := func(group string) {
					_, err := log().Committed(h.ctx, group, "t")
					mustSucceed(t, err)
				}
				h.put("t", 0, "x", "y", "z")
				read()
				read()
				commit("fast", 3, nil)
				commit("rewound", 3, nil)
				commit("rewound", 1, nil)
				start("watched")
				h.recreate("t", "a", "b", "c", "d")
				commit("slow", 2, extension.ErrOutOfRange)
				start("careful")
				commit("careful", 2, extension.ErrOutOfRange)
				read()
				commit("fast", 1, nil)
				for _, group := range []string{"slow", "careful", "rewound", "watched"} {
					start(group)
					commit(group, 2, extension.ErrOutOfRange)
					commit(group, 3, extension.ErrOutOfRange)
					commit(group, 3, extension.ErrOutOfRange)
				}
				commit("silent", 3, extension.ErrOutOfRange)
				start("new")
				commit("new", 1, nil)
				commit("new", 3, nil)
			})
		})
	}
}

func TestSoleReaderInProcessMayDeleteItsTopic(t *testing.T) {
	withHub(t, func(h *hubTest) {
		for range 2 {
			h.put("t", 0, "a", "b")
			next, err := h.readNext(h.log, 0)
			mustSucceed(t, err)
			mustSucceed(t, h.log.Commit(h.ctx, "g", "t", extension.Position{Offset: next}))
			mustSucceed(t, h.log.DeleteTopic(h.ctx, "t"))
		}
	})
}

func TestHistoryOutlastsElectionsAndSlowReads(t *testing.T) {
	var h history
	reader, group := &session{}, groupKey("g")
	read := func(topicID string, epoch int32, from, next int64) {
		h = h.with(extension.Page{Records: []extension.Record{{Offset: from}, {Offset: next - 1}}, Next: next, Lineage: extension.Lineage{TopicID: topicID, Epoch: epoch}}, reader, true)
	}
	read("old", 1, 0, 10)
	h.accept("old", group, claim{extension.Cursor{Offset: 5}, h[0]})
	read("new", 1, 0, 30)
	read("old", 2, 10, 20)
	for offset, want := range map[int64]string{4: "new", 5: "old", 15: "old", 21: "new"} {
		if got := h.source("new", group, offset).lineage.TopicID; got != want {
			t.Errorf("offset %d counts as %s, want %s", offset, got, want)
		}
	}
}

func TestHistoryIsBounded(t *testing.T) {
	var h history
	reader := &session{conn: sharedRead{}}
	for i := range int32(100) {
		h = h.with(extension.Page{Next: 1, Lineage: extension.Lineage{Epoch: i}}, reader, false)
		h.accept("", uint64(i), claim{Cursor: extension.Cursor{Offset: 1}})
	}
	if len(h) != spansMax || len(h[0].progress) > clientGroupsMax {
		t.Errorf("there are %d spans and %d groups", len(h), len(h[0].progress))
	}
}
