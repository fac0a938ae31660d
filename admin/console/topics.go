package console

import (
	"slices"

	"ringlog/admin/clusterview"
	"ringlog/meta"
)

type topicRow struct {
	Name       string `json:"name"`
	Internal   bool   `json:"internal"`
	Tiered     bool   `json:"tiered"`
	Mirrored   bool   `json:"mirrored"`
	Compacted  bool   `json:"compacted"`
	Partitions int    `json:"partitions"`
	Replicas   int    `json:"replication_factor"`
	// Status is that of the worst partition.
	Status status `json:"status"`
	clusterview.Topic
}

func (c *Console) newTopicRow(image *meta.Image, topic *meta.Topic, usage clusterview.Topic) topicRow {
	row := topicRow{Name: topic.Name, Internal: topic.Internal, Tiered: topic.Tiered(), Mirrored: topic.ReadOnly(), Partitions: len(topic.Partitions), Replicas: topic.ReplicationFactor(),
		Compacted: c.Broker().Defaults().Topic(topic).Compact, Status: inSync, Topic: usage}
	for i := range topic.Partitions {
		if s := partitionStatus(image, &topic.Partitions[i]); s.rank() < row.Status.rank() {
			row.Status = s
		}
	}
	return row
}

// topicRows returns the topics that the user may describe, by name.
func (c *Console) topicRows(r *request) []topicRow {
	usage, missing := c.View.Topics(r.ctx)
	r.note(missing)
	rows := make([]topicRow, 0, r.image.TopicCount())
	for topic := range r.image.Topics() {
		if r.seesTopic(topic.Name) {
			rows = append(rows, c.newTopicRow(r.image, topic, usage[topic.Name]))
		}
	}
	return rows
}

type topicList struct {
	Topics  []topicRow `json:"topics"`
	Listing listing    `json:"listing"`
}

var topicOrders = orders[topicRow]{
	"name":       by(func(t topicRow) string { return t.Name }),
	"status":     by(func(t topicRow) int { return t.Status.rank() }),
	"partitions": by(func(t topicRow) int { return t.Partitions }),
	"rate":       by(func(t topicRow) float64 { return t.RecordsIn }),
	"in":         by(func(t topicRow) float64 { return t.BytesIn }),
	"out":        by(func(t topicRow) float64 { return t.BytesOut }),
	"records":    by(func(t topicRow) int64 { return t.Records }),
	"size":       by(func(t topicRow) int64 { return t.StoredBytes }),
}

func (c *Console) topics(r *request) (list *topicList, err error) {
	matches, internal := r.matcher(), r.flag("internal")
	rows := slices.DeleteFunc(c.topicRows(r), func(t topicRow) bool { return t.Internal && !internal || !matches(t.Name) })
	list = new(topicList)
	list.Topics, list.Listing, err = paginate(r, rows, "name", topicOrders)
	return list, err
}
