package broker

import (
	"context"
	"errors"
	"slices"
	"time"

	"ringlog/broker/internal/node"
	"ringlog/engine"
	"ringlog/meta"
	"ringlog/replication"
)

// offlineDisksInterval is how often a broker compares its disks with the metadata.
const offlineDisksInterval = time.Second

// reportOfflineDisks records in the metadata which replicas are on offline disks, or have withdrawn because they cannot
// store. Others then lead, and every broker can tell clients.
func (b *Broker) reportOfflineDisks() {
	if !b.reportsOfflineLogs() {
		return
	}
	for ticks, open := time.Tick(offlineDisksInterval), true; open; open = node.Receive(b.closing, ticks) {
		_, _ = b.listOfflineLogs(b.closing, nil) // the next round repeats it
	}
}

// reportsOfflineLogs is false if the broker is not registered, or is standalone with one disk.
func (b *Broker) reportsOfflineLogs() bool {
	_, registered := b.Image().Broker(b.options.NodeID)
	return registered && (len(b.node.Disks()) > 1 || b.options.Cluster != nil)
}

// listOfflineLogs brings the metadata up to date, with further logs, and returns the index from which it is. Those
// logs then stay listed until they can store again.
func (b *Broker) listOfflineLogs(ctx context.Context, further []meta.LogID) (index uint64, err error) {
	if !b.reportsOfflineLogs() {
		return b.Image().Index, nil
	}
	release, err := b.takeOfflineLogsTurn(ctx)
	if err != nil {
		return 0, err
	}
	defer release()
	image := b.Image() // read first: replication has then seen every log that it lists
	self, _ := image.Broker(b.options.NodeID)
	logs := slices.Concat(b.logsOnOfflineDisks(), b.withdrawnLogs(), further)
	if self == nil || image.ListsOfflineLogs(self.ID, logs) {
		return image.Index, nil
	}
	defer b.depart(logs)()
	result, err := b.node.ProposeWithin(ctx, node.ProposalTimeout, meta.ReportOfflineLogs{Broker: self.ID, BrokerEpoch: self.Epoch, Logs: logs})
	applied, _ := result.(meta.Applied)
	return applied.Index, err
}

// takeOfflineLogsTurn waits for the report in flight, and holds back further ones until release is called.
func (b *Broker) takeOfflineLogsTurn(ctx context.Context) (release func(), err error) {
	select {
	case b.offlineLogsTurn <- struct{}{}:
		return func() { <-b.offlineLogsTurn }, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// depart keeps the leaders of logs from acknowledging alone. Call done when the request to list them has returned.
func (b *Broker) depart(logs []meta.LogID) (done func()) {
	service := b.replication.Load()
	if service == nil {
		return func() {}
	}
	listed := make(map[meta.LogID]bool, len(logs))
	for _, log := range logs {
		listed[log] = true
	}
	ends := make(map[*replication.Node]func())
	service.Each(func(n *replication.Node) { ends[n] = n.Depart(listed) })
	return func() {
		service.Each(func(n *replication.Node) { ends[n]() })
	}
}

func (b *Broker) logsOnOfflineDisks() (logs []meta.LogID) {
	disks := b.node.Disks()
	if !slices.ContainsFunc(disks, func(d engine.DiskStatus) bool { return d.Err != nil }) {
		return nil
	}
	for topic, p := range b.node.Partitions() {
		at := &topic.Logs()[p.ID]
		if errors.Is(at.Err, engine.ErrDiskOffline) || b.node.Hosts(p) && !at.Deferred && disks[b.node.DiskOf(b.node.LogID(p))].Err != nil {
			logs = append(logs, meta.LogID(b.node.LogID(p)))
		}
	}
	return logs
}

func (b *Broker) withdrawnLogs() (logs []meta.LogID) {
	if service := b.replication.Load(); service != nil {
		service.Each(func(n *replication.Node) { logs = append(logs, n.Withdrawn()...) })
	}
	return logs
}
