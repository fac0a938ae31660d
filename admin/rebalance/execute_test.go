package rebalance

import "testing"

func TestMoveIsDoneOnlyIfItsPartitionGrowsFromTheTarget(t *testing.T) {
	move := &Partition{Topic: "t", From: []int32{1, 2}, To: []int32{1, 3}}
	for name, test := range map[string]struct {
		from, to []int32
		done     bool
	}{
		"growing":                  {[]int32{1, 3}, []int32{1, 3, 4}, true},
		"grown":                    {[]int32{1, 3, 4}, []int32{1, 3, 4}, true},
		"replaced while copying":   {[]int32{1, 2}, []int32{1, 3, 4}, false},
		"still copying":            {[]int32{1}, []int32{1, 3, 4}, false},
		"the removed replica back": {[]int32{1, 3, 2}, []int32{1, 3, 2}, false},
	} {
		left, err := unfinished([]*Partition{move}, []*Partition{{Topic: "t", From: test.from, To: test.to}})
		if done := err == nil && len(left) == 0; done != test.done {
			t.Errorf("%s: left %v, error %v", name, left, err)
		}
	}
}
