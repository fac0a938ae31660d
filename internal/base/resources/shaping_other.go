//go:build !linux

package resources

func shapedRates() map[string]float64 { return nil }
