package bulk

import (
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// IsDeleted reports whether an error says that a topic, group or transactional id does not exist. A listing skips such
// an entry, because it may be deleted between the request that finds it and those that describe it.
func IsDeleted(err error) bool {
	return errors.Is(err, kerr.UnknownTopicOrPartition) || errors.Is(err, kerr.UnknownTopicID) ||
		errors.Is(err, kerr.GroupIDNotFound) || errors.Is(err, kerr.TransactionalIDNotFound)
}

// UnlessDeleted returns nil if a request to several brokers failed only for deleted entries, and otherwise err.
func UnlessDeleted(err error) error {
	shards, sharded := errors.AsType[*kadm.ShardErrors](err)
	if sharded && !slices.ContainsFunc(shards.Errs, func(shard kadm.ShardError) bool { return !IsDeleted(shard.Err) }) {
		return nil
	}
	return err
}
