package replication

import (
	"testing"

	"ringlog/test/kit/testenv"
)

func TestMain(m *testing.M) {
	testenv.AvoidHugePages()
	m.Run()
}
