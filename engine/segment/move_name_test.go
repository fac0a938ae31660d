package segment

import "testing"

// The names are a stored format.
func TestMoveNames(t *testing.T) {
	const id = "ab010000000000000000000000000000"
	base := MoveName{LogID: [16]byte{0xab, 1}, Token: 0xc0ffee}
	for name, want := range map[string]MoveName{
		id + ".0000000000c0ffee.future": base.In(MoveFuture),
		id + ".0000000000c0ffee.moved":  base.In(MoveRetired),
		id + ".0000000000c0ffee.stale":  base.In(MoveStale),
	} {
		if got, ok := ParseMoveName(name); !ok || got != want || want.String() != name {
			t.Errorf("%s: parsed %+v, %v; written as %s", name, got, ok, want)
		}
	}
	for _, name := range []string{"", id, id + ".deleted", id + ".c0ffee.future", id + ".0000000000C0FFEE.future",
		id + ".0000000000c0ffee.future.old", id + "00.0000000000c0ffee.moved", "ab.0000000000c0ffee.moved", "..stale"} {
		if got, ok := ParseMoveName(name); ok {
			t.Errorf("%q parsed as %+v", name, got)
		}
	}
}
