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

// SourceOf reads a dead letter's headers. header returns the last value of a name, or "". ok is false for any other record.
func SourceOf(header func(name string) string) (source Source, ok bool) {
	partition, partitionErr := strconv.ParseUint(header(HeaderPartition), 10, 31)
	offset, offsetErr := strconv.ParseUint(header(HeaderOffset), 10, 63)
	source = Source{header(HeaderGroup), header(HeaderTopic), header(HeaderTopicID), int32(partition), int64(offset), header(HeaderCopied) == "true"}
	return source, partitionErr == nil && offsetErr == nil && source.Group != "" && source.Topic != ""
}
