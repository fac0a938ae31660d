package lab

// The search for the highest sustained rate starts with an unpaced run. That is only an estimate:
// unthrottled producers fill buffers, and push consumers out of the cache, where those may get
// a tenth of their rate. Paced runs then move away from the estimate in growing strides until
// one has passed and one has failed, and bisect between the two.

import (
	"errors"
	"math"
	"slices"
)

const (
	// searchStepsMax includes the unpaced run.
	searchStepsMax = 13
	// searchPrecision is the ratio of the lowest failed rate to the highest passed one that ends a search.
	searchPrecision = 1.03
	firstStride     = 1.06
	strideMax       = 4
	// closeShare leaves a margin for the noise in a measured rate.
	closeShare = 0.99
)

// search bounds a search. Its fields are like searchStepsMax, searchPrecision and firstStride, which Saturate uses.
type search struct {
	StepsMax               int
	Precision, FirstStride float64
}

// errNoSustainedRate means that every paced run of a search failed its conditions.
var errNoSustainedRate = errors.New("no offered rate was sustained")

// Saturate returns the paced run with the highest rate that producers and consumers sustained,
// and that meets all conditions. run measures one offered rate, where 0 is unpaced.
// If run fails, Saturate returns the best run until then.
func Saturate(run func(rate float64) (Result, error), conditions ...func(Result) bool) (Result, error) {
	return search{searchStepsMax, searchPrecision, firstStride}.saturate(run, conditions...)
}

// saturate is the function of that name within the bounds of s.
func (s search) saturate(run func(rate float64) (Result, error), conditions ...func(Result) bool) (best Result, _ error) {
	unpaced, err := run(0)
	if err != nil {
		return best, err
	}
	b := bracket{stride: s.FirstStride, precision: s.Precision, floor: max(1, math.Floor(unpaced.CarriedRate()/1000))}
	offered := max(1, math.Floor(closeShare*unpaced.CarriedRate()))
	for step := 1; step < s.StepsMax && b.worthTrying(offered); step++ {
		result, err := run(offered)
		if err != nil {
			return best, err
		}
		result.Workload.Rate = offered
		if result.KeptUp() && !slices.ContainsFunc(conditions, func(met func(Result) bool) bool { return !met(result) }) {
			best, b.passed = result, offered
		} else {
			b.failed = offered
		}
		offered = max(b.floor, math.Round(b.next(result)))
		b.stride = min(b.stride*b.stride, strideMax)
	}
	if b.passed == 0 {
		return best, errNoSustainedRate
	}
	return best, nil
}

// bracket holds the highest rate that passed and the lowest that failed, each 0 until there is one.
type bracket struct{ passed, failed, stride, floor, precision float64 }

func (b bracket) worthTrying(rate float64) bool {
	return rate > b.passed && (b.failed == 0 || rate < b.failed && b.failed > b.precision*b.passed)
}

func (b bracket) next(last Result) float64 {
	switch {
	case b.failed == 0:
		return math.Ceil(b.passed * b.stride)
	case b.passed > 0:
		return math.Sqrt(b.passed * b.failed)
	case last.KeptUp(): // latency falls slowly with the rate
		return math.Floor(b.failed / max(b.stride, 1.5))
	}
	return math.Floor(max(b.failed/strideMax, min(b.failed/b.stride, closeShare*last.CarriedRate())))
}
