package clusterstatus

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/internal/base/features"
)

func metadataWithDisputes() kmsg.MetadataRequest {
	request := kmsg.NewMetadataRequest()
	request.UnknownTags.Set(features.DisputeTag, []byte{1})
	return request
}

func readDisputes(p kmsg.MetadataResponseTopicPartition) (disputes []features.Dispute) {
	p.UnknownTags.Each(func(tag uint32, value []byte) {
		if tag == features.DisputeTag && json.Unmarshal(value, &disputes) != nil {
			disputes = nil
		}
	})
	return disputes
}

func (s *Status) judgeDisputes() {
	var topics []string
	for _, p := range s.UnderReplicated {
		if len(p.Disputes) > 0 {
			topics = append(topics, p.Topic)
		}
	}
	if len(topics) > 0 {
		s.Problems = append(s.Problems, fmt.Sprintf("%d partitions have a follower with committed records that the leader lacks "+
			"(export them with ringlog dump, then discard them with ringlog cluster elect --unclean %s)", len(topics), strings.Join(slices.Compact(topics), " ")))
	}
}
