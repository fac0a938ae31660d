package console

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"ringlog/group/offsetreset"
	"ringlog/internal/base/logend"
	"ringlog/internal/base/seek"
	"ringlog/meta"
)

// resetRowsMax is how many partitions a preview lists. Its totals and Offsets cover all.
const resetRowsMax = 200

type resetPreview struct {
	Group   string     `json:"group"`
	Members int        `json:"members"`
	Rows    []resetRow `json:"partitions"`
	Count   int        `json:"partition_count"`
	// Replayed and Skipped are how many records the group will read again, and never. UpTo makes them upper bounds.
	Replayed int64 `json:"replayed"`
	Skipped  int64 `json:"skipped"`
	UpTo     bool  `json:"up_to,omitempty"`
	// Offsets is the parameter that applies exactly this preview: topic:partition:offset, separated by blanks.
	Offsets string `json:"offsets"`
	// Plan is the parameter that makes the change fail if it would differ from this preview.
	Plan    string             `json:"plan"`
	LeftOut map[string][]int32 `json:"left_out,omitempty"`
}

type resetRow struct {
	offsetreset.Row
	Replayed int64 `json:"replayed"`
	Skipped  int64 `json:"skipped"`
	Lag      int64 `json:"lag"`
}

// resetRequest reads the parameters topic, to and shift, which mean what the flags of `ringlog group reset` do.
func resetRequest(r *request) (request offsetreset.Request, err error) {
	selectors := strings.Fields(strings.ReplaceAll(strings.Join(r.form["topic"], " "), ", ", ","))
	if request.Rows, err = offsetreset.Select(selectors); err != nil {
		return request, invalid("the topic %.200v", err)
	}
	if r.text("shift") != "" {
		if r.text("to") != "" {
			return request, invalid("enter either a position or a shift")
		}
		shift, err := r.integer("shift", 0, math.MinInt64, math.MaxInt64)
		request.Shift = &shift
		return request, err
	}
	if err := r.requireNoLostPlus(lostSign, "to"); err != nil {
		return request, err
	}
	if shift, relative := offsetreset.ParseAdvance(r.text("to")); relative {
		request.Shift = &shift
		return request, nil
	}
	to, err := parsePosition(r.text("to"))
	if err != nil {
		return request, err
	}
	if to.InFuture(time.Now()) {
		return request, invalid("the position %s is in the future. A time without a zone is UTC; for the end of the log, enter end", to.At.UTC().Format(time.RFC3339))
	}
	request.To = &to
	return request, nil
}

// checkResetOffset rejects an epoch time that was entered as an offset, and would move the group to the end.
func checkResetOffset(to *seek.Position, rows []offsetreset.Row) error {
	if to == nil {
		return nil
	}
	if _, likely := to.LikelyTime(); !likely {
		return nil
	}
	var end int64
	for _, row := range rows {
		end = max(end, row.Latest)
	}
	return checkOffset(*to, end)
}

// resetDigest identifies the moves of a plan: from where, and to where.
func resetDigest(plan *offsetreset.Plan) string {
	hash := sha256.New()
	for _, row := range plan.Rows {
		fmt.Fprintln(hash, row.Topic, row.Partition, orElse(row.From, -1), row.To)
	}
	return fmt.Sprintf("%.12x", hash.Sum(nil))
}

