package console

import (
	"fmt"
	"math"
	"slices"
	"sync"

	"ringlog/internal/admin/clusterview"
	"ringlog/internal/base/features"
	"ringlog/meta"
)

type brokerPage struct {
	brokerRow
	Problems []problem `json:"problems"`
}

// brokerDetail shows the broker of the parameter node, by default this one.
func (c *Console) brokerDetail(r *request) (*brokerPage, error) {
	if err := r.requireCluster(meta.OpDescribe); err != nil {
		return nil, err
	}
	self := c.Broker().NodeID()
	node, err := r.integer("node", int64(self), 0, math.MaxInt32)
	if err != nil {
		return nil, err
	}
	var (
		calls   sync.WaitGroup
		reports []clusterview.Broker
		all     overview
	)
	gather(&calls, r, &reports, c.View.Brokers)
	calls.Wait()
	all.addBrokers(r, self, reports)
	at := slices.IndexFunc(all.Brokers, func(b brokerRow) bool { return int64(b.Node) == node })
	if at < 0 {
		return nil, notFound("there is no broker %d", node)
	}
	page := &brokerPage{all.Brokers[at], []problem{}}
	if page.Report != nil {
		page.Problems = append(page.Problems, brokerProblems(page.brokerRow)...)
	}
	return page, nil
}

// OfflineDisks counts the broker's disks that have failed or are missing.
func (b brokerRow) OfflineDisks() (count int) {
	for _, d := range b.Report.Disks {
		count += oneIf(d.State == features.DiskOffline)
	}
	return count
}

// diskProblems judges each disk, because a broker's total can hide a full one.
func diskProblems(b brokerRow) (found []problem) {
	remedy, where := "Add space, shorten the retention of the largest topics, or move replicas with `ringlog cluster balance`.", link("topics", "sort", "-size")
	several := len(b.Report.Disks) > 1
	if several {
		remedy, where = "Add space, shorten the retention of the largest topics, or move replicas to another disk: see `ringlog disk --help`.", link("broker", "node", b.Node)
	}
	for _, d := range b.Report.Disks {
		name := fmt.Sprintf("The disk of broker %d", b.Node)
		if several {
			name = fmt.Sprintf("Disk %s of broker %d", printable(d.Path), b.Node)
		}
		switch {
		case d.State == features.DiskOffline:
			found = append(found, problem{critical, name + " is offline",
				"Check the device and its mount, then restart the broker. `ringlog doctor` on its host says what it finds there.", where})
		case d.State == features.DiskFull:
			found = append(found, problem{critical, name + " is full, and it rejects appends", remedy, where})
		case d.UsedShare() >= diskWarningShare:
			found = append(found, problem{warning, fmt.Sprintf("%s is %s full", name, formatPercent(d.UsedShare())), remedy, where})
		}
	}
	return found
}
