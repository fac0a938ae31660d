package adminwire

import (
	"fmt"
	"strings"
	"unicode"
)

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

// DataDirs is an argument that stands for the data directories of a step's node, which the other nodes do not know.
const DataDirs = "DATA_DIR"

// String describes the step, and marks its command with backquotes.
func (s Step) String() string {
	var text string
	switch s.Action {
	case ActionRun:
		words := make([]string, len(s.Command))
		for i, word := range s.Command {
			words[i] = ShellWord(word)
		}
		text = "`" + strings.Join(words, " ") + "`"
	case ActionManual:
		text, s.Note = s.Note, ""
	case ActionWait:
		text = "wait"
	default:
		if text = string(s.Action); s.Node != nil {
			text, s.Node = fmt.Sprintf("%s node %d", text, *s.Node), nil
		}
	}
	if s.Node != nil {
		text = fmt.Sprintf("on node %d, %s", *s.Node, text)
	}
	if s.Note != "" {
		text += " (" + s.Note + ")"
	}
	return text
}

// String lists the steps after their condition.
func (f Fix) String() string {
	steps := make([]string, len(f.Steps))
	for i, step := range f.Steps {
		steps[i] = step.String()
	}
	if f.When == "" {
		return strings.Join(steps, "; ")
	}
	return "if " + f.When + ": " + strings.Join(steps, "; ")
}

// ShellWord quotes an argument if a shell would split or expand it. The result is safe to paste: it has no
// control character but newline.
func ShellWord(word string) string {
	if strings.Contains(word, "\x00") { // a shell would drop it, and so name something else
		return `"${zero_byte?cannot be part of an argument}"`
	}
	if strings.ContainsFunc(word, func(r rune) bool { return r == unicode.ReplacementChar || r != '\n' && !unicode.IsPrint(r) }) {
		return printfWord(word)
	}
	if word != "" && !strings.ContainsAny(word, " \t\r\n'\"\\$`*?[]{}()<>|&;!#~") {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}

// printfWord writes a word with octal escapes. Not every sh has $'...'.
func printfWord(word string) string {
	body := strings.TrimRight(word, "\n") // command substitution drops these
	quoted := []byte(`"$(printf %b '`)
	for _, b := range []byte(body) {
		if b < ' ' || b > '~' || strings.IndexByte(`\'!`, b) >= 0 {
			quoted = fmt.Appendf(quoted, `\0%03o`, b)
		} else {
			quoted = append(quoted, b)
		}
	}
	return string(quoted) + `')` + word[len(body):] + `"`
}
