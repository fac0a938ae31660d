package fsinfo

import (
	"testing"
	"testing/fstest"
)

func TestQgroupLimitsTheSizes(t *testing.T) {
	for _, c := range []struct {
		files       map[string]string
		total, free int64
	}{
		{nil, 1000, 500},
		{map[string]string{"max_referenced": "0", "referenced": "100"}, 1000, 500},
		{map[string]string{"max_referenced": "300", "referenced": "100", "rsv_data": "40", "rsv_meta_pertrans": "10"}, 300, 150},
		{map[string]string{"max_referenced": "300", "referenced": "100", "max_exclusive": "90", "exclusive": "95"}, 90, 0},
		{map[string]string{"max_referenced": "5000", "referenced": "100"}, 1000, 500},
	} {
		qgroup := fstest.MapFS{}
		for name, text := range c.files {
			qgroup[name] = &fstest.MapFile{Data: []byte(text + "\n")}
		}
		if got, _ := withQgroup(Info{TotalBytes: 1000, FreeBytes: 500}, qgroup); got.TotalBytes != c.total || got.FreeBytes != c.free {
			t.Errorf("%v: %d of %d bytes are free, want %d of %d", c.files, got.FreeBytes, got.TotalBytes, c.free, c.total)
		}
	}
}