// previewReset plans a reset of the selected partitions, or of those that the group has committed. It changes nothing.
func (c *Console) previewReset(r *request) (*resetPreview, error) {
	p := &resetPreview{Group: r.form.Get("group"), Rows: []resetRow{}}
	if r.text("to") == "" && r.text("shift") == "" {
		return p, nil
	}
	request, err := resetRequest(r)
	if err != nil {
		return nil, err
	}
	plan, members, err := c.planReset(r, request)
	if err != nil {
		return nil, err
	}
	if err := checkResetOffset(request.To, plan.Rows); err != nil {
		return nil, err
	}
	passed, err := scannedLogs{c, r}.countPassed(plan.Rows)
	if err != nil {
		return nil, err
	}
	for _, planned := range plan.Rows {
		row, walked := resetRow{Row: planned, Lag: planned.Latest - planned.To}, passed[planned.Topic][planned.Partition]
		if planned.To < planned.Passed().From {
			row.Replayed = walked.Records
		} else {
			row.Skipped = walked.Records
		}
		p.UpTo = p.UpTo || walked.Estimated
		p.Replayed, p.Skipped = p.Replayed+row.Replayed, p.Skipped+row.Skipped
		if len(p.Rows) < resetRowsMax {
			p.Rows = append(p.Rows, row)
		}
	}
	p.Members, p.Count, p.Offsets, p.LeftOut = members, len(plan.Rows), formatOffsets(plan.Rows), plan.LeftOut
	p.Plan = resetDigest(plan)
	return p, nil
}

// resetOffsets commits the offsets of a preview. Like the command, it moves one that is outside the log to the nearer end.
func (c *Console) resetOffsets(r *request) (*outcome, error) {
	var rows []offsetreset.Row
	for entry := range strings.FieldsSeq(r.form.Get("offsets")) {
		at, err := parseOffset(entry)
		if err != nil {
			return nil, err
		}
		rows = append(rows, offsetreset.Row{Topic: at.Topic, Partition: at.Partition, To: at.Offset})
	}
	id := r.form.Get("group")
	result := &outcome{Group: id, Partitions: len(rows), next: link("group", "group", id)}
	return result, c.operator(r).ResetOffsets(r.ctx, id, rows, func() (*offsetreset.Plan, error) {
		if len(rows) == 0 {
			return nil, invalid("offsets is required; take it from a preview")
		}
		plan, _, err := c.planReset(r, offsetreset.Request{Rows: rows})
		if err != nil {
			return nil, err
		}
		if previewed := r.text("plan"); previewed != "" && previewed != resetDigest(plan) {
			return nil, conflict("the group's offsets or the log have moved since the preview, so nothing was changed; preview it again")
		}
		result.Offsets = formatOffsets(plan.Rows)
		result.Command = commandToCommit(id, result.Offsets)
		for _, row := range plan.Rows {
			if row.Asked != nil {
				result.Adjusted = append(result.Adjusted, row)
			}
		}
		return plan, nil
	})
}

// resetOffsetsCommand has the offsets of the preview, since its position may mean others by now.
func resetOffsetsCommand(r *request) commandLine {
	return commandToCommit(r.form.Get("group"), r.form.Get("offsets"))
}

func commandToCommit(group, offsets string) commandLine {
	rows := strings.Fields(strings.ReplaceAll(offsets, ":", ","))
	return cli("group", "reset", "--from-file", "/dev/stdin", "--execute").operands(group).input(rows...)
}

// planReset leaves out the topics that the user may not describe. Unlike the command, it creates no group, and it
// previews an active one, whose coordinator rejects the commit.
func (c *Console) planReset(r *request, request offsetreset.Request) (plan *offsetreset.Plan, members int, err error) {
	group := offsetreset.Group{ID: r.form.Get("group"), Exists: true}
	described, err := c.requireGroup(r, group.ID)
	if err != nil {
		return nil, 0, err
	}
	for _, o := range described.Offsets {
		if r.seesTopic(o.Topic) {
			group.Add(o.Topic, o.Partition, o.Offset)
		}
	}
	request.Walk = scannedLogs{c, r}.walk
	switch plan, err = offsetreset.New(r.ctx, scannedLogs{c, r}, group, request); {
	case errors.As(err, new(offsetreset.NoPartition)):
		err = notFound("%v", err)
	case errors.Is(err, offsetreset.ErrNoOffsets):
		err = invalid("%v; name a topic", err)
	case errors.Is(err, offsetreset.ErrNoShift):
		err = invalid("%v; enter a position", err)
	case errors.Is(err, offsetreset.ErrTwice):
		err = invalid("%v", err)
	}
	return plan, len(described.Members), err
}

// scannedLogs implements offsetreset.Logs.
type scannedLogs struct {
	c *Console
	r *request
}

