package console

import (
	"cmp"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/clusterview"
	"ringlog/admin/disks"
	"ringlog/cluster/rpc"
	"ringlog/internal/adminwire"
	"ringlog/meta"
)

// diskRow is a disk without the names of its replicas.
type diskRow struct {
	disks.Disk
	Count    int   `json:"replica_count"`
	Bytes    int64 `json:"log_bytes"`
	Arriving int   `json:"arriving"`
	Damaged  int   `json:"damaged"`
	// Alone says that the broker has no other disk.
	Alone bool `json:"-"`
}

// UsedShare is the part of the file system that is not free.
func (d diskRow) UsedShare() float64 { return 1 - float64(d.UsableBytes)/float64(max(d.TotalBytes, 1)) }

func diskRows(found []disks.Disk) (rows []diskRow) {
	for _, d := range found {
		row := diskRow{Disk: d, Bytes: d.LogBytes()}
		row.Alone = !slices.ContainsFunc(found, func(other disks.Disk) bool { return other.Broker == d.Broker && other.Path != d.Path })
		for _, replica := range d.Replicas {
			row.Count, row.Arriving = row.Count+oneIf(!replica.Future), row.Arriving+oneIf(replica.Future)
		}
		for _, damage := range d.Damage {
			row.Damaged += oneIf(damage.State != adminwire.DamageRepaired)
		}
		row.Replicas, row.Damage = nil, nil
		rows = append(rows, row)
	}
	return rows
}

// allDisks notes the brokers that do not respond.
func (c *Console) allDisks(r *request) (found []disks.Disk, _ error) {
	var nodes []int32
	for _, b := range r.image.Brokers() {
		if b.Fenced {
			r.note([]clusterview.Missing{{Node: b.ID, Reason: clusterview.Fenced}})
		} else {
			nodes = append(nodes, b.ID)
		}
	}
	err := c.withClient(r.ctx, c.operator(r), func(ctx context.Context, client *kgo.Client) error {
		ctx, cancel := context.WithTimeout(ctx, r.peerTimeout)
		defer cancel()
		byNode, failures := rpc.Each(nodes, func(node int32) ([]disks.Disk, error) { return disks.List(ctx, client, node) })
		for _, node := range nodes {
			if found = append(found, byNode[node]...); failures[node] != nil {
				r.note([]clusterview.Missing{clusterview.MissingFor(node, failures[node])})
			}
		}
		return nil
	})
	return found, err
}

func (c *Console) disks(r *request) (*rowList[diskRow], error) {
	if err := r.requireCluster(meta.OpDescribe); err != nil {
		return nil, err
	}
	found, err := c.allDisks(r)
	if err != nil {
		return nil, err
	}
	return listOf(r, diskRows(found))
}

// runningBroker returns the parameter node.
func (r *request) runningBroker() (int32, error) {
	node, err := r.requiredNumber("node")
	if b, found := r.image.Broker(node); err == nil && (!found || b.Fenced) {
		err = notFound("broker %d is fenced or not registered", node)
	}
	return node, err
}

// onBroker runs a query of the disks of the broker that the request names.
func (c *Console) onBroker(r *request, query func(context.Context, disks.Mover) error) error {
	if err := r.requireCluster(meta.OpDescribe); err != nil {
		return err
	}
	node, err := r.runningBroker()
	if err != nil {
		return err
	}
	return c.withClient(r.ctx, c.operator(r), func(ctx context.Context, client *kgo.Client) error { return query(ctx, diskMover(client, node)) })
}

func (c *Console) describeDisks(r *request) (found []disks.Disk, _ error) {
	err := c.onBroker(r, func(ctx context.Context, m disks.Mover) (err error) {
		found, err = disks.Describe(ctx, m.Broker, m.ID, true)
		return err
	})
	return found, err
}

func (c *Console) brokerDisks(r *request) (*rowList[diskRow], error) {
	found, err := c.describeDisks(r)
	if err != nil {
		return nil, err
	}
	return listOf(r, diskRows(found))
}

type diskPage struct {
	*rowList[disks.Replica]
	Disk diskRow `json:"disk"`
}

// disk lists the replicas on one disk: those that are arriving, then the largest.
func (c *Console) disk(r *request) (*diskPage, error) {
	found, err := c.describeDisks(r)
	if err != nil {
		return nil, err
	}
	at := slices.IndexFunc(found, func(d disks.Disk) bool { return d.Path == r.text("disk") })
	if at < 0 {
		return nil, notFound("the broker has no disk %q", printable(r.text("disk")))
	}
	page, matches := &diskPage{Disk: diskRows(found)[at]}, r.matcher()
	replicas := slices.DeleteFunc(found[at].Replicas, func(replica disks.Replica) bool { return !matches(replica.Topic) || !r.seesTopic(replica.Topic) })
	slices.SortStableFunc(replicas, func(a, b disks.Replica) int {
		return cmp.Or(oneIf(b.Future)-oneIf(a.Future), cmp.Compare(b.Bytes, a.Bytes))
	})
	page.rowList, err = listOf(r, replicas)
	return page, err
}
