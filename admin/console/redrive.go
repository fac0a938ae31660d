package console

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"ringlog/broker"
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
	// LettersError says why no letters are listed.
	LettersError string `json:"letters_error,omitempty"`
	// Dead, Removed and Unlisted are as in queueCounts.
	Dead     int64 `json:"dead"`
	Removed  int64 `json:"dead_removed"`
	Unlisted int64 `json:"dead_unlisted"`
	// Jobs are from the queue's own list, and JobsFrom is the cursor of their next page.
	Jobs     []deadJob `json:"jobs"`
	JobsFrom string    `json:"jobs_from,omitempty"`
	// JobsError says why Jobs is incomplete.
	JobsError string `json:"jobs_error,omitempty"`
	// RecordsError says why source records are missing. A search may then lack some jobs and letters.
	RecordsError string `json:"records_error,omitempty"`
	Searching    bool   `json:"-"`
}

// deadSearchTime is when a page stops looking for further dead jobs, and likewise for further letters.
const deadSearchTime = 2 * time.Second

// deadLetters lists the dead jobs of a queue, and the letters that it has written. It takes the parameters of records.
func (c *Console) deadLetters(r *request) (*deadLetters, error) {
	d := &deadLetters{Group: r.form.Get("group"), Letters: []deadLetter{}, Jobs: []deadJob{}}
	if d.Group == "" {
		return d, nil
	}
	q, err := c.requireQueue(r)
	if err != nil {
		return nil, err
	}
	topic, err := c.letterTopic(r, q, d)
	if err != nil {
		return nil, err
	}
	presenter, err := c.newPresenter(r, previewBytesMax, false)
	if err != nil {
		return nil, err
	}
	sources := &sourceScan{console: c, request: r, presenter: presenter}
	summary, _ := newQueueRow(q, r.seesTopic)
	d.Dead, d.Removed, d.Unlisted, d.Searching = summary.Dead, summary.DeadRemoved, summary.DeadUnlisted, sources.searching()
	if err := c.listDeadJobs(r, q, sources, d); err != nil {
		return nil, err
	}
	if topic != nil {
		if err := c.listLetters(r, topic, sources, d); err != nil {
			return nil, err
		}
	}
	if sources.incomplete != nil {
		d.RecordsError = sources.incomplete.Error()
	}
	return d, nil
}

// letterTopic returns nil if there are no letters to list. That is an error only if there can be no dead jobs either.
func (c *Console) letterTopic(r *request, q *broker.Queue, d *deadLetters) (*broker.Topic, error) {
	switch {
	case q.DeadLetterTopic == "" && !r.image.Finalized(meta.FeatureDeadJobs):
		return nil, conflict("the queue drops dead records, because it has no errors.deadletterqueue.topic.name and %s", r.image.Explain(meta.FeatureDeadJobs))
	case q.DeadLetterTopic == "":
		return nil, r.require(meta.OpRead, meta.ACLGroup, d.Group)
	case !r.Allows(meta.OpRead, meta.ACLTopic, q.DeadLetterTopic) && r.Allows(meta.OpRead, meta.ACLGroup, d.Group):
		d.LettersError = "you may not read the queue's dead-letter topic"
		return nil, nil
	}
	if err := r.Authorize(meta.OpRead, meta.ACLTopic, q.DeadLetterTopic); err != nil {
		return nil, fmt.Errorf("reading the queue's dead-letter topic: %w", err) // whose name may be hidden from the user
	}
	topic, err := c.Broker().Topic([]byte(q.DeadLetterTopic))
	if errors.Is(err, broker.ErrUnknownTopic) {
		d.LettersError = "the dead-letter topic " + q.DeadLetterTopic + " does not exist"
		return nil, nil
	}
	return topic, err
}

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
		return nil, withResults(err, job.Results(sources))
	}
	if err := sources.Check(job.Tally); err != nil {
		return nil, withResults(conflict("%v", err), job.Results(sources))
	}
	next := link("queue", "group", job.Group)
	if job.Unverified > 0 {
		next += "&unverified=true"
	}
	return &outcome{Group: job.Group, Records: new(int(job.Redriven)), Unverified: job.Unverified, next: next}, nil
}

var outcomeLabels = []struct {
	outcome share.Outcome
	label   string
}{
	{share.OutcomeRedriven, "Re-driven"}, {share.OutcomeUnknown, "Perhaps re-driven"}, {share.OutcomeNotReached, "Still dead"},
	{share.OutcomeNotDead, "Not dead"}, {share.OutcomeRemoved, "No longer in the log"}, {share.OutcomeNoSuchJob, "No such job"},
}

// withResults adds to the error of a re-drive what has happened to each job, unless it has reached none.
func withResults(err error, results []redrive.Result) error {
	if !slices.ContainsFunc(results, func(r redrive.Result) bool { return r.Outcome != share.OutcomeNotReached }) {
		return err
	}
	slices.SortFunc(results, func(a, b redrive.Result) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Offset, b.Offset))
	})
	jobs := map[share.Outcome][]string{}
	for _, r := range slices.Compact(results) {
		jobs[r.Outcome] = append(jobs[r.Outcome], fmt.Sprintf("%s:%d:%d", r.Topic, r.Partition, r.Offset))
	}
	for _, o := range outcomeLabels {
		if named := jobs[o.outcome]; len(named) > 0 {
			err = fmt.Errorf("%w. %s: %s", err, o.label, strings.Join(named, ", "))
		}
	}
	return err
}
