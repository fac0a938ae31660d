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
	maps.DeleteFunc(k.older, func(id int32, _ bool) bool {
		return !slices.ContainsFunc(k.round.Members, func(m meta.Member) bool { return m.ID == id })
	})
	for _, m := range k.round.Members {
		r, responded := k.round.Readings[m.ID]
		if !responded {
			continue
		}
		if r.Older {
			k.older[m.ID] = true
			delete(k.peers, m.ID) // it may have rolled back with other settings
			continue
		}
		if delete(k.older, m.ID); slices.Contains(brokers, m.ID) {
			k.peers[m.ID] = r.Settings
		}
	}
}

// unknownBrokers have not told their settings. Those of an older release are left out, because they never will.
func (k *Keeper) unknownBrokers() []int32 {
	return slices.DeleteFunc(k.otherBrokers(), func(id int32) bool {
		_, known := k.peers[id]
		return known || k.older[id]
	})
}

// settingsAgreed reports whether the settings of a majority of the brokers count, so that no single one decides.
func (k *Keeper) settingsAgreed() bool { return len(k.peers)+1 >= majority(len(k.otherBrokers())+1) }

// settingsKnown is settingsAgreed with the brokers of an older release, so that an upgrade does not stop retention by size.
func (k *Keeper) settingsKnown() bool {
	brokers := len(k.otherBrokers()) + 1
	return brokers-len(k.unknownBrokers()) >= majority(brokers)
}

// PeerSettings returns the argument of meta.Defaults.WithPeers. Until enough are known, the others count with the
// built-in defaults, which neither compact nor delete by size.
func (k *Keeper) PeerSettings() map[int32]meta.RetentionSettings {
	peers := maps.Clone(k.peers)
	if !k.settingsKnown() && !k.confirmed {
		for _, id := range k.unknownBrokers() {
			peers[id] = nil
		}
	}
	return peers
}
