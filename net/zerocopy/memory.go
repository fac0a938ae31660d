package zerocopy

import "ringlog/buffer"

// Memory is where spliced data comes from: a *buffer.Pool, or Pools.
type Memory interface {
	HugePage(data []byte) (id uint64, bytes int)
	Expose(id uint64)
}

// Pools is the Memory of up to 256 pools.
type Pools []*buffer.Pool

// poolShift is the position of the pool's index in a page id. A pool of up to 32 TiB leaves that byte zero.
const poolShift = 24

// HugePage implements Memory.
func (p Pools) HugePage(data []byte) (id uint64, bytes int) {
	for i, pool := range p {
		if id, bytes := pool.HugePage(data); bytes > 0 {
			return id | uint64(i)<<poolShift, bytes
		}
	}
	return 0, 0
}

// Expose implements Memory.
func (p Pools) Expose(id uint64) { p[uint8(id>>poolShift)].Expose(id &^ (0xff << poolShift)) }
