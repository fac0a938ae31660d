package share

import "strconv"

// Source is the record that a dead letter stands for.
type Source struct {
	Group, Topic string
	TopicID      string // empty in a letter that Kafka wrote
	Partition    int32
	Offset       int64
	// Checksum tells the record from another one at its offset, after the log has lost its end. 0 is unknown.
	Checksum uint32
	// Copied means that the letter has the record's key, value and headers.
	Copied bool
}

// SourceOf reads a dead letter's headers, of which the last of each name counts. It returns zero for any other record.
func SourceOf[H any](headers []H, split func(H) (name string, value []byte)) Source {
	values := map[string][]byte{}
	for _, h := range headers {
		name, value := split(h)
		if values[name] = value; name == HeaderTopic {
			delete(values, HeaderChecksum) // release 6d14751 copies that of an earlier letter and adds none
		}
	}
	header := func(name string) string { return string(values[name]) }
	partition, partitionErr := strconv.ParseUint(header(HeaderPartition), 10, 31)
	offset, offsetErr := strconv.ParseUint(header(HeaderOffset), 10, 63)
	checksum, _ := strconv.ParseUint(header(HeaderChecksum), 16, 32)
	if partitionErr != nil || offsetErr != nil || header(HeaderGroup) == "" || header(HeaderTopic) == "" {
		return Source{}
	}
	return Source{header(HeaderGroup), header(HeaderTopic), header(HeaderTopicID), int32(partition), int64(offset), uint32(checksum), header(HeaderCopied) == "true"}
}
