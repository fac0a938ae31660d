package tier

import (
	"errors"
	"fmt"
	"hash/fnv"
	"path"
	"slices"
	"time"

	"ringlog/meta"
)

// This file decides who may change a store. docs/internals/format/remote.md describes the protocol, and owner.go runs it.
//
// A remote.log.manager.task.interval.ms below the default shortens the pauses after a restart, down to a tenth.

const (
	// A cluster that has just started renews its claim only if nobody else does within this many periods.
	startPeriods = 3
	// movedStartPeriods applies if its addresses have changed, so that an original wins against a copy that starts with it.
	movedStartPeriods = 12
	// pendingMax bounds the unconfirmed claims in the metadata.
	pendingMax = 16
)

var (
	// errMismatch means that the store is not the one that the metadata describes. The broker then only reads it.
	errMismatch = errors.New("store mismatch")
	// ErrWaiting means that the broker does not know yet whether it may change the store.
	ErrWaiting = errors.New("waiting for the cluster to confirm that it owns the store")

	errNoClaim     = fmt.Errorf("%w: the store lacks this cluster's claim; check the mount and ringlog.remote.url, or see ringlog tier take --help", errMismatch)
	errOlderStore  = fmt.Errorf("%w: the store is an older copy; use the current one, or see ringlog tier take --help", errMismatch)
	errOtherOwner  = fmt.Errorf("%w: a later state or another copy of this cluster has used the store; if that one is gone for good, run ringlog tier take", errMismatch)
	errRecovered   = fmt.Errorf("%w: the store belongs to the cluster that this one was recovered from; if that one is gone for good, run ringlog tier take", errMismatch)
	errNoCatalogue = fmt.Errorf("%w: a committed catalogue is missing; check the mount and ringlog.remote.url, or see ringlog tier take --help", errMismatch)
)

func (t *Tier) claimPrefix() string { return t.options.ClusterID + "/owner/" }

const claimName = "%020d-%016x.claim"

func (t *Tier) claimKey(c meta.StoreClaim) string {
	return t.claimPrefix() + fmt.Sprintf(claimName, c.Sequence, c.Nonce)
}

func parseClaim(key string) (c meta.StoreClaim, ok bool) {
	_, err := fmt.Sscanf(path.Base(key), claimName, &c.Sequence, &c.Nonce)
	return c, err == nil
}

// compareClaims returns an errMismatch unless the claims found in a store are those of the image's cluster.
func compareClaims(image *meta.Image, found []meta.StoreClaim) error {
	s := image.RemoteStore()
	unknown := func(c meta.StoreClaim) bool { return c.Sequence > s.Claim.Sequence && !slices.Contains(s.Pending, c) }
	switch {
	case s.Generation != image.Generation() && hasUsedStore(image):
		return errRecovered
	case slices.ContainsFunc(found, unknown):
		return errOtherOwner
	case !s.Claimed() || slices.Contains(found, s.Claim):
		return nil
	case len(found) == 0:
		return errNoClaim
	case slices.ContainsFunc(found, func(c meta.StoreClaim) bool { return c.Sequence >= s.Claim.Sequence }):
		return errOtherOwner
	}
	return errOlderStore
}

// hasUsedStore reports whether the cluster may have written to a store. DeleteRecords alone leaves a remote log at version 0.
func hasUsedStore(image *meta.Image) bool {
	return image.RemoteStore().Claimed() || slices.ContainsFunc(image.RemoteLogs(), func(log *meta.RemoteLog) bool { return log.Version > 0 })
}

// holdsClaim reports whether the claim was confirmed after the broker registered. An earlier one may have been copied
// with the data directory.
func holdsClaim(image *meta.Image, node int32) bool {
	return claimedSinceStart(image, node) && image.RemoteStore().Takeover == meta.NoTakeover
}

func claimedSinceStart(image *meta.Image, node int32) bool {
	s := image.RemoteStore()
	self, registered := image.Broker(node)
	return registered && s.Claimed() && int64(s.Index) >= self.Epoch
}

// mayHaveOtherOwner reports whether a takeover may be taking the store from another history of the cluster. It is not
// if the running cluster owns the store already, or has moved on from it.
func mayHaveOtherOwner(image *meta.Image, node int32, found []meta.StoreClaim) bool {
	err := compareClaims(image, found)
	return err != errOlderStore && err != errNoClaim && (err != nil || !claimedSinceStart(image, node))
}

func controls(image *meta.Image, node int32) bool {
	return !image.Clustered() || image.LeadBroker() == node
}

func hashAddresses(image *meta.Image) uint64 {
	hash := fnv.New64a()
	for _, b := range image.Brokers() {
		fmt.Fprintln(hash, b.ID, b.Host, b.Port)
	}
	return hash.Sum64()
}

// changedAddresses reports whether the brokers or their addresses have changed since the claim was confirmed.
func changedAddresses(image *meta.Image) bool {
	s := image.RemoteStore()
	return s.Claimed() && s.Addresses != hashAddresses(image)
}

// renewalDue reports whether a broker should write a new claim. It has found the store to match for the duration
// matching, and the record has not changed for the duration unchanged.
func renewalDue(image *meta.Image, node int32, period, matching, unchanged time.Duration) bool {
	if !controls(image, node) { // it steps in if the controller cannot reach the store
		matching, unchanged = matching-period/2, unchanged-period/2
	}
	s := image.RemoteStore()
	ownersPeriod := max(period, time.Duration(s.PeriodMillis)*time.Millisecond)
	switch {
	case holdsClaim(image, node):
		return unchanged >= period
	case changedAddresses(image):
		return matching >= movedStartPeriods*ownersPeriod
	case hasUsedStore(image):
		return matching >= startPeriods*ownersPeriod
	}
	return matching >= 0
}

// withPending adds a claim whose sequence is above floor and above all that the record has. If the record is full,
// it drops the oldest pending claim that is not among those found in the store, or else the oldest.
func withPending(s meta.RemoteStore, found []meta.StoreClaim, floor, nonce uint64) (meta.RemoteStore, meta.StoreClaim) {
	claim := meta.StoreClaim{Sequence: max(floor, s.Claim.Sequence) + 1, Nonce: nonce}
	for _, c := range s.Pending {
		claim.Sequence = max(claim.Sequence, c.Sequence+1)
	}
	if s.Pending = slices.Clone(s.Pending); len(s.Pending) >= pendingMax {
		at := max(slices.IndexFunc(s.Pending, func(c meta.StoreClaim) bool { return !slices.Contains(found, c) }), 0)
		s.Pending = slices.Delete(s.Pending, at, at+1)
	}
	s.Pending = append(s.Pending, claim)
	return s, claim
}

// withConfirmed returns the image's record with a pending claim as the current one.
func withConfirmed(image *meta.Image, claim meta.StoreClaim, period time.Duration) meta.RemoteStore {
	s := image.RemoteStore()
	s.Pending = slices.DeleteFunc(slices.Clone(s.Pending), func(c meta.StoreClaim) bool { return c.Sequence <= claim.Sequence })
	s.Claim, s.Index, s.Generation, s.Addresses, s.PeriodMillis = claim, image.Index, image.Generation(), hashAddresses(image), period.Milliseconds()
	return s
}
