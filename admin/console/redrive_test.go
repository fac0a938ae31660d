package console

import (
	"strings"
	"testing"

	"ringlog/group/share"
)

func TestLettersOfQueuesWithLongIDs(t *testing.T) {
	prefix := strings.Repeat("q", headerBytesMax)
	letter := scannedRecord{Headers: [][2]excerpt{{{Data: []byte(share.HeaderGroup)}, excerptOf([]byte(prefix+"-eu"), headerBytesMax)}}}
	if own, other := letter.isLetterOf(prefix+"-eu"), letter.isLetterOf(prefix); !own || other {
		t.Errorf("listed for its queue: %t; for the queue named like the truncated header: %t", own, other)
	}
}
