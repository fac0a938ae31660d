package console

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strings"
	"time"

	"ringlog/broker/mirror"
	"ringlog/internal/base/hostport"
	"ringlog/internal/base/units"
)

const cutoverWaitMax = time.Hour

// mirrorChange is a subcommand of `ringlog mirror`. Its parameters have the names of the flags.
type mirrorChange struct{ op mirror.Op }

func mirrorPage(op mirror.Op, title string) *page {
	m := mirrorChange{op}
	return operates(&page{Name: string(op) + "-mirror", Title: title, command: m.command}, altersCluster(m.prepare))
}

func (m mirrorChange) configures() bool { return m.op == mirror.OpCreate || m.op == mirror.OpSet }
func (m mirrorChange) cutsOver() bool   { return m.op == mirror.OpPromote || m.op == mirror.OpFailover }
func (m mirrorChange) discards(r *request) bool {
	return m.op == mirror.OpResync || m.op == mirror.OpDelete && r.flag("discard")
}

// MirrorSource returns the parameter source if it is a list of addresses. Anything else could hold a password.
func (r *request) MirrorSource() string {
	if _, err := mirror.ParseSource([]string{r.text("source")}); err != nil {
		return ""
	}
	return r.text("source")
}

func (m mirrorChange) command(r *request) commandLine {
	line, flags := cli("mirror", string(m.op)), []string{"topics"}
	switch {
	case m.op == mirror.OpResync && r.text("topics") == "":
		return ""
	case m.configures():
		line, flags = line.option("--source", r.MirrorSource()), append(flags, "groups", "throttle", "interval", "replication-factor")
		line = line.when(r.flag("no-groups"), "--groups", "")
	case m.op == mirror.OpPromote:
		line, flags = line.when(r.flag("accept-gaps"), "--accept-gaps"), append(flags, "exclude-groups", "give-up-after")
	case m.op == mirror.OpFailover:
		flags = append(flags, "give-up-after")
	}
	for _, flag := range flags {
		line = line.option("--"+flag, r.text(flag))
	}
	return line.when(m.discards(r), "--discard").operands(r.text("mirror"))
}

func (m mirrorChange) request(r *request) (q mirror.Request, err error) {
	if q = (mirror.Request{Op: m.op, Name: r.text("mirror"), Discard: m.discards(r)}); q.Name == "" {
		return q, invalid("the mirror's name is required")
	}
	if err := r.requireNoLostPlus(lostRepetition, "topics", "groups", "exclude-groups"); err != nil {
		return q, err
	}
	if m.configures() {
		err = readMirrorSettings(r, &q)
		return q, err
	}
	if q.Select = r.text("topics"); m.op == mirror.OpPromote {
		q.AcceptGaps, q.ExcludeGroups = r.flag("accept-gaps"), r.text("exclude-groups")
	}
	switch {
	case m.op == mirror.OpResync && q.Select == "":
		err = invalid("topics is required, so that a resync deletes only the topics that you chose")
	case q.Discard:
		err = r.confirmLoss(q.Name, "this deletes mirrored records, which may be their only copy")
	case q.AcceptGaps || m.op == mirror.OpFailover:
		err = r.confirmLoss(q.Name, "this gives up the records that were not copied")
	case q.ExcludeGroups != "":
		err = r.confirmLoss(q.Name, "this leaves the offsets of groups behind")
	}
	return q, err
}

// readMirrorSettings leaves out the settings whose parameters are empty.
func readMirrorSettings(r *request, q *mirror.Request) error {
	if source := r.text("source"); source != r.MirrorSource() {
		return invalid("the source must be a list of host:port; credentials belong in the files of %s", mirror.FilesSetting)
	} else if source != "" {
		q.Source = hostport.Split(source)
	}
	if text := r.text("topics"); text != "" {
		q.TopicPattern = &text
	}
	switch text, none := r.text("groups"), r.flag("no-groups"); {
	case text != "" && none:
		return invalid("give either groups or no-groups")
	case text != "" || none:
		q.GroupPattern = &text
	}
	if text := r.text("throttle"); text != "" {
		rate, err := units.BytesPerSecond(text)
		if q.BytesPerSecond = &rate; err != nil {
			return invalid("throttle: %v", err)
		}
	}
	if text := r.text("interval"); text != "" {
		interval, err := units.Duration(text)
		if q.IntervalMillis = new(interval.Milliseconds()); err != nil {
			return invalid("interval: %v", err)
		}
	}
	replicas, err := r.integer("replication-factor", 0, 1, math.MaxInt16)
	if replicas > 0 {
		q.ReplicationFactor = new(int16(replicas))
	}
	return err
}

