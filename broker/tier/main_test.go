package tier

import (
	"os"
	"testing"

	"ringlog/test/kit/testenv"
)

func TestMain(m *testing.M) {
	os.Setenv("GOTMPDIR", testenv.TempRoot())
	m.Run()
}
