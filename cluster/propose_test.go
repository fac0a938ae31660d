package cluster

import (
	"testing"

	"ringlog/meta"
)

func TestComparedElectionsWaitForNoOtherBrokerAtAnyLevel(t *testing.T) {
	for _, command := range []meta.Command{meta.ApplySurvey{}, meta.ApplyReviews{}} {
		if !isBackground(command) {
			t.Errorf("%T waits until every broker has applied it", command)
		}
	}
}
