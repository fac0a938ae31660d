package console

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"ringlog/group/redrive"
	"ringlog/group/share"
	"ringlog/meta"
)

type deadLetters struct {
	Group   string       `json:"group"`
	Letters []deadLetter `json:"letters"`
	// Search has the dead-letter topic and the cursor. Its records are in Letters.
	Search *recordList `json:"search"`
	// StateError says why letters lack their state.
	StateError string `json:"state_error,omitempty"`
	// Jobs are the dead jobs that the queue keeps itself, and JobsFrom is the cursor of their next page.
	Jobs     []deadJob `json:"jobs"`
	JobsFrom string    `json:"jobs_from,omitempty"`
	// JobsError says why Jobs is incomplete.
	JobsError string `json:"jobs_error,omitempty"`
}

type deadLetter struct {
	Letter recordRow `json:"letter"`
	// Source is the parameter that re-drives the record: topic:partition:offset:topic id.
	Source     string        `json:"source"`
	Topic      string        `json:"topic"`
	Partition  int32         `json:"partition"`
	Offset     int64         `json:"offset"`
	Cause      string        `json:"cause"`
	Message    string        `json:"message"`
	Deliveries string        `json:"deliveries"`
	State      redrive.State `json:"state,omitempty"`
}

// deadLetters lists the dead jobs that a queue keeps, and its letters, newest first. It takes the parameters of records.
func (c *Console) deadLetters(r *request) (*deadLetters, error) {
	d := &deadLetters{Group: r.form.Get("group"), Letters: []deadLetter{}, Jobs: []deadJob{}}
	if d.Group == "" {
		return d, nil
	}
	q, err := c.requireQueue(r)
	if err != nil {
		return nil, err
	}
	if err := c.listDeadJobs(r, q, d); err != nil {
		return nil, err
	}
	switch {
	case q.DeadLetterTopic == "" && !r.image.Finalized(meta.FeatureDeadJobs):
		return nil, conflict("the queue drops dead records, because it has no errors.deadletterqueue.topic.name and %s", r.image.Explain(meta.FeatureDeadJobs))
	case q.DeadLetterTopic == "":
		return d, r.require(meta.OpRead, meta.ACLGroup, d.Group)
	case len(d.Jobs) > 0 && !r.Allows(meta.OpRead, meta.ACLTopic, q.DeadLetterTopic):
		return d, nil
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
	var listed []*redrive.Listed
	d.Search, err = c.search(r, topic.Topic, ofGroup, func(row recordRow, found *scannedRecord) {
		source := share.SourceOf(found.Headers, func(h [2]excerpt) (string, []byte) { return string(h[0].Data), h[1].Data })
		if source.Group != "" && found.isLetterOf(d.Group) {
			listed = append(listed, &redrive.Listed{Partition: row.Partition, Offset: row.Offset, Source: source})
			d.Letters = append(d.Letters, deadLetter{row, fmt.Sprintf("%s:%d:%d:%s", source.Topic, source.Partition, source.Offset, source.TopicID), source.Topic, source.Partition, source.Offset,
				found.header(share.HeaderCause), found.header(share.HeaderMessage), found.header(share.HeaderCount), redrive.Unknown})
		}
	})
	if err != nil || len(listed) == 0 {
		return d, err
	}
	ctx, cancel := context.WithTimeout(r.ctx, r.peerTimeout)
	defer cancel()
	if err := c.operator(r).LetterStates(ctx, d.Group, topic, listed); err != nil {
		d.StateError = err.Error()
	}
	for i, l := range listed {
		d.Letters[i].State = l.State
	}
	return d, nil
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

func redriveCommand(r *request) commandLine {
	var items []string
	for _, source := range r.form["source"] {
		items = append(items, listItem(source))
	}
	sources := cmp.Or(strings.Join(items, ","), "TOPIC:PARTITION:OFFSET") // without the flag, all letters are re-driven
	return cli("queue", "redrive", "--source", sources).when(r.flag("again"), "--from", "start").with("--execute").operands(r.form.Get("group"))
}

// redrivePatience covers the moment between the append of a letter and the end of its record.
const redrivePatience = time.Second

// redrive makes the selected sources available to their queue again. Each letter, as topic:partition:offset, says where
// to look for their letters. It succeeds only if this request has re-driven them all.
func (c *Console) redrive(r *request) (*outcome, error) {
	job := &redrive.Job{Group: r.form.Get("group"), Execute: true, Again: r.flag("again"), Patience: redrivePatience}
	if n := len(r.form["source"]); n == 0 || n > pageRecordsMax {
		return nil, invalid("select from 1 to %d dead letters", pageRecordsMax)
	}
	sources, err := redrive.ParseSelection(r.form["source"])
	if err != nil {
		return nil, invalid("%v", err)
	}
	if r.form.Has("letter") {
		job.Ranges = map[int32]redrive.Range{}
	}
	for _, text := range r.form["letter"] {
		at, err := parseOffset(text)
		if err != nil {
			return nil, err
		}
		known := cmp.Or(job.Ranges[at.Partition], redrive.Range{From: at.Offset})
		job.Ranges[at.Partition] = redrive.Range{From: min(known.From, at.Offset), Until: max(known.Until, at.Offset+1)}
	}
	if err := c.operator(r).Redrive(r.ctx, job, sources); err != nil {
		return nil, err
	}
	if err := sources.Check(job.Tally); err != nil {
		return nil, conflict("%v", err)
	}
	next := link("queue", "group", job.Group)
	if job.Unverified > 0 {
		next += "&unverified=true"
	}
	return &outcome{Group: job.Group, Records: new(int(job.Redriven)), Unverified: job.Unverified, next: next}, nil
}
