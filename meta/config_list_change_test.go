package meta

import (
	"strconv"
	"strings"
	"testing"
)

// The long list would take minutes if its items were compared with each other.
func TestChangesOfAList(t *testing.T) {
	numbers := make([]string, 500_000)
	for i := range numbers {
		numbers[i] = strconv.Itoa(i)
	}
	long := strings.Join(numbers, ",")
	for i, c := range []struct {
		list        string
		op          ConfigOp
		value, want string
	}{
		{"a,,a", ConfigAppend, "b, a,,b,c", "a,a,b,c"},
		{"a,b,a,b,a", ConfigSubtract, "a,c,,a", "b,b,a"},
		{"0", ConfigAppend, long, long},
		{long + ",last", ConfigSubtract, long, "last"},
	} {
		change := ConfigChange{Op: c.op, Value: c.value}
		if got := change.onList(c.list); got != c.want {
			t.Errorf("case %d: got %.40q, want %.40q", i, got, c.want)
		}
	}
}
