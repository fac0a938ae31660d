package ringlogtest

import (
	"fmt"
	"testing"

	"ringlog/internal/porttest"
)

// StartNative is Start with the native protocol enabled. It also returns the native address.
func StartNative(t testing.TB, options Options) (*Broker, string) {
	t.Helper()
	address := fmt.Sprintf("127.0.0.1:%d", porttest.Take(t, 1)[0])
	options.Flags = append([]string{"--native-addr", address}, options.Flags...)
	return Start(t, options), address
}
