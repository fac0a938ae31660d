package gateway

import (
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
		"rejected for a limited time": func(p progressTest) {
			p.read()
			p.recreate("t", "a", "b", "c", "d")
			p.rejects(2)
			<-time.After(rejectionPeriod)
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

func TestHistoryIsBounded(t *testing.T) {
	var h history
	for i := range int32(100) {
		h = h.with(extension.Page{Next: 1, Lineage: extension.Lineage{Epoch: i}}, nil, false)
		h.advance(string(i), 1)
	}
	if len(h) != spansMax || len(h[0].progress) > spanGroupsMax {
		t.Errorf("there are %d spans and %d groups", len(h), len(h[0].progress))
	}
}
