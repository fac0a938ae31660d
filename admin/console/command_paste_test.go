package console

import (
	"os/exec"
	"strings"
	"testing"
)

func TestCommandsAreSafeToPaste(t *testing.T) {
	for _, name := range []string{"a b'$x`\n", "a\x03echo b\r", "\x1b[201~\x15", "billing\xff", "-\t1%s\\n'\"$x)`!\n\n", "\u202egroup", "bill\x00ing"} {
		line := string(commandLine("printf %s").with(name))
		if strings.ContainsFunc(line, func(r rune) bool { return r != '\n' && (r < ' ' || r > '~') }) {
			t.Errorf("%q has a character that a terminal or a browser would interpret", line)
		}
		output, err := exec.CommandContext(t.Context(), "sh", "-c", line).Output()
		if mustFail := strings.Contains(name, "\x00"); (err != nil) != mustFail || err == nil && string(output) != name {
			t.Errorf("%s printed %q, want %q: %v", line, output, name, err)
		}
	}
}
