package offsetreset

import (
	"fmt"
	"strconv"
	"strings"
)

// ParseSelector reads NAME or NAME:0,2. The former has no partitions.
func ParseSelector(text string) (topic string, partitions []int32, err error) {
	topic, list, some := strings.Cut(text, ":") // no topic's name has a colon
	if topic == "" {
		return "", nil, fmt.Errorf("%q names no topic", text)
	}
	if !some {
		return topic, nil, nil
	}
	for number := range strings.SplitSeq(list, ",") {
		partition, err := strconv.ParseInt(strings.TrimSpace(number), 10, 32)
		if err != nil || partition < 0 {
			return "", nil, fmt.Errorf("%q: %q is not a partition number", text, number)
		}
		partitions = append(partitions, int32(partition))
	}
	return topic, partitions, nil
}

// Select returns the rows of a Request for selectors as in ParseSelector.
func Select(selectors []string) (rows []Row, err error) {
	for _, text := range selectors {
		topic, only, err := ParseSelector(text)
		if err != nil {
			return nil, err
		}
		if only == nil {
			only = []int32{allPartitions}
		}
		for _, partition := range only {
			rows = append(rows, Row{Topic: topic, Partition: partition})
		}
	}
	return rows, nil
}

// ParseAdvance reads the target +N, which is a shift and not the offset N.
func ParseAdvance(target string) (shift int64, ok bool) {
	shift, err := strconv.ParseInt(target, 10, 64)
	return shift, err == nil && strings.HasPrefix(target, "+")
}
