package ringlogtest

import (
	"slices"
	"strings"
)

// Override appends flags to a command line, and removes the earlier "--name value" of each, because ringlog rejects two
// values for one flag. Every --set stays.
func Override(arguments []string, flags ...string) []string {
	arguments = slices.Clone(arguments)
	for _, flag := range flags {
		name, _, _ := strings.Cut(flag, "=")
		at := slices.IndexFunc(arguments, func(earlier string) bool { return earlier == name || strings.HasPrefix(earlier, name+"=") })
		if at >= 0 && strings.HasPrefix(name, "--") && name != "--set" {
			end := at + 1
			if arguments[at] == name && end < len(arguments) && !strings.HasPrefix(arguments[end], "--") { // the value is separate
				end++
			}
			arguments = slices.Delete(arguments, at, end)
		}
		arguments = append(arguments, flag)
	}
	return arguments
}
