package perf

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
)

// rejections is Report.Errors as an error. It matches ErrReplies and the Kafka errors that it counts.
type rejections map[string]int64

func (r rejections) Error() string {
	var counts []string
	for _, name := range slices.Sorted(maps.Keys(r)) {
		counts = append(counts, fmt.Sprintf("%d with %s", r[name], name))
	}
	return "perf: the broker rejected requests, " + strings.Join(counts, " and ")
}

func (r rejections) Unwrap() []error {
	errs := []error{ErrReplies}
	for code := int16(1); code <= math.MaxUint8; code++ {
		if err := kerr.TypedErrorForCode(code); err.Code == code && r[err.Message] > 0 {
			errs = append(errs, err)
		}
	}
	return errs
}
