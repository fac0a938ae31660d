package console

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"slices"
	"sync"

	"ringlog/admin/clusterview"
	"ringlog/admin/schemas"
	"ringlog/broker"
	"ringlog/group/lag"
	"ringlog/group/share"
	"ringlog/meta"
)

const (
	// detailBytesMax of a key or value are shown on a record's page.
	detailBytesMax   = 64 << 10
	downloadBytesMax = 16 << 20
	recordGroupsMax  = 100
)

// recordDetail is one record, and how far it has come.
type recordDetail struct {
	Topic  string     `json:"topic"`
	Record recordRow  `json:"record"`
	Batch  batchFacts `json:"batch"`
	// AppendedFrom and AppendedUntil bound the time of the append in Unix milliseconds, or are 0. The log keeps the
	// exact time only with LogAppendTime; otherwise these are the first and the last append to the record's segment.
	AppendedFrom  int64 `json:"appended_from"`
	AppendedUntil int64 `json:"appended_until"`
	// Previous and Next are the offsets of the neighboring records, or -1.
	Previous int64        `json:"previous"`
	Next     int64        `json:"next"`
	Replicas []replicaRow `json:"replicas"`
	// Tier is off, uploaded or pending.
	Tier       string         `json:"tier"`
	Groups     []groupPassage `json:"groups"`
	GroupCount int            `json:"group_count"`
}

type replicaRow struct {
	Node   int32  `json:"node"`
	Leader bool   `json:"leader"`
	Status status `json:"status"`
}

type groupPassage struct {
	Group     string `json:"group"`
	Committed *int64 `json:"committed"`
	Passed    bool   `json:"passed"`
	// Ahead is how many offsets the group must commit to pass the record.
	Ahead int64 `json:"offsets_to_go"`
	// Job is set for a queue. Passed then means that the job is done, and Ahead counts it and the waiting jobs before it.
	Job *share.Job `json:"job,omitempty"`
}

// readRecord authorizes and reads the record that the parameters name.
func (c *Console) readRecord(r *request, bytesMax int) (*broker.Topic, *scanResult, error) {
	topic, err := c.requireTopic(r, meta.OpRead)
	if err != nil {
		return nil, nil, err
	}
	partition, badPartition := r.integer("partition", 0, 0, int64(len(topic.Partitions)-1))
	offset, badOffset := r.integer("offset", 0, 0, math.MaxInt64)
	if err := cmp.Or(badPartition, badOffset); err != nil {
		return nil, nil, err
	}
	results, err := c.scan(r, topic.Topic, scanRequest{Parts: []scanPart{{Partition: int32(partition), At: offset}},
		Limit: 1, KeyBytes: bytesMax, ValueBytes: bytesMax, Budget: 1, Trace: true, Outcomes: true})
	if err != nil {
		return nil, nil, err
	}
	switch result := &results[0]; {
	case result.Error != "":
		return nil, nil, errors.New(result.Error)
	case offset < result.Start || offset >= result.End:
		return nil, nil, notFound("offset %d is outside partition %d of %s, which starts at %d and ends before %d", offset, partition, topic.Name, result.Start, result.End)
	case len(result.Records) == 0 || result.Records[0].Offset != offset:
		return nil, nil, notFound("offset %d holds no record: it is a transaction marker, or was compacted away", offset)
	case result.Records[0].Error != "":
		return nil, nil, errors.New(result.Records[0].Error)
	default:
		return topic, result, nil
	}
}

func (c *Console) record(r *request) (*recordDetail, error) {
	topic, result, err := c.readRecord(r, schemas.RecordBytesMax+1)
	if err != nil {
		return nil, err
	}
	presenter, err := c.newPresenter(r, detailBytesMax, true)
	if err != nil {
		return nil, err
	}
	var calls sync.WaitGroup
	var logs []clusterview.Partition
	var standings []lag.Standing
	gather(&calls, r, &logs, c.partitionsOf(topic.Name))
	gather(&calls, r, &standings, func(ctx context.Context) ([]lag.Standing, []clusterview.Missing) {
		return c.View.PartitionLag(ctx, topic.Name, result.Partition)
	})
	found := &result.Records[0]
	d := &recordDetail{Topic: topic.Name, Record: presenter.row(result.Partition, found), Batch: found.Batch,
		AppendedFrom: result.Appended[0], AppendedUntil: result.Appended[1], Tier: "off", Groups: []groupPassage{}}
	calls.Wait()
	if found.Batch.LogAppendTime {
		d.AppendedFrom, d.AppendedUntil = found.Timestamp, found.Timestamp
	}
	d.Record.Transaction = found.outcome()
	if remote := r.image.RemoteLog(topic.ID, result.Partition); remote.Start <= found.Offset && found.Offset < remote.End {
		d.Tier = "uploaded"
	} else if topic.Config.Tier.Enabled {
		d.Tier = "pending"
	}
	var reported []clusterview.Replica
	if int(result.Partition) < len(logs) {
		reported = logs[result.Partition].Replicas
	}
	d.addReplicas(&topic.Partitions[result.Partition], reported)
	d.addGroups(standings, r.seesGroup)
	c.addJobs(r, topic.Topic, d)
	d.Previous = c.neighbor(r, topic.Topic, result, true)
	d.Next = c.neighbor(r, topic.Topic, result, false)
	return d, nil
}

