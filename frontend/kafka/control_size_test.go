package kafka

import (
	"reflect"
	"testing"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// populate gives every array two elements and every string and number a value.
func populate(v reflect.Value) {
	switch {
	case !v.CanSet():
	case v.CanInt():
		v.SetInt(7)
	case v.Kind() == reflect.String:
		v.SetString("text")
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		populate(v.Elem())
	case v.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 2, 2))
		populate(v.Index(0))
	case v.Kind() == reflect.Struct:
		for i := range v.NumField() {
			populate(v.Field(i))
		}
	}
}

func TestOutlinesMatchEveryVersion(t *testing.T) {
	for key, describe := range outlines {
		for version := registry[key].min; version <= registry[key].max; version++ {
			body := key.Request()
			populate(reflect.ValueOf(body).Elem())
			body.SetVersion(version)
			o := outline{wire: wire{Reader: kbin.Reader{Src: body.AppendTo(nil)}, flexible: body.IsFlexible()}, version: version, elementsMax: controlElementsMin}
			describe(&o)
			o.countTags()
			if err := o.finish(key.Name()); err != nil || o.elements < 2 && (key != kmsg.FindCoordinator || version >= 4) {
				t.Errorf("%s v%d: %d elements, %v", key.Name(), version, o.elements, err)
			}
		}
	}
}

func TestLargeControlRequestsAreBoundedByElementsAndBytes(t *testing.T) {
	p := &Protocol{controlBytesMax: 4 << 20, controlElementsMax: controlElementsMax(0)}
	for _, c := range []struct {
		protocols, bytes int
		accepted         bool
	}{{1, 3 << 20, true}, {1, 4 << 20, false}, {controlElementsMin, 0, true}, {controlElementsMin + 1, 0, false}} {
		join := kmsg.JoinGroupRequest{Protocols: make([]kmsg.JoinGroupRequestProtocol, c.protocols)}
		join.Protocols[0].Metadata = make([]byte, c.bytes)
		if err := p.checkControlSize(&request{api: registry[kmsg.JoinGroup], body: join.AppendTo(nil)}); (err == nil) != c.accepted {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
