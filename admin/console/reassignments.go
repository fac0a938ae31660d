package console

import (
	"slices"

	"ringlog/meta"
)

type reassignmentRow struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	From      []int32 `json:"from"`
	To        []int32 `json:"to"`
	// Bytes is the size of the largest replica, and Copied the share of it that the slowest new replica has.
	Bytes  int64   `json:"bytes"`
	Copied float64 `json:"copied"`
	// WaitingFor are the new replicas that are not in sync.
	WaitingFor []int32 `json:"waiting_for"`
}

type brokerPlacement struct {
	Node     int32 `json:"node"`
	Fenced   bool  `json:"fenced"`
	Replicas int   `json:"replicas"`
	Leaders  int   `json:"leaders"`
	// Preferred counts the partitions of which it is the first replica.
	Preferred int `json:"preferred"`
}

type reassignmentsPage struct {
	*rowList[reassignmentRow]
	Brokers []*brokerPlacement `json:"brokers"`
}

func (c *Console) reassignments(r *request) (*reassignmentsPage, error) {
	if err := r.requireCluster(meta.OpDescribe); err != nil {
		return nil, err
	}
	page, byNode := new(reassignmentsPage), map[int32]*brokerPlacement{}
	for _, b := range r.image.Brokers() {
		byNode[b.ID] = &brokerPlacement{Node: b.ID, Fenced: b.Fenced}
		page.Brokers = append(page.Brokers, byNode[b.ID])
	}
	var rows []reassignmentRow
	for topic, p := range r.image.Partitions() {
		for i, node := range p.Replicas {
			if b := byNode[node]; b != nil {
				b.Replicas, b.Leaders, b.Preferred = b.Replicas+1, b.Leaders+oneIf(node == p.Leader), b.Preferred+oneIf(i == 0)
			}
		}
		if p.Reassigning() && r.seesTopic(topic.Name) {
			waiting := slices.DeleteFunc(slices.Clone(p.Target), func(node int32) bool { return slices.Contains(p.ISR, node) })
			rows = append(rows, reassignmentRow{Topic: topic.Name, Partition: p.ID, From: p.Original, To: p.Target, WaitingFor: waiting})
		}
	}
	var err error
	if page.rowList, err = listOf(r, rows); err != nil || len(page.Rows) == 0 {
		return page, err
	}
	return page, c.measureReassignments(r, page.Rows)
}

func (c *Console) measureReassignments(r *request, rows []reassignmentRow) error {
	type place struct {
		topic           string
		partition, node int32
	}
	found, err := c.allDisks(r)
	sizes := map[place]int64{}
	for _, d := range found {
		for _, replica := range d.Replicas {
			at := place{replica.Topic, replica.Partition, d.Broker}
			sizes[at] = max(sizes[at], replica.Bytes)
		}
	}
	for i := range rows {
		row := &rows[i]
		for _, node := range row.From {
			row.Bytes = max(row.Bytes, sizes[place{row.Topic, row.Partition, node}])
		}
		copied := row.Bytes
		for _, node := range row.WaitingFor {
			copied = min(copied, sizes[place{row.Topic, row.Partition, node}])
		}
		row.Copied = float64(copied) / float64(max(row.Bytes, 1))
	}
	return err
}
