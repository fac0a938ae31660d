package search

import (
	"reflect"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
)

// largeBytes is the size from which a value is decoded only once, however often a loop uses it.
const largeBytes = 1 << 10

// tree presents a document as CEL values.
type tree struct {
	document
	budget *budget
	large  map[int32]ref.Val
	// objects[:used] spare an allocation for the first objects of a record.
	objects [32]object
	used    int
}

func (t *tree) release() {
	clear(t.objects[:t.used])
	t.Text, t.large, t.used = nil, nil, 0
}

func (t *tree) at(index int32) ref.Val {
	if index == 0 || len(t.raw(index)) < largeBytes {
		return t.decode(index)
	}
	if t.large == nil {
		t.large = map[int32]ref.Val{}
	}
	if t.large[index] == nil {
		t.large[index] = t.decode(index)
	}
	return t.large[index]
}

func (t *tree) decode(index int32) ref.Val {
	text := t.raw(index)
	switch text[0] {
	case '{':
		if t.used == len(t.objects) {
			return &object{source: t, index: index}
		}
		o := &t.objects[t.used]
		o.source, o.index, t.used = t, index, t.used+1
		return o
	case '[':
		count := 0
		for i := index + 1; i < t.Tokens[index].Next; i = t.Tokens[i].Next {
			count++
		}
		t.budget.allocate((1 + count) * valueBytes)
		elements := make([]ref.Val, 0, count)
		for i := index + 1; len(elements) < count; i = t.Tokens[i].Next {
			elements = append(elements, t.at(i))
		}
		return types.NewRefValList(types.DefaultTypeAdapter, elements)
	case '"':
		t.budget.allocate(len(text))
		return types.String(t.content(index))
	case 't', 'f':
		return types.Bool(text[0] == 't')
	case 'n':
		return types.NullValue
	}
	t.budget.allocate(len(text))
	return numberOf(string(text))
}

// asText returns the JSON of a value with its escapes resolved.
func (t *tree) asText(index int32) ref.Val {
	t.budget.work(len(t.raw(index)))
	return t.budget.newString(t.unescape(t.raw(index)))
}

func (t *tree) lookUp(index int32, name string) ref.Val {
	found, searched := t.member(index, name)
	if t.budget.work(searched); found == 0 {
		return nil
	}
	return t.at(found)
}

func (t *tree) collect(index int32, into map[ref.Val]ref.Val) {
	t.budget.allocate(mapBytes)
	for i := index + 1; i < t.Tokens[index].Next; i = t.Tokens[i+1].Next {
		t.budget.allocate(2 * valueBytes)
		into[t.at(i)] = t.at(i + 1)
	}
}

func (t *tree) weight(index int32) int {
	return len(t.raw(index)) + stepWork*int(t.Tokens[index].Next-index)
}

// headerSource presents the headers of the current record. The last header of a name counts.
type headerSource struct{ *expression }

func (s headerSource) lookUp(_ int32, name string) ref.Val {
	var value []byte
	found := false
	for h := range s.matcher.record.allHeaders {
		if s.budget.work(stepWork + len(h.Key)); string(h.Key) == name {
			value, found = h.Value, true
		}
	}
	if !found {
		return nil
	}
	return s.plain(value)
}

func (s headerSource) collect(_ int32, into map[ref.Val]ref.Val) {
	for h := range s.matcher.record.allHeaders {
		s.budget.allocate(2 * valueBytes)
		into[s.budget.newString(h.Key)] = s.plain(h.Value)
	}
}

func (s headerSource) weight(int32) (total int) {
	for h := range s.matcher.record.allHeaders {
		total += stepWork + len(h.Key) + len(h.Value)
	}
	return total
}

// objectSource holds the members of objects, which it knows by index.
type objectSource interface {
	// lookUp returns nil for a missing member.
	lookUp(index int32, name string) ref.Val
	collect(index int32, into map[ref.Val]ref.Val)
	// weight is the work of comparing the whole object.
	weight(index int32) int
}

// object is a traits.Mapper that decodes single members on demand. Only operations on all members build a map.
type object struct {
	source objectSource
	index  int32
	built  traits.Mapper
}

func (o *object) whole() traits.Mapper {
	if o.built == nil {
		members := map[ref.Val]ref.Val{}
		o.source.collect(o.index, members)
		o.built = types.NewRefValMap(types.DefaultTypeAdapter, members)
	}
	return o.built
}

func (o *object) Find(key ref.Val) (ref.Val, bool) {
	name, ok := key.(types.String)
	if !ok {
		return nil, false
	}
	if o.built != nil {
		return o.built.Find(key)
	}
	value := o.source.lookUp(o.index, string(name))
	return value, value != nil
}

func (o *object) Contains(key ref.Val) ref.Val {
	_, found := o.Find(key)
	return types.Bool(found)
}

func (o *object) Equal(other ref.Val) ref.Val {
	if _, ok := other.(traits.Mapper); !ok {
		return types.False
	}
	return o.whole().Equal(other)
}

func (o *object) Get(key ref.Val) ref.Val                      { return o.whole().Get(key) }
func (o *object) Iterator() traits.Iterator                    { return o.whole().Iterator() }
func (o *object) Size() ref.Val                                { return o.whole().Size() }
func (o *object) Type() ref.Type                               { return types.MapType }
func (o *object) Value() any                                   { return o.whole().Value() }
func (o *object) ConvertToType(to ref.Type) ref.Val            { return o.whole().ConvertToType(to) }
func (o *object) ConvertToNative(to reflect.Type) (any, error) { return o.whole().ConvertToNative(to) }
