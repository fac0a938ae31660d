package console

import (
	"crypto/rand"
	"fmt"
	"sync"
)

const (
	loggedNoticesMax    = 64
	loggedNoticeTextMax = 16 << 10
)

// notice is what a page says about the request that led to it.
type notice struct {
	// Command is that of a change.
	Command commandLine
	// Repeated says that the change was submitted again, and not applied again.
	Repeated bool
	// DownloadError says why a download did not start.
	DownloadError string
}

// noticeLog carries a notice across a redirect. In the address it could be forged by a link.
type noticeLog struct {
	mu      sync.Mutex
	entries [loggedNoticesMax]loggedNotice
	next    int
}

type loggedNotice struct {
	id, principal string
	notice        notice
}

// add returns the id for find.
func (l *noticeLog) add(principal string, n notice) (id string) {
	n.Command = n.Command.shortened()
	n.DownloadError = fmt.Sprintf("%.*s", loggedNoticeTextMax, n.DownloadError)
	l.mu.Lock()
	defer l.mu.Unlock()
	id = rand.Text()
	l.entries[l.next], l.next = loggedNotice{id, principal, n}, (l.next+1)%loggedNoticesMax
	return id
}

func (l *noticeLog) find(principal, id string) notice {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range l.entries {
		if e.id == id && e.principal == principal {
			return e.notice
		}
	}
	return notice{}
}

// shortened replaces a command that is too long to keep in memory.
func (l commandLine) shortened() commandLine {
	if len(l) > loggedNoticeTextMax {
		return "# The command is too long to repeat here."
	}
	return l
}
