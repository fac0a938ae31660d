//go:build darwin || freebsd

package loop

import gnetio "github.com/panjf2000/gnet/v2/pkg/io"

func startEngine(options Options) (engine, error) {
	return startGnet(options.LoopCount, options.Logger, newSocketBell)
}

type vector struct{}

// Write is one writev. Loops never skip bytes.
func (*vector) Write(descriptor uintptr, parts [][]byte, _ int) (int, error) {
	n, err := gnetio.Writev(int(descriptor), parts)
	return max(n, 0), err
}
