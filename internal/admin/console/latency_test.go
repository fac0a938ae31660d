package console

import (
	"strings"
	"testing"
)

func TestFsyncAdviceNamesTheCommandThatMeasuresIt(t *testing.T) {
	if advice := stageTexts["fsync"][1]; !strings.Contains(advice, "`ringlog perf device`") {
		t.Error(advice)
	}
}
