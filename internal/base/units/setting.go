package units

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

var (
	// settingPeriods and countedThings are the last words of the names of durations and counts.
	settingPeriods = map[string]time.Duration{"ms": time.Millisecond, "seconds": time.Second, "minutes": time.Minute, "hours": time.Hour}
	countedThings  = []string{"connections", "messages", "partitions", "records", "requests"}
)

// Setting converts a value with a unit to the plain number that a Kafka-style setting takes. The
// name gives the target unit: retention.ms=7d is 604800000 and log.retention.hours=7d is 168.
// Other values are returned unchanged, for the setting's own validation.
func Setting(name, value string) (string, error) {
	if !numeral.MatchString(value) || value[0] == '-' || strings.Trim(value, "+0123456789") == "" {
		return value, nil
	}
	var number int64
	var err error
	switch last := name[strings.LastIndexByte(name, '.')+1:]; {
	case strings.HasSuffix(name, ".bytes.per.second"), strings.HasSuffix(name, ".throttled.rate"):
		if _, err := strconv.ParseFloat(value, 64); err == nil && strings.HasSuffix(name, "io.max.bytes.per.second") {
			return value, nil // a floating-point setting
		}
		number, err = BytesPerSecond(value)
	case strings.Contains(name, ".bytes"), strings.HasSuffix(name, ".buffer.size"):
		number, err = Bytes(value)
	case settingPeriods[last] != 0:
		number, err = wholePeriods(value, last)
	case slices.Contains(countedThings, last), strings.HasSuffix(name, ".connections.per.ip"):
		number, err = Count(value)
	default:
		return value, nil
	}
	return strconv.FormatInt(number, 10), err
}

func wholePeriods(value, period string) (int64, error) {
	if q, err := (reader{}).scan(value); err == nil && q.unit == "" {
		return Count(value)
	}
	duration, err := Duration(value)
	if err == nil && duration%settingPeriods[period] != 0 {
		err = fmt.Errorf("%q is not a whole number of %s", value, period)
	}
	return int64(duration / settingPeriods[period]), err
}

// The settings whose small values delete records.
var (
	retentionTimes = []string{"retention.ms", "log.retention.ms", "delete.retention.ms", "log.cleaner.delete.retention.ms", "ringlog.salvage.retention.ms"}
	retentionSizes = []string{"retention.bytes", "log.retention.bytes"}
)

// EnteredSetting is Setting for a value that a user enters on any interface but Kafka's. It also rejects a retention
// without a unit that is so small that the unit must have been forgotten. A size of 1 passes: it is the usual way to keep
// only the active segment, which by default holds the 1 GiB that may be meant.
func EnteredSetting(name, value string) (string, error) {
	number, err := strconv.ParseInt(strings.TrimSpace(value), 10, 64)
	switch {
	case err != nil:
	case slices.Contains(retentionTimes, name) && number > 0 && number < 1000:
		return "", fmt.Errorf("%d needs a unit, because it would keep records for less than a second: write %[1]dd for days, or %[1]dms if you mean that", number)
	case slices.Contains(retentionSizes, name) && number > 1 && number < 1024:
		return "", fmt.Errorf("%d needs a unit, because it would keep less than 1 KiB: write %[1]dGiB, or %[1]dB if you mean that", number)
	}
	return Setting(name, value)
}
