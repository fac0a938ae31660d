package opstest

import (
	"fmt"
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

// terminalWith returns a pseudo-terminal on which the text has been typed.
func terminalWith(t testing.TB, text string) *os.File {
	open := func(path string) *os.File {
		file, err := os.OpenFile(path, os.O_RDWR|unix.O_NOCTTY, 0)
		must(t, err)
		t.Cleanup(func() { _ = file.Close() })
		return file
	}
	keyboard := open("/dev/ptmx")
	must(t, unix.IoctlSetPointerInt(int(keyboard.Fd()), unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetUint32(int(keyboard.Fd()), unix.TIOCGPTN)
	must(t, err)
	terminal := open(fmt.Sprint("/dev/pts/", number))
	_, err = keyboard.WriteString(text)
	must(t, err)
	return terminal
}
