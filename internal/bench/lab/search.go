package lab

import "math"

// Saturate searches for the highest rate at which consumers keep up. Unthrottled
// producers outrun the consumers and push them out of the cache, where they may get a tenth of that rate. The search
// therefore first offers a little more than they achieved, and then bisects up to the producers' rate.
func Saturate(run func(rate float64) (Result, error)) (Result, error) {
	const firstStep, precision, keepsUp = 1.15, 1.05, 0.97
	best, err := run(0)
	low, high := max(1, best.CarriedRate()), best.Produce.RecordsPerSecond
	for offered := min(high, firstStep*low); err == nil && high > precision*low; offered = math.Sqrt(low * high) {
		var next Result
		next, err = run(offered)
		if next.CarriedRate() > best.CarriedRate() {
			best = next
		}
		switch {
		case next.CarriedRate() >= keepsUp*offered:
			low = offered
		case next.CarriedRate() >= keepsUp*low && offered <= firstStep*low:
			return best, err // a plateau: more load neither helps nor hurts
		default:
			low, high = max(low, next.CarriedRate()), offered
		}
	}
	return best, err
}
