package console

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"ringlog/broker"
	"ringlog/group"
	"ringlog/internal/base/share"
	"ringlog/meta"
)

type deadLetters struct {
	Group   string       `json:"group"`
	Letters []deadLetter `json:"letters"`
	// Search has the dead-letter topic and the cursor. Its records are in Letters.
	Search *recordList `json:"search"`
}

type deadLetter struct {
	Letter recordRow `json:"letter"`
	// Source is the parameter that re-drives the record: topic:partition:offset:topic id.
	Source     string `json:"source"`
	Topic      string `json:"topic"`
	Partition  int32  `json:"partition"`
	Offset     int64  `json:"offset"`
	Cause      string `json:"cause"`
	Message    string `json:"message"`
	Deliveries string `json:"deliveries"`
}

// deadLetters lists a queue's letters, newest first. It takes the parameters of records.
func (c *Console) deadLetters(r *request) (*deadLetters, error) {
	d := &deadLetters{Group: r.form.Get("group"), Letters: []deadLetter{}}
	if d.Group == "" {
		return d, nil
	}
	q, err := c.requireQueue(r)
	if err != nil {
		return nil, err
	}
	if q.DeadLetterTopic == "" {
		return nil, conflict("the queue drops dead records, because it has no errors.deadletterqueue.topic.name")
	}
	if err := r.Authorize(meta.OpRead, meta.ACLTopic, q.DeadLetterTopic); err != nil {
		return nil, fmt.Errorf("reading the queue's dead-letter topic: %w", err) // whose name may be hidden from the user
	}
	topic, err := c.findTopic(q.DeadLetterTopic)
	if err != nil {
		return nil, err
	}
	ofGroup := func(scan *scanRequest) {
		scan.LastHeaders, scan.Filter.HeaderName, scan.Filter.HeaderValue = true, []byte(share.HeaderGroup), []byte(d.Group)
	}
	d.Search, err = c.search(r, topic.Topic, ofGroup, func(row recordRow, found *scannedRecord) {
		source, ok := share.SourceOf(found.header)
		if ok && source.Group == d.Group {
			d.Letters = append(d.Letters, deadLetter{row, fmt.Sprintf("%s:%d:%d:%s", source.Topic, source.Partition, source.Offset, source.TopicID), source.Topic, source.Partition, source.Offset,
				found.header(share.HeaderCause), found.header(share.HeaderMessage), found.header(share.HeaderCount)})
		}
	})
	return d, err
}

// header returns the last value of a header, or "".
func (r *scannedRecord) header(name string) string {
	for _, h := range slices.Backward(r.Headers) {
		if string(h[0].Data) == name {
			return string(h[1].Data)
		}
	}
	return ""
}

// redrive makes records available to their queue again. It checks all of them before it changes any.
func (c *Console) redrive(r *request) (*outcome, error) {
	id, sources := r.form.Get("group"), r.form["source"]
	if err := r.requireChange(meta.OpRead, meta.ACLGroup, id); err != nil {
		return nil, err
	}
	if len(sources) == 0 || len(sources) > pageRecordsMax {
		return nil, invalid("select from 1 to %d dead letters", pageRecordsMax)
	}
	offsets, topics := map[broker.SharePartition][]int64{}, map[string]*broker.Topic{}
	for _, source := range sources {
		fields := append(strings.SplitN(source, ":", 4), "", "", "")
		at, err := c.requireOffset(r, strings.Join(fields[:3], ":"), topics)
		if err != nil {
			return nil, err
		}
		p := broker.SharePartition{Topic: topics[at.Topic].ID, Partition: at.Partition}
		if fields[3] != "" && fields[3] != p.Topic.String() {
			return nil, conflict("topic %s was deleted and created again, so the letter's record is gone", at.Topic)
		}
		offsets[p] = append(offsets[p], at.Offset)
	}
	revived, expired, deferred := 0, 0, 0
	for p, some := range offsets {
		slices.Sort(some)
		some = slices.Compact(some)
		done, err := c.Broker().Redrive(r.ctx, id, p, some)
		if errors.Is(err, group.ErrGroupNotFound) {
			return nil, notFound("%d re-driven, then: %v", revived, err)
		} else if err != nil {
			return nil, fmt.Errorf("%d re-driven, then: %w", revived, err)
		}
		revived, expired, deferred = revived+done.Revived, expired+len(done.Expired), deferred+len(some)-done.Handled
	}
	if expired+deferred > 0 {
		return nil, conflict("%d re-driven; %d removed by retention; %d must wait until the queue has room", revived, expired, deferred)
	}
	return &outcome{Group: id, Records: &revived, next: link("queue", "group", id)}, nil
}
