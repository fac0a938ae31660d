package meta

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

const kindChangeRemoteStore commandKind = 50

// ErrStaleRemoteStore rejects a ChangeRemoteStore that is based on an old version.
var ErrStaleRemoteStore = errors.New("meta: stale change of the remote store's record")

// StoreClaim names an object by which a cluster marks a store as its own.
type StoreClaim struct{ Sequence, Nonce uint64 }

// StoreTakeover is an operator's request to claim a store that the cluster does not own.
type StoreTakeover uint8

// The kinds of takeover. The numbers are stored.
const (
	NoTakeover StoreTakeover = iota
	// TakeoverIfComplete is rejected if the store lacks committed records.
	TakeoverIfComplete
	// TakeoverAcceptingLoss removes the records that the store lacks from the remote logs.
	TakeoverAcceptingLoss
)

// RemoteStore records which store holds the remote logs. The cluster replaces its claim every few seconds, so neither
// an older copy of the store nor an older copy of the metadata matches the other side.
type RemoteStore struct {
	// Version counts changes.
	Version uint64
	// Claim is known to be in the store. It is zero until the cluster first uses one.
	Claim StoreClaim
	// Pending are later claims that may have been written.
	Pending []StoreClaim
	// Index, Generation, Addresses (a hash) and PeriodMillis describe the cluster when it confirmed Claim.
	Index        uint64
	Generation   [16]byte
	Addresses    uint64
	PeriodMillis int64
	Takeover     StoreTakeover
	// Rejection says why the last takeover was rejected, if it was.
	Rejection string
}

// Claimed reports whether the cluster has claimed a store.
func (s RemoteStore) Claimed() bool { return s.Claim != StoreClaim{} }

// RemoteStore returns the record of the remote store. Pending must not be modified.
func (i *Image) RemoteStore() RemoteStore {
	if i.remoteStore == nil {
		return RemoteStore{}
	}
	return *i.remoteStore
}

// UsesRemoteStore reports whether the cluster has a tiered topic, a remote log or a claim.
func (i *Image) UsesRemoteStore() bool {
	return i.remoteStore != nil || len(i.remoteLogs) > 0 || slices.ContainsFunc(i.topics, (*Topic).Tiered)
}

// Tiered reports whether the topic has remote.storage.enable=true.
func (t *Topic) Tiered() bool {
	return strings.EqualFold(strings.TrimSpace(t.Configs[remoteStorageEnable]), "true")
}

// WithStoreTakeover returns an image whose cluster claims its remote store at the next start, whoever owns it, provided
// that the store has the committed records. It is for offline recovery, and changes nothing without tiered storage.
func (i *Image) WithStoreTakeover() *Image {
	if !i.UsesRemoteStore() {
		return i
	}
	next, store := *i, i.RemoteStore()
	store.Version, store.Takeover, store.Rejection = store.Version+1, TakeoverIfComplete, ""
	next.remoteStore = &store
	next.include(FeatureStoreClaims)
	return &next
}

// ChangeRemoteStore installs the next version of the record. Its result is an Applied.
type ChangeRemoteStore struct{ Store RemoteStore }

func (ChangeRemoteStore) kind() commandKind { return kindChangeRemoteStore }

func (command ChangeRemoteStore) apply(c *change) (Result, error) {
	if current := c.next.RemoteStore().Version; command.Store.Version != current+1 {
		return nil, fmt.Errorf("%w: version %d does not follow %d", ErrStaleRemoteStore, command.Store.Version, current)
	}
	c.next.remoteStore = &command.Store
	return c.applied(), nil
}

func (command ChangeRemoteStore) encode(e *encoder) {
	s := &command.Store
	e.unsigned(s.Version)
	e.storeClaim(s.Claim)
	encodeList(e, s.Pending, e.storeClaim)
	e.unsigned(s.Index)
	e.id(s.Generation)
	e.unsigned(s.Addresses)
	e.signed(s.PeriodMillis)
	e.unsigned(uint64(s.Takeover))
	e.text(s.Rejection)
}

func decodeChangeRemoteStore(d *decoder) Command {
	return ChangeRemoteStore{RemoteStore{
		d.unsigned(), d.storeClaim(), decodeList(d, d.storeClaim), d.unsigned(), d.id(), d.unsigned(), d.signed(),
		StoreTakeover(d.enum("store takeover", uint64(TakeoverAcceptingLoss))), d.text(),
	}}
}

func (e *encoder) storeClaim(c StoreClaim) {
	e.unsigned(c.Sequence)
	e.unsigned(c.Nonce)
}

func (d *decoder) storeClaim() StoreClaim { return StoreClaim{d.unsigned(), d.unsigned()} }

func hasRemoteStore(image *Image) bool { return image.remoteStore != nil }

func encodeRemoteStore(e *encoder, image *Image) { ChangeRemoteStore{*image.remoteStore}.encode(e) }

func decodeRemoteStore(d *decoder, image *Image) {
	image.remoteStore = new(decodeChangeRemoteStore(d).(ChangeRemoteStore).Store)
}
