package broker_test

import (
	"testing"

	"ringlog/internal/testkit/testenv"
)

func TestMain(m *testing.M) {
	testenv.AvoidHugePages()
	m.Run()
}
