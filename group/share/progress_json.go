package share

import (
	"encoding/json"
	"fmt"
	"math"
)

// plainRangesMax is more ranges than a share-partition without parked jobs has.
const plainRangesMax = 32 << 10

// JobList has ascending ranges of unfinished offsets. In JSON, a long list is a single range that covers all of them, with
// the exact ones packed as in a snapshot. Release 0.9.0 sees only that range, so it repeats jobs and loses none.
type JobList []Jobs

type packedJobs struct {
	Jobs
	Packed []byte `json:"packed,omitempty"`
}

// Bounded returns a list that fits into a snapshot. For a long one, that is the single range that covers it.
func (l JobList) Bounded() JobList {
	if len(l) <= plainRangesMax {
		return l
	}
	return JobList{{First: l[0].First, Last: l[len(l)-1].Last}}
}

// MarshalJSON implements json.Marshaler.
func (l JobList) MarshalJSON() ([]byte, error) {
	if len(l) <= plainRangesMax {
		return json.Marshal([]Jobs(l))
	}
	var w snapshotWriter
	for _, j := range l {
		w.run(&run{j.First, j.Last, attributes{count: j.Failures, untilMillis: j.DueMillis}})
	}
	return json.Marshal([]packedJobs{{l.Bounded()[0], w.bytes}})
}

// UnmarshalJSON implements json.Unmarshaler.
func (l *JobList) UnmarshalJSON(text []byte) error {
	var entries []packedJobs
	if err := json.Unmarshal(text, &entries); err != nil {
		return err
	}
	*l = nil
	for _, entry := range entries {
		if len(entry.Packed) == 0 {
			*l = append(*l, entry.Jobs)
			continue
		}
		r := snapshotReader{rest: entry.Packed}
		for _, one := range r.runs(math.MaxInt64) {
			*l = append(*l, Jobs{one.first, one.last, one.count, one.untilMillis})
		}
		if r.failed {
			return fmt.Errorf("%w: its packed jobs are malformed", ErrSnapshot)
		}
	}
	return nil
}
