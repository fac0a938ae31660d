package mirror

import "testing"

func TestFetchSizeFillsTheWindowsOfAQuota(t *testing.T) {
	for _, window := range []int{1 << 20, 5 << 20, 15 << 20, 100 << 20} {
		size := fetchSize(fetchBytesMax)
		for range 3 {
			left := window
			for withheld := 0; withheld < 8; {
				if bytes := int(size); bytes <= left {
					left, size = left-bytes, size.after(bytes, false)
				} else {
					withheld, size = withheld+1, size.after(0, true)
				}
			}
			if left > window/10 {
				t.Errorf("%d of %d bytes are unused", left, window)
			}
		}
		for range 50 {
			size = size.after(int(size), false)
		}
		if size != fetchBytesMax {
			t.Errorf("the size stays at %d without a quota", size)
		}
	}
}
