package console

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"ringlog/broker"
	"ringlog/group"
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
	// Replayed and Skipped are how many offsets the group will read again, and never.
	Replayed int64 `json:"replayed"`
	Skipped  int64 `json:"skipped"`
	// Offsets is the parameter that applies exactly this preview: topic:partition:offset, separated by blanks.
	Offsets string `json:"offsets"`
}

type resetRow struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	From      *int64 `json:"from"`
	To        int64  `json:"to"`
	Replayed  int64  `json:"replayed"`
	Skipped   int64  `json:"skipped"`
	Lag       int64  `json:"lag"`
}

// previewReset places "to" in the partitions that the group has committed, or in all of one topic. It changes nothing.
func (c *Console) previewReset(r *request) (*resetPreview, error) {
	p := &resetPreview{Group: r.form.Get("group"), Rows: []resetRow{}}
	if r.text("to") == "" {
		return p, nil
	}
	described, err := c.requireGroup(r, p.Group)
	if err != nil {
		return nil, err
	}
	to, err := seek.Parse(r.text("to"), time.Now())
	if err != nil {
		return nil, invalid("the position %.200v", err)
	}
	committed := map[string]map[int32]*int64{}
	if r.text("topic") != "" {
		topic, err := c.requireTopic(r, meta.OpDescribe)
		if err != nil {
			return nil, err
		}
		committed[topic.Name] = map[int32]*int64{}
		for i := range topic.Partitions {
			committed[topic.Name][int32(i)] = nil
		}
	}
	for _, o := range described.Offsets {
		if committed[o.Topic] == nil && r.text("topic") == "" && r.seesTopic(o.Topic) {
			committed[o.Topic] = map[int32]*int64{}
		}
		if committed[o.Topic] != nil {
			committed[o.Topic][o.Partition] = &o.Offset
		}
	}
	if len(committed) == 0 {
		return nil, invalid("the group has no committed offsets; name a topic")
	}
	p.Members = len(described.Members)
	var offsets []string
	for _, name := range slices.Sorted(maps.Keys(committed)) {
		rows, err := c.placeReset(r, name, committed[name], to)
		if err != nil {
			return nil, err
		}
		for _, row := range rows {
			p.Replayed, p.Skipped, offsets = p.Replayed+row.Replayed, p.Skipped+row.Skipped, append(offsets, fmt.Sprintf("%s:%d:%d", name, row.Partition, row.To))
		}
		p.Rows = append(p.Rows, rows[:min(len(rows), resetRowsMax-len(p.Rows))]...)
	}
	p.Count, p.Offsets = len(offsets), strings.Join(offsets, " ")
	return p, nil
}

func (c *Console) placeReset(r *request, name string, committed map[int32]*int64, to seek.Position) (rows []resetRow, err error) {
	topic, err := c.findTopic(name)
	if err != nil {
		return nil, err
	}
	scan := scanRequest{From: to}
	for i := range int32(len(topic.Partitions)) {
		if _, selected := committed[i]; selected {
			scan.Parts = append(scan.Parts, scanPart{Partition: i, At: unplaced})
		}
	}
	results, err := c.scan(r, topic.Topic, scan)
	for _, result := range results {
		if result.Error != "" {
			return nil, fmt.Errorf("partition %d of %s: %s", result.Partition, name, result.Error)
		}
		from := committed[result.Partition]
		moved := result.Next - min(max(orElse(from, result.Next), result.Start), result.End)
		rows = append(rows, resetRow{name, result.Partition, from, result.Next, max(0, -moved), max(0, moved), result.End - result.Next})
	}
	return rows, err
}

type commitRequest struct {
	Group   []byte
	Offsets []groupOffset
}

// resetOffsets commits the offsets of a preview. Like OffsetCommit it needs Read on the group and the topics.
func (c *Console) resetOffsets(r *request) (*outcome, error) {
	id := r.form.Get("group")
	if err := r.requireChange(meta.OpRead, meta.ACLGroup, id); err != nil {
		return nil, err
	}
	commit, topics := commitRequest{Group: []byte(id)}, map[string]*broker.Topic{}
	for entry := range strings.FieldsSeq(r.form.Get("offsets")) {
		at, err := c.requireOffset(r, entry, topics)
		if err != nil {
			return nil, err
		}
		commit.Offsets = append(commit.Offsets, at)
	}
	if len(commit.Offsets) == 0 {
		return nil, invalid("offsets is required; take it from a preview")
	}
	described, err := c.requireGroup(r, id)
	if err != nil {
		return nil, err
	}
	rejection, err := ask(r, c.commitQuery, described.coordinator, commit)
	if rejection != "" {
		err = conflict("%s", rejection)
	}
	return &outcome{Group: id, Partitions: len(commit.Offsets), next: link("group", "group", id)}, err
}

// requireOffset parses topic:partition:offset. It authorizes a change that needs Read on the topic, once for each of topics.
func (c *Console) requireOffset(r *request, entry string, topics map[string]*broker.Topic) (at groupOffset, err error) {
	name, numbers, _ := strings.Cut(entry, ":")
	first, second, _ := strings.Cut(numbers, ":")
	partition, badPartition := strconv.ParseUint(first, 10, 31)
	offset, badOffset := strconv.ParseUint(second, 10, 63)
	if badPartition != nil || badOffset != nil {
		return at, invalid("%.300q is not topic:partition:offset", entry)
	}
	if topics[name] == nil {
		if err = r.requireChange(meta.OpRead, meta.ACLTopic, name); err == nil {
			topics[name], err = c.findTopic(name)
		}
	}
	if err == nil && int(partition) >= len(topics[name].Partitions) {
		err = notFound("topic %s has no partition %d", name, partition)
	}
	return groupOffset{name, int32(partition), int64(offset)}, err
}

// serveCommit returns why the group rejects the commit, or "".
func (c *Console) serveCommit(ctx context.Context, q commitRequest) (string, error) {
	image := c.Broker().Image()
	commit := &group.OffsetCommit{GroupID: string(q.Group), Generation: -1, MemberEpochs: true, ImageIndex: image.Index, RetentionMillis: -1}
	for _, o := range q.Offsets {
		if n := len(commit.Topics); n == 0 || commit.Topics[n-1].Topic != o.Topic {
			topic, ok := image.Topic(o.Topic)
			if !ok {
				return "topic " + o.Topic + " was deleted", nil
			}
			commit.Topics = append(commit.Topics, group.OffsetCommitTopic{Topic: topic.Name, ID: topic.ID})
		}
		topic := &commit.Topics[len(commit.Topics)-1]
		topic.Partitions = append(topic.Partitions, group.OffsetCommitPartition{Partition: o.Partition, Offset: o.Offset, LeaderEpoch: -1})
	}
	committed, err := broker.AskGroup[*group.OffsetCommitted](ctx, c.Broker(), commit.GroupID, commit)
	if err != nil {
		return "", err
	}
	for _, topic := range committed.Topics {
		for _, p := range topic.Partitions {
			err = cmp.Or(err, p.Err)
		}
	}
	if errors.Is(err, group.ErrUnknownMember) || errors.Is(err, group.ErrRebalanceInProgress) {
		return "the group has active members, which would overwrite the offsets; stop them first", nil
	}
	return "", err
}
