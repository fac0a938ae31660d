package broker_test

import (
	"testing"

	"ringlog/test/kit/testenv"
)

func TestMain(m *testing.M) {
	testenv.AvoidHugePages()
	m.Run()
}
