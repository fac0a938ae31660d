package broker

import (
	"testing"

	"ringlog/group/coord"
)

func TestCoordinatorBatchEndsOutsideAChain(t *testing.T) {
	alone := coord.Record{Value: make([]byte, coord.BatchBytesMax*3/10)}
	chained := coord.Record{Value: alone.Value, WithNext: true}
	for name, c := range map[string]struct {
		records []coord.Record
		want    int
	}{
		"all fit":         {[]coord.Record{alone, alone, chained}, 3},
		"no chain":        {[]coord.Record{alone, alone, alone, alone}, 3},
		"chain at limit":  {[]coord.Record{alone, chained, chained, alone}, 1},
		"chain too large": {[]coord.Record{chained, chained, chained, alone}, 3},
		"large record":    {[]coord.Record{{Value: make([]byte, coord.BatchBytesMax)}, alone}, 1},
	} {
		if got := firstBatchRecords(c.records); got != c.want {
			t.Errorf("%s: %d records, want %d", name, got, c.want)
		}
	}
}
