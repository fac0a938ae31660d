package features

// Fix is a remedy in a form that a program can follow.
type Fix struct {
	// When is the condition under which this fix is the right one. It is empty if there is no other.
	When  string `json:"when,omitempty"`
	Steps []Step `json:"steps"`
	// LosesData says that the steps give up records or metadata, and Loss says which.
	LosesData bool   `json:"loses_data"`
	Loss      string `json:"loss,omitempty"`
	// LostOffsets counts the offsets that are given up. It is absent if the brokers cannot know.
	LostOffsets *int64 `json:"lost_offsets,omitempty"`
}

// Action is the kind of a Step.
type Action string

// The actions. Starting and stopping a node is the job of a service manager, so these have no command.
const (
	ActionRun     Action = "run"
	ActionStart   Action = "start"
	ActionStop    Action = "stop"
	ActionRestart Action = "restart"
	ActionWait    Action = "wait"   // the cluster does it by itself
	ActionManual  Action = "manual" // work on hardware or configuration, which Note describes
)

// Step is one part of a Fix.
type Step struct {
	Action Action `json:"action"`
	// Command has the arguments of ActionRun, starting with the program. It lacks the flags for the connection.
	Command []string `json:"command,omitempty"`
	// Node is the node to start or stop, or the one on whose host the step is done.
	Node *int32 `json:"node,omitempty"`
	Note string `json:"note,omitempty"`
}

// Run returns a step that runs ringlog on any host.
func Run(arguments ...string) Step {
	return Step{Action: ActionRun, Command: append([]string{"ringlog"}, arguments...)}
}

// On returns the step for one node.
func (s Step) On(node int32) Step {
	s.Node = &node
	return s
}
