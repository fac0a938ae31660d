package console

import (
	"crypto/rand"
	"sync"
)

const (
	loggedCommandsMax     = 64
	loggedCommandBytesMax = 16 << 10
)

// commandLog carries the command of a change to the page that confirms it. In the address it could be forged by a link.
type commandLog struct {
	mu      sync.Mutex
	entries [loggedCommandsMax]loggedCommand
	next    int
}

type loggedCommand struct {
	id, principal string
	command       commandLine
}

// add returns the id for find.
func (l *commandLog) add(principal string, command commandLine) (id string) {
	if len(command) > loggedCommandBytesMax {
		command = "# The command is too long to repeat here."
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	id = rand.Text()
	l.entries[l.next], l.next = loggedCommand{id, principal, command}, (l.next+1)%loggedCommandsMax
	return id
}

func (l *commandLog) find(principal, id string) commandLine {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range l.entries {
		if e.id == id && e.principal == principal {
			return e.command
		}
	}
	return ""
}
