package tier

import (
	"os"
	"testing"

	"ringlog/internal/testkit/testenv"
)

func TestMain(m *testing.M) {
	os.Setenv("GOTMPDIR", testenv.TempRoot())
	m.Run()
}
