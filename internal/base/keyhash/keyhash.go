// Package keyhash maps record keys to partitions.
package keyhash

import (
	"encoding/binary"
	"math"
)

// Partition agrees with the default partitioner of Kafka's Java client.
func Partition(key []byte, partitions int) int {
	return int(murmur2(key) & math.MaxInt32 % uint32(partitions))
}

func murmur2(data []byte) uint32 {
	const seed, multiplier = 0x9747b28c, 0x5bd1e995
	h := seed ^ uint32(len(data))
	for ; len(data) >= 4; data = data[4:] {
		k := binary.LittleEndian.Uint32(data) * multiplier
		h = h*multiplier ^ (k^k>>24)*multiplier
	}
	if len(data) > 0 {
		for i, b := range data {
			h ^= uint32(b) << (8 * i)
		}
		h *= multiplier
	}
	h = (h ^ h>>13) * multiplier
	return h ^ h>>15
}
