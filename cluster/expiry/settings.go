package expiry

import (
	"maps"
	"slices"

	"ringlog/meta"
)

// otherBrokers returns the members of the last round that store partitions, without this one.
func (k *Keeper) otherBrokers() (ids []int32) {
	for _, m := range k.round.Members {
		if m.ID != k.id && m.Role != meta.RoleController {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

func (k *Keeper) learnSettings() {
	brokers := k.otherBrokers()
	maps.DeleteFunc(k.peers, func(id int32, _ meta.RetentionSettings) bool { return !slices.Contains(brokers, id) })
	for _, id := range brokers {
		if r, responded := k.round.Readings[id]; responded {
			k.peers[id] = r.Settings
		}
	}
}

// unknownBrokers have not told their settings.
func (k *Keeper) unknownBrokers() []int32 {
	return slices.DeleteFunc(k.otherBrokers(), func(id int32) bool {
		_, known := k.peers[id]
		return known
	})
}

// settingsAgreed reports whether the settings of a majority of the brokers count, so that no single one decides.
func (k *Keeper) settingsAgreed() bool { return len(k.peers)+1 >= majority(len(k.otherBrokers())+1) }

// PeerSettings returns the argument of meta.Defaults.WithPeers. Until enough are known, the others count with the
// built-in defaults, which neither compact nor delete by size.
func (k *Keeper) PeerSettings() map[int32]meta.RetentionSettings {
	peers := maps.Clone(k.peers)
	if !k.settingsAgreed() && !k.confirmed {
		for _, id := range k.unknownBrokers() {
			peers[id] = nil
		}
	}
	return peers
}
