package crashtest

import (
	"fmt"
	"time"

	"ringlog/buffer"
	"ringlog/engine/readcache"
)

// pools is the memory of one life.
type pools struct {
	tail, cold *buffer.Pool
	cache      *readcache.Cache // may be nil
	lives      int
}

// livesMax is how many lives share a pair of pools: making one costs more than
// a short life, and a pool remembers every engine that asked to be notified.
const livesMax = 64

func (x *explorer) takePools() *pools {
	if n := len(x.idlePools); n > 0 {
		p := x.idlePools[n-1]
		x.idlePools = x.idlePools[:n-1]
		return p
	}
	p := &pools{tail: buffer.NewPool("tail", poolBytes), cold: buffer.NewPool("cold", poolBytes)}
	if x.config.Seed%2 == 1 && x.config.Broken == 0 {
		p.cache = newCache()
	}
	return p
}

// newCache returns a cache in spare RAM that copies at once, or nil on a system that has none. Only some seeds use one,
// because its hits say nothing about the disk.
func newCache() *readcache.Cache {
	cache, _ := readcache.New(readcache.Options{Bytes: 8 * poolBytes, Synchronous: true, Now: func() time.Duration { return 0 }})
	return cache
}

// givePools takes back the memory of a life that is over. All of it must be there.
func (x *explorer) givePools(p *pools) error {
	for _, pool := range []*buffer.Pool{p.tail, p.cold} {
		if n := pool.InUseBytes(); n > 0 {
			return fmt.Errorf("%d bytes of pool %s are still in use after the engine's end", n, pool.Name())
		}
	}
	if p.lives++; p.lives < livesMax {
		x.idlePools = append(x.idlePools, p)
		return nil
	}
	return p.close()
}

func (p *pools) close() error {
	if p.cache != nil {
		p.cache.Close()
	}
	if err := p.tail.Close(); err != nil {
		return err
	}
	return p.cold.Close()
}

// closePools ends an exploration.
func (x *explorer) closePools() error {
	for _, p := range x.idlePools {
		if err := p.close(); err != nil {
			return err
		}
	}
	x.idlePools = nil
	return nil
}
