package adminwire

import "encoding/json"

// Roles lists the members of a cluster that have only one role.
type Roles struct {
	Controllers []Controller `json:"controllers"`
	BrokersOnly []int32      `json:"brokers_only"` // they are given no vote
	// PendingSettings is broker.QuorumStatus.PendingSettings.
	PendingSettings map[int32]map[string]string `json:"pending_settings,omitempty"`
}

// Controller is a node with process.roles=controller.
type Controller struct {
	ID             int32           `json:"id"`
	Address        string          `json:"address"` // of its peer port
	State          ControllerState `json:"state"`
	Voter          bool            `json:"voter"`
	Version        string          `json:"version"`                 // empty if unknown
	SupportedLevel int16           `json:"supported_feature_level"` // 0 if unknown
}

// ControllerState is the condition of a Controller.
type ControllerState string

// The states. Without a quorum nobody fences a dead controller, so it stays unreachable.
const (
	ControllerUp          ControllerState = "up"
	ControllerFenced      ControllerState = "fenced"
	ControllerUnreachable ControllerState = "unreachable"
)

// ReadRoles returns the Roles among the tagged fields of a response, which each visits. Older releases send none.
func ReadRoles(each func(visit func(tag uint32, value []byte))) (roles Roles) {
	each(func(tag uint32, value []byte) {
		if tag == RolesTag && json.Unmarshal(value, &roles) != nil {
			roles = Roles{}
		}
	})
	return roles
}
