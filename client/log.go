package client

import (
	"cmp"
	"fmt"
	"log/slog"
	"maps"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// warningInterval is how long a warning is not repeated.
	warningInterval = 30 * time.Second
	// warningSubjectsMax is how many warnings are limited separately. Further ones are limited by their message alone.
	warningSubjectsMax = 100
)

// logger writes rate-limited warnings to Config.Logger.
type logger struct {
	out   *slog.Logger // nil means slog.Default(), which the program may set after Dial
	count atomic.Int64 // of warnings, including the suppressed ones

	mu     sync.Mutex
	logged map[warningKey]time.Time
}

type warningKey struct{ message, subject string }

// warn logs a constant message with slog's keys and values. The first value is the subject, such as a topic or a
// broker: a message is logged once per warningInterval for each subject. warn runs the program's log handler, so
// callers should hold no lock.
func (l *logger) warn(message string, attributes ...any) {
	l.count.Add(1)
	key := warningKey{message: message}
	if len(attributes) >= 2 {
		key.subject = fmt.Sprint(attributes[1])
	}
	if l.admit(key, time.Now()) {
		l.output().Warn(message, attributes...)
	}
}

func (l *logger) output() *slog.Logger { return cmp.Or(l.out, slog.Default()) }

// admit reports whether a warning is due, and notes that it was logged.
func (l *logger) admit(key warningKey, now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.logged, func(_ warningKey, at time.Time) bool { return now.Sub(at) >= warningInterval })
	if _, recent := l.logged[key]; !recent && len(l.logged) >= warningSubjectsMax {
		key.subject = ""
	}
	if _, recent := l.logged[key]; recent {
		return false
	}
	if l.logged == nil {
		l.logged = map[warningKey]time.Time{}
	}
	l.logged[key] = now
	return true
}
