package units

import "strings"

// Quota reads the value of a client quota in the unit that its key implies.
func Quota(key, text string) (float64, error) {
	switch {
	case strings.HasSuffix(key, "_byte_rate"):
		bytes, err := BytesPerSecond(text)
		return float64(bytes), err
	case key == "request_percentage":
		return Number(strings.TrimSuffix(text, "%"))
	}
	return Rate(text)
}
