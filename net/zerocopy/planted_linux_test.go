//go:build planted

package zerocopy

import (
	"testing"

	"ringlog/internal/base/planted"
)

func TestPlantedPageReuseIsCaught(t *testing.T) {
	planted.Active = planted.SkipPageRelease
	defer func() { planted.Active = 0 }()
	if stalledReaderSeesOldBytes(t) {
		t.Error("reusing an exposed page went unnoticed")
	}
}