var mirrorStatuses = map[mirror.Failure]int{mirror.FailureInvalid: http.StatusBadRequest, mirror.FailureNotFound: http.StatusNotFound}

func (m mirrorChange) prepare(r *request) (*task, error) {
	limit, err := units.Duration(cmp.Or(r.text("give-up-after"), "2m"))
	if err != nil || limit > cutoverWaitMax {
		return nil, invalid("give-up-after must be a duration of at most 1h")
	}
	q, err := m.request(r)
	return &task{run: func(ctx context.Context, t *taskRun) (string, error) {
		send := func() (mirror.Response, error) { return mirror.Send(ctx, t.client, q) }
		response, err := mirror.AwaitCutover(ctx, limit, send, func(obstacle string) { t.progress("Waiting: " + obstacle + ".") })
		if err != nil {
			return "", fmt.Errorf("the change was not confirmed, so check the mirror's state: %w", err)
		}
		return m.report(t, response)
	}}, err
}

func (m mirrorChange) report(t *taskRun, response mirror.Response) (string, error) {
	for _, note := range response.Notes {
		t.warn(note)
	}
	switch {
	case response.Error != "":
		return "", &failure{cmp.Or(mirrorStatuses[response.Failure], http.StatusConflict), response.Error}
	case len(response.Obstacles) > 0:
		return "", conflict("not promoted: %s", strings.Join(response.Obstacles, "; "))
	case len(response.Missed) > 0:
		return "", conflict("the topics are writable, but may be incomplete: %s", strings.Join(response.Missed, "; "))
	case m.op == mirror.OpDelete:
		return "Deleted.", nil
	case len(response.Mirrors) == 0:
		return "The change was made.", nil
	case m.cutsOver():
		return m.reportCutover(t, &response.Mirrors[0]), nil
	}
	return fmt.Sprintf("The change was made. State afterwards: %s.", response.Mirrors[0].State), nil
}

func (m mirrorChange) reportCutover(t *taskRun, status *mirror.Status) string {
	if status.GroupPattern == "" {
		t.warn("Group offsets were not copied, so consumers start where auto.offset.reset says.")
	}
	t.Columns = []string{"Partition", "Mirrored up to", "Lost", "Aborted transactions", "Last known lag"}
	if m.op == mirror.OpPromote {
		t.Columns = t.Columns[:3]
	}
	for _, topic := range status.Topics {
		for _, p := range topic.Partitions {
			name, end := fmt.Sprintf("%s-%d", topic.Name, p.Partition), fmt.Sprint(p.End)
			if p.DivergedAt != nil {
				end = fmt.Sprint("diverged at or before ", *p.DivergedAt)
			}
			cells := []string{name, end, formatCount(p.LostRecords), formatCount(p.Aborted), formatCount(p.LastKnownLag)}
			if t.row(cells[:len(t.Columns)]...); p.Detail != "" {
				t.warn(name + ": " + p.Detail)
			}
		}
	}
	if m.op == mirror.OpPromote {
		return "Promoted " + plural(len(status.Topics), "topic") + ". Every partition ends where the source's does."
	}
	for _, note := range status.Notes {
		if !slices.Contains(t.Warnings, note) {
			t.warn(note)
		}
	}
	if status.GroupPattern != "" {
		t.warn("Consumers repeat what they processed since the last copy of group offsets.")
	}
	return "Failed over " + plural(len(status.Topics), "topic") + ". The last known lag is lost, and so is whatever the source received after the last contact."
}
