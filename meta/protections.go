package meta

import (
	"slices"
	"strings"
)

const (
	// KeepSecurityConfig names the kinds of security that a node must not turn off.
	KeepSecurityConfig = "ringlog.keep.security"
	// ProtectionsSetting is among the Settings of a RecordNodeSettings if the node has some of those. It lists them, with commas.
	ProtectionsSetting = "protections"
)

// RecordedProtections returns the elements of all members' ProtectionsSetting, sorted.
func (i *Image) RecordedProtections() (all []string) {
	for _, m := range i.members {
		if settings, _ := i.settingsOf(m.ID); settings[ProtectionsSetting] != "" {
			all = append(all, strings.Split(settings[ProtectionsSetting], ",")...)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}