// neighbor returns the offset of the record before or after the one that was read, or -1. It passes over transaction
// markers and compacted offsets. If the scan fails, it returns the next offset that may hold a record.
func (c *Console) neighbor(r *request, topic *meta.Topic, read *scanResult, backward bool) int64 {
	found := *read
	found.Next = read.Records[0].Offset + int64(oneIf(!backward))
	if found.remaining(backward, 0) == 0 {
		return -1
	}
	results, err := c.scan(r, topic, scanRequest{Parts: []scanPart{{Partition: read.Partition, At: found.Next}}, Backward: backward, Limit: 1, Budget: tailBytesMax})
	if err == nil && results[0].Error == "" {
		if found = results[0]; len(found.Records) > 0 {
			return found.Records[0].Offset
		}
	}
	if found.remaining(backward, 0) == 0 {
		return -1
	}
	return found.Next - int64(oneIf(backward))
}

func (d *recordDetail) addReplicas(p *meta.Partition, reported []clusterview.Replica) {
	for _, node := range p.Replicas {
		row := replicaRow{node, node == p.Leader, status{"holds it", good}}
		switch i := slices.IndexFunc(reported, func(r clusterview.Replica) bool { return r.Node == node }); {
		case i < 0:
			row.Status = status{"not responding", critical}
		case d.Record.Offset < reported[i].LocalStart:
			row.Status = status{"deleted locally", neutral}
		case d.Record.Offset >= reported[i].End && !slices.Contains(p.ISR, node): // the ISR has every readable record, even if its report is older
			row.Status = status{"not copied yet", warning}
		}
		d.Replicas = append(d.Replicas, row)
	}
}

// addGroups lists first the groups that have not passed the record.
func (d *recordDetail) addGroups(standings []lag.Standing, visible func(string) bool) {
	for i := range standings {
		if s := &standings[i]; visible(s.Group) {
			ahead := max(0, d.Record.Offset+1-orElse(s.Committed, orElse(s.Start, 0)))
			d.Groups = append(d.Groups, groupPassage{Group: s.Group, Committed: s.Committed, Passed: s.Committed != nil && ahead == 0, Ahead: ahead})
		}
	}
	slices.SortFunc(d.Groups, func(a, b groupPassage) int {
		return cmp.Or(cmp.Compare(b.Ahead, a.Ahead), cmp.Compare(a.Group, b.Group))
	})
	d.GroupCount, d.Groups = len(d.Groups), d.Groups[:min(len(d.Groups), recordGroupsMax)]
}

// Appended says when the broker appended the record, as exactly as the log knows.
func (d *recordDetail) Appended() string {
	switch {
	case d.AppendedUntil <= 0:
		return "unknown; the segment is not on the leader's disk"
	case d.AppendedFrom == d.AppendedUntil:
		return formatMillis(d.AppendedFrom) + " UTC"
	}
	return "between " + formatMillis(d.AppendedFrom) + " and " + formatMillis(d.AppendedUntil) + " UTC"
}

// Download returns the address of the bytes of the key or the value.
func (d *recordDetail) Download(part string) string {
	return apiPrefix + link("record-data", "topic", d.Topic, "partition", d.Record.Partition, "offset", d.Record.Offset, "part", part)[len(uiPrefix):]
}

// download sends a key or value unchanged, as an attachment so that no browser interprets it.
func (c *Console) download(w http.ResponseWriter, raw *http.Request) {
	r, end, err := c.begin(w, raw)
	defer end()
	var topic *broker.Topic
	var result *scanResult
	if err == nil {
		r.results.memory = c.downloadMemory
		topic, result, err = c.readRecord(r, downloadBytesMax)
	}
	if err != nil {
		c.rejectDownload(w, raw, err)
		return
	}
	found, part := &result.Records[0], cmp.Or(r.text("part"), "value")
	switch data, known := map[string]excerpt{"key": found.Key, "value": found.Value}[part]; {
	case !known:
		c.rejectDownload(w, raw, invalid("part must be key or value"))
	case data.Size < 0:
		c.rejectDownload(w, raw, notFound("the %s is null", part))
	case data.Size > len(data.Data):
		c.rejectDownload(w, raw, invalid("the %s is larger than %d MiB; use ringlog consume", part, downloadBytesMax>>20))
	default:
		w.Header().Set("Content-Type", "application/octet-stream")
		w.Header().Set("Content-Disposition", fmt.Sprintf(`attachment; filename="%s-%d-%d-%s.bin"`, topic.Name, result.Partition, found.Offset, part))
		_, _ = w.Write(data.Data) // fails only if the client has left
	}
}
