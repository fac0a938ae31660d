package clusterstatus

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/internal/admin/disks"
	"ringlog/internal/base/features"
)

// readDisks leaves the disks unknown if the broker does not disclose them.
func (b *Broker) readDisks(ctx context.Context, broker *kgo.Broker) {
	b.Disks, _ = disks.Describe(ctx, broker, b.ID, false)
}

func (s *Status) judgeDisks() {
	for _, b := range s.Brokers {
		for _, d := range b.Disks {
			if d.State == features.DiskOffline {
				s.Problems = append(s.Problems, fmt.Sprintf("disk %s of broker %d is offline", d.Path, b.ID))
			}
		}
	}
}