func (s scannedLogs) Partitions(_ context.Context, name string) (int, error) {
	if err := s.r.require(meta.OpDescribe, meta.ACLTopic, name); err != nil {
		return 0, err
	}
	topic, err := s.c.findTopic(name)
	if err != nil {
		return 0, err
	}
	return len(topic.Partitions), nil
}

func (s scannedLogs) Describe(_ context.Context, name string, partitions []int32, to seek.Position) (logs []offsetreset.Log, err error) {
	topic, err := s.c.findTopic(name)
	if err != nil {
		return nil, err
	}
	var scan scanRequest
	if to.Kind == seek.Time { // the plan places the others
		scan.From = to
	}
	for _, partition := range partitions {
		if int(partition) >= len(topic.Partitions) {
			return nil, conflict("topic %s was deleted and created again", name)
		}
		scan.Parts = append(scan.Parts, scanPart{Partition: partition, At: unplaced})
	}
	results, err := s.c.scan(s.r, topic.Topic, scan)
	for _, result := range results {
		if result.Error != "" {
			return nil, fmt.Errorf("partition %d of %s: %s", result.Partition, name, result.Error)
		}
		logs = append(logs, offsetreset.Log{Start: result.Start, End: result.End, ByTime: result.Next})
	}
	return logs, err
}

// walk implements offsetreset.Walker.
func (s scannedLogs) walk(_ context.Context, name string, walks map[int32]logend.Walk) (map[int32]logend.Walked, error) {
	topic, err := s.c.findTopic(name)
	if err != nil {
		return nil, err
	}
	scan, walked := scanRequest{Committed: true}, map[int32]logend.Walked{}
	mayRead := s.r.Allows(meta.OpRead, meta.ACLTopic, name)
	for partition, walk := range walks {
		walked[partition] = walk.Estimate()
		if mayRead && walked[partition].Estimated && int(partition) < len(topic.Partitions) {
			scan.Parts = append(scan.Parts, scanPart{Partition: partition, At: unplaced, Walk: &walk})
		}
	}
	results, err := s.c.scan(s.r, topic.Topic, scan)
	for _, result := range results {
		if result.Walked != nil {
			walked[result.Partition] = *result.Walked
		}
	}
	return walked, err
}

// countPassed counts the records that a reset passes, by topic and partition. It estimates them once its time is up.
func (s scannedLogs) countPassed(rows []offsetreset.Row) (passed map[string]map[int32]logend.Walked, err error) {
	walks := map[string]map[int32]logend.Walk{}
	passed = map[string]map[int32]logend.Walked{}
	for _, row := range rows {
		if walks[row.Topic] == nil {
			walks[row.Topic], passed[row.Topic] = map[int32]logend.Walk{}, map[int32]logend.Walked{}
		}
		walks[row.Topic][row.Partition], passed[row.Topic][row.Partition] = row.Passed(), row.Passed().Estimate()
	}
	until := time.Now().Add(countTime)
	for topic := range walks {
		if err == nil && time.Now().Before(until) {
			passed[topic], err = s.walk(s.r.ctx, topic, walks[topic])
		}
	}
	return passed, err
}

// formatOffsets returns the targets of a plan as the parameter offsets.
func formatOffsets(rows []offsetreset.Row) string {
	var offsets []string
	for _, row := range rows {
		offsets = append(offsets, fmt.Sprintf("%s:%d:%d", row.Topic, row.Partition, row.To))
	}
	return strings.Join(offsets, " ")
}

// parseOffset reads topic:partition:offset.
func parseOffset(entry string) (groupOffset, error) {
	name, numbers, _ := strings.Cut(entry, ":")
	first, second, _ := strings.Cut(numbers, ":")
	partition, badPartition := strconv.ParseUint(first, 10, 31)
	offset, badOffset := strconv.ParseUint(second, 10, 63)
	if badPartition != nil || badOffset != nil {
		return groupOffset{}, invalid("%.300q is not topic:partition:offset", entry)
	}
	return groupOffset{name, int32(partition), int64(offset)}, nil
}
