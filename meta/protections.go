package meta

import "strings"

const (
	// KeepSecurityConfig makes a node record its security, which it then must not turn off.
	KeepSecurityConfig = "ringlog.keep.security"
	// RemoveSecurityConfig approves turning off recorded security.
	RemoveSecurityConfig = "ringlog.remove.security"
	// ProtectionsSetting is among the Settings of a RecordNodeSettings if the node records its security. It is a list with commas.
	ProtectionsSetting = "protections"
)

// RecordedProtections returns the elements of a member's ProtectionsSetting.
func (i *Image) RecordedProtections(node int32) []string {
	settings, _ := i.settingsOf(node)
	return strings.FieldsFunc(settings[ProtectionsSetting], func(r rune) bool { return r == ',' })
}
