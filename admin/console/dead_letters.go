package console

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"ringlog/broker"
	"ringlog/group/redrive"
	"ringlog/group/share"
	"ringlog/meta"
)

type deadLetter struct {
	Letter recordRow `json:"letter"`
	// Record is the source record of a letter without a copy, if the user may read it.
	Record *recordRow `json:"record,omitempty"`
	// Source is the parameter that re-drives the record: topic:partition:offset:topic id.
	Source     string        `json:"source"`
	Topic      string        `json:"topic"`
	Partition  int32         `json:"partition"`
	Offset     int64         `json:"offset"`
	Cause      string        `json:"cause"`
	Message    string        `json:"message"`
	Deliveries string        `json:"deliveries"`
	State      redrive.State `json:"state,omitempty"`
	// Copied says that Letter has the key or the value of its source.
	Copied bool `json:"-"`
	// Readable says that the source's topic still exists, and that the user may read it.
	Readable bool `json:"-"`

	source share.Source
	// unmatched says that the letter is listed only if its source matches the search.
	unmatched bool
}

// listLetters fills in one page of the queue's letters, newest first. A search of the source records can discard all
// letters of a step, so it takes steps until the page is full or the time is up.
func (c *Console) listLetters(r *request, topic *broker.Topic, sources *sourceScan, d *deadLetters) error {
	parameters := r.form
	defer func() { r.form = parameters }()
	r.form = maps.Clone(parameters)
	for began, limit := time.Now(), 0; ; {
		letters, err := c.scanLetters(r, topic, d)
		if err != nil {
			return err
		}
		scanned := len(letters)
		letters = c.addSources(r, letters, sources)
		d.Letters = append(d.Letters, letters...)
		limit = max(limit, d.Search.Limit)
		if len(letters) == scanned || len(d.Letters) >= limit || d.Search.Cursor == "" || time.Since(began) > deadSearchTime {
			break
		}
		r.form.Set("cursor", d.Search.Cursor)
		r.form.Set("limit", strconv.Itoa(limit-len(d.Letters)))
	}
	c.addLetterStates(r, topic, d)
	return nil
}

// scanLetters takes one step through the dead-letter topic, and sets d.Search.
func (c *Console) scanLetters(r *request, topic *broker.Topic, d *deadLetters) (letters []deadLetter, err error) {
	ofGroup := func(scan *scanRequest) {
		scan.LastHeaders, scan.KeepsEmpty = true, true
		scan.Filter.HeaderName, scan.Filter.HeaderValue = []byte(share.HeaderGroup), []byte(d.Group)
	}
	earlier := d.Search
	d.Search, err = c.search(r, topic.Topic, ofGroup, func(row recordRow, found *scannedRecord) {
		source := share.SourceOf(found.Headers, func(h [2]excerpt) (string, []byte) { return string(h[0].Data), h[1].Data })
		if source.Group == "" || !found.isLetterOf(d.Group) {
			return
		}
		letters = append(letters, deadLetter{
			Letter: row, Source: fmt.Sprintf("%s:%d:%d:%s", source.Topic, source.Partition, source.Offset, source.TopicID),
			Topic: source.Topic, Partition: source.Partition, Offset: source.Offset,
			Cause: found.header(share.HeaderCause), Message: found.header(share.HeaderMessage), Deliveries: found.header(share.HeaderCount),
			Copied: source.Copied || found.Key.Size >= 0 || found.Value.Size >= 0, source: source, unmatched: found.Unmatched,
		})
	})
	if err == nil && earlier != nil {
		d.Search.Totals.Unexamined += int(earlier.Unexamined)
		d.Search.Totals.TypeErrors += int(earlier.TypeErrors)
		d.Search.Unexamined += earlier.Unexamined
		d.Search.TypeErrors += earlier.TypeErrors
	}
	return letters, err
}

// sourceTopic returns the topic that has a letter's source, or nil if it is gone or the user may not read it.
func (r *request) sourceTopic(s share.Source) *meta.Topic {
	topic, exists := r.image.Topic(s.Topic)
	if !exists || uint(s.Partition) >= uint(len(topic.Partitions)) || s.Offset < 0 || s.Offset == math.MaxInt64 || !r.Allows(meta.OpRead, meta.ACLTopic, s.Topic) {
		return nil
	}
	if s.TopicID == "" || s.TopicID == topic.ID.String() || topic.Mirror != nil && s.TopicID == topic.Mirror.SourceID.String() {
		return topic
	}
	return nil
}

// addSources gives the letters without a copy their source records, and leaves out those that do not match the search.
func (c *Console) addSources(r *request, letters []deadLetter, sources *sourceScan) []deadLetter {
	type scan struct {
		topic     *meta.Topic
		partition int32
		search    bool
	}
	scans := map[scan][]*deadLetter{}
	for i := range letters {
		l := &letters[i]
		topic := r.sourceTopic(l.source)
		if l.Readable = topic != nil; l.Readable && !l.Copied {
			key := scan{topic, l.Partition, l.unmatched}
			scans[key] = append(scans[key], l)
		}
	}
	for key, waiting := range scans {
		offsets := make([]int64, len(waiting))
		for i, l := range waiting {
			offsets[i] = l.Offset
		}
		rows := sources.readAll(key.topic, key.partition, offsets, key.search)
		for _, l := range waiting {
			l.Record = rows[l.Offset]
		}
	}
	return slices.DeleteFunc(letters, deadLetter.failsSearch)
}

func (l deadLetter) failsSearch() bool { return l.unmatched && l.Record == nil }

// addLetterStates also takes back the record of an expired letter, because another one may have taken its offset.
func (c *Console) addLetterStates(r *request, topic *broker.Topic, d *deadLetters) {
	listed := make([]*redrive.Listed, len(d.Letters))
	for i, l := range d.Letters {
		listed[i] = &redrive.Listed{Partition: l.Letter.Partition, Offset: l.Letter.Offset, Source: l.source}
	}
	ctx, cancel := context.WithTimeout(r.ctx, r.peerTimeout)
	defer cancel()
	if err := c.operator(r).LetterStates(ctx, d.Group, topic, listed); err != nil {
		d.StateError = err.Error()
	}
	for i := range d.Letters {
		l := &d.Letters[i]
		if l.State = listed[i].State; l.State == redrive.Expired {
			l.Record, l.Readable = nil, false
		}
	}
	d.Letters = slices.DeleteFunc(d.Letters, deadLetter.failsSearch)
}

// isLetterOf compares the length and the start of the group's id, because a scan truncates headers. The scan's filter
// has found the whole id.
func (r *scannedRecord) isLetterOf(group string) bool {
	id := r.lastHeader(share.HeaderGroup)
	return id.Size == len(group) && strings.HasPrefix(group, string(id.Data))
}

func (r *scannedRecord) lastHeader(name string) excerpt {
	for _, h := range slices.Backward(r.Headers) {
		if string(h[0].Data) == name {
			return h[1]
		}
	}
	return excerpt{}
}

// header returns the last value of a header, or "".
func (r *scannedRecord) header(name string) string { return string(r.lastHeader(name).Data) }
