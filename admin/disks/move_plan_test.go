package disks

import (
	"fmt"
	"strings"
	"testing"

	"ringlog/internal/adminwire"
)

func TestMovePlans(t *testing.T) {
	online := func(path string, usable int64, replicas ...Replica) Disk {
		return Disk{Path: path + "/logs", State: adminwire.DiskOnline, UsableBytes: usable, Replicas: replicas}
	}
	replica := func(partition int32, bytes int64) Replica {
		return Replica{Topic: "t", Partition: partition, Bytes: bytes}
	}
	future := func(partition int32) Replica { return Replica{Topic: "t", Partition: partition, Future: true} }
	source := online("/a", 0, replica(0, 10), replica(1, 60), replica(2, 50))
	cordoned := online("/c", 1000)
	cordoned.Cordoned = true
	drain := Goal{From: "/a"}
	for name, c := range map[string]struct {
		goal  Goal
		disks []Disk
		tried map[string][]string
		want  string
	}{
		"largest first, where it fits": {drain, []Disk{source, online("/b", 55), online("/c", 100)}, nil, "t-1 /c, t-2 /b, t-0 /c"},
		"no room":                      {drain, []Disk{source, online("/b", 80), cordoned}, nil, "t-1 /b, t-2 failed, t-0 /b"},
		"running moves take room":      {drain, []Disk{source, online("/b", 65, future(1)), online("/c", 62)}, nil, "t-1 /b running, t-2 /c, t-0 /c"},
		"another disk after a failure": {drain, []Disk{online("/a", 0, replica(0, 1)), online("/b", 99), online("/c", 9)}, map[string][]string{"t-0": {"/b/logs"}}, "t-0 /c"},
		"arrivals are canceled":        {drain, []Disk{online("/a", 9, future(0)), online("/b", 9, replica(0, 1))}, nil, "t-0 /b"},
		"named partitions":             {Goal{Topic: "t", Partitions: []int32{0, 3}, To: "/b/"}, []Disk{source, online("/b", 0, replica(3, 1))}, nil, "t-0 /b"},
		"another target":               {Goal{Topic: "t", Partitions: []int32{0}, To: "/c"}, []Disk{source, online("/b", 9, future(0)), online("/c", 9)}, nil, "t-0 /c"},
		"the target fails":             {Goal{Topic: "t", Partitions: []int32{0}, To: "/b"}, []Disk{source, {Path: "/b/logs", State: adminwire.DiskOffline}}, nil, "t-0 failed"},
	} {
		var got []string
		for _, m := range c.goal.plan(c.disks, c.tried) {
			to := strings.TrimSuffix(m.To, "/logs")
			if m.Error != "" {
				to = "failed"
			} else if m.running {
				to += " running"
			}
			got = append(got, fmt.Sprint(m.Name(), " ", to))
		}
		if strings.Join(got, ", ") != c.want {
			t.Errorf("%s: got %v, want %s", name, got, c.want)
		}
	}
}
