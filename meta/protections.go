package meta

import "strings"

const (
	// KeepSecurityConfig names the kinds of security that a node must not turn off.
	KeepSecurityConfig = "ringlog.keep.security"
	// ProtectionsSetting is among the Settings of a RecordNodeSettings if the node has some of those. It lists them, with commas.
	ProtectionsSetting = "protections"
)

// RecordedProtections returns the elements of a member's ProtectionsSetting.
func (i *Image) RecordedProtections(node int32) []string {
	settings, _ := i.settingsOf(node)
	return strings.FieldsFunc(settings[ProtectionsSetting], func(r rune) bool { return r == ',' })
}
