package txn

import (
	"maps"
	"slices"
	"time"
)

const (
	// suspectAfter is how long a transaction is open in a partition before its coordinator is looked for.
	suspectAfter = 3 * time.Second
	// recheckMax bounds the pause between two such checks, which otherwise grows with the transaction's age.
	recheckMax = time.Minute
)

// Open is a transaction that a partition's leader has seen no marker for.
type Open struct {
	Partition
	Producer Producer
	// FirstOffset is -1 in the offsets topic. Serial is the transaction's there, and elsewhere that of the producer's last marker.
	FirstOffset int64
	Serial      int32
}

// Claim says that a coordinator will send a marker of the producer to the partition.
type Claim struct {
	Partition
	ProducerID int64
}

// Claim returns what keeps the transaction from hanging.
func (o Open) Claim() Claim { return Claim{o.Partition, o.Producer.ID} }

// Progress changes when a partition's oldest transaction ends, or when a leader changes that may have lost something.
type Progress struct{ StableOffset, LeaderEpochs int64 }

// Suspects finds the transactions that no coordinator will end, because their marker or their state was lost. One hangs
// if it is still open after a check that found no coordinator, and the next check finds none either.
type Suspects map[Partition]*suspect

type suspect struct {
	progress           Progress
	since, due         time.Duration
	unclaimed, hanging []Open
}

// Observe takes the partitions that may have open transactions, and returns those that are due for a check.
func (s Suspects) Observe(now time.Duration, partitions map[Partition]Progress) (due []Partition) {
	maps.DeleteFunc(s, func(p Partition, _ *suspect) bool { _, blocked := partitions[p]; return !blocked })
	for _, p := range slices.SortedFunc(maps.Keys(partitions), comparePartitions) {
		switch x := s[p]; {
		case x == nil || x.progress != partitions[p] && len(x.unclaimed) == 0:
			s[p] = &suspect{progress: partitions[p], since: now, due: now + suspectAfter}
		case x.progress != partitions[p] || now >= x.due:
			x.progress, due = partitions[p], append(due, p)
		}
	}
	return due
}

// Judge takes the open transactions of a due partition, and the claims that all coordinators have made afterwards.
func (s Suspects) Judge(now time.Duration, p Partition, open []Open, claimed map[Claim]bool) {
	x, before := s[p], map[Open]bool{}
	for _, o := range x.unclaimed {
		before[o] = true
	}
	x.unclaimed = slices.DeleteFunc(slices.Clone(open), func(o Open) bool { return claimed[o.Claim()] })
	x.hanging = slices.DeleteFunc(slices.Clone(x.unclaimed), func(o Open) bool { return !before[o] })
	if len(x.unclaimed) == 0 {
		x.due = now + min(now-x.since, recheckMax)
	}
}

// Hanging returns the hanging transactions in the order of their partitions.
func (s Suspects) Hanging() (hanging []Open) {
	for _, p := range slices.SortedFunc(maps.Keys(s), comparePartitions) {
		hanging = append(hanging, s[p].hanging...)
	}
	return hanging
}
