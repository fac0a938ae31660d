// Package bulk splits admin requests that may name every group or topic of a cluster. A broker closes the connection
// at a request that exceeds its size limit, and a large response holds up other clients.
package bulk

import (
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
)

// NamesMax is how many groups or topics one request names.
const NamesMax = 1000

// Map calls request for each part of names, and merges the results. It stops at an error, and returns it with the
// results so far.
func Map[M ~map[string]V, V any](ctx context.Context, names []string, request func(context.Context, ...string) (M, error)) (M, error) {
	all := make(M, len(names))
	for part := range slices.Chunk(names, NamesMax) {
		results, err := request(ctx, part...)
		maps.Copy(all, results)
		if err != nil {
			return all, err
		}
	}
	return all, nil
}

// FetchOffsets is kadm's FetchManyOffsets in parts. It leaves out topics that are deleted meanwhile, which kadm returns without a name.
func FetchOffsets(ctx context.Context, admin *kadm.Client, groups []string) kadm.FetchOffsetsResponses {
	all := make(kadm.FetchOffsetsResponses, len(groups))
	for part := range slices.Chunk(groups, NamesMax) {
		maps.Copy(all, admin.FetchManyOffsets(ctx, part...))
	}
	for _, response := range all {
		delete(response.Fetched, "")
	}
	return all
}

// TopicConfigs is kadm's DescribeTopicConfigs in parts.
func TopicConfigs(ctx context.Context, admin *kadm.Client, topics []string) (all kadm.ResourceConfigs, err error) {
	for part := range slices.Chunk(topics, NamesMax) {
		configs, err := admin.DescribeTopicConfigs(ctx, part...)
		all = append(all, configs...)
		if err != nil {
			return all, err
		}
	}
	return all, nil
}
