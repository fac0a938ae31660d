package share

import "strconv"

// Source is the record that a dead letter stands for.
type Source struct {
	Group, Topic string
	TopicID      string // empty in a letter that Kafka wrote
	Partition    int32
	Offset       int64
	// Copied means that the letter has the record's key, value and headers.
	Copied bool
}

// SourceOf reads a dead letter's headers, of which the last of each name counts. It returns zero for any other record.
func SourceOf[H any](headers []H, split func(H) (name string, value []byte)) Source {
	values := map[string][]byte{}
	for _, h := range headers {
		name, value := split(h)
		values[name] = value
	}
	header := func(name string) string { return string(values[name]) }
	partition, partitionErr := strconv.ParseUint(header(HeaderPartition), 10, 31)
	offset, offsetErr := strconv.ParseUint(header(HeaderOffset), 10, 63)
	if partitionErr != nil || offsetErr != nil || header(HeaderGroup) == "" || header(HeaderTopic) == "" {
		return Source{}
	}
	return Source{header(HeaderGroup), header(HeaderTopic), header(HeaderTopicID), int32(partition), int64(offset), header(HeaderCopied) == "true"}
}
