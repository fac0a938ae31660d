package clusterstatus

import (
	"encoding/json"
	"fmt"

	"ringlog/internal/base/features"
)

// A broker is far behind its metadata from either of these on. Less than that passes within seconds.
const backlogLogsMax, backlogSecondsMax = 1000, 5

func (b *Broker) readBacklog(encoded []byte) {
	if backlog := new(features.Backlog); json.Unmarshal(encoded, backlog) == nil {
		b.Backlog = backlog
	}
}

func (s *Status) judgeBacklog(b *Broker) {
	switch {
	case b.Backlog == nil:
	case b.Backlog.Logs >= backlogLogsMax:
		s.Problems = append(s.Problems, fmt.Sprintf("broker %d is behind the metadata: it has yet to create %d logs", b.ID, b.Backlog.Logs))
	case b.Backlog.Seconds >= backlogSecondsMax:
		s.Problems = append(s.Problems, fmt.Sprintf("broker %d is behind the metadata: it has been opening logs for %d s", b.ID, b.Backlog.Seconds))
	}
}
