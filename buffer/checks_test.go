package buffer

import "testing"

func TestTestBinariesCheckTheirPools(t *testing.T) {
	if !isTestBinary() || !checksOn {
		t.Errorf("recognized as a test binary: %t, checks on: %t", isTestBinary(), checksOn)
	}
}
