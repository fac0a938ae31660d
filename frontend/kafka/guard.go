package kafka

import (
	"reflect"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/frontend/security"
	"ringlog/meta"
)

// controlTimeMax caps what a control request counts against request_percentage, since handlers mostly wait.
const controlTimeMax = time.Millisecond

// guard stands between one request and its handler.
type guard struct {
	*call
	*security.Session
	serve func()
}

// rule authorizes a request. It removes what is denied, calls serve for the rest and completes the response.
type rule func(g guard, response kmsg.Response)

func typed[Q kmsg.Request, R kmsg.Response](f func(guard, Q, R)) rule {
	return func(g guard, response kmsg.Response) { f(g, g.body.(Q), response.(R)) }
}

func unrestricted(g guard, _ kmsg.Response) { g.serve() }

// guarded runs a handler under the rule of its API and the request quota.
func (c *call) guarded(response kmsg.Response, serve func()) {
	s := c.session.security
	if !s.Supervised() || allowedBeforeAuthentication(c.api.key) {
		serve()
		return
	}
	began := instant()
	c.audited = s.For(describeRequest(c.body))
	c.api.rule(guard{c, c.audited, serve}, response)
	s.ChargeTime(c.clientID, min(instant()-began, controlTimeMax))
	if throttled, ok := response.(kmsg.SetThrottleResponse); ok {
		throttled.SetThrottle(c.session.throttleMillis())
	}
}

// throttleMillis rounds up, so that a client does not return before its pause ends.
func (s *session) throttleMillis() int32 {
	return int32((s.security.Throttle() + time.Millisecond - 1).Milliseconds())
}

// whole serves the request, or sets its top-level error code.
func (g guard) whole(code *int16, denial error) {
	if *code = g.failed(denial); denial == nil {
		g.serve()
	}
}

// onCluster is the rule of an API that needs one cluster operation and has a top-level error code.
func onCluster(op meta.Operation) rule {
	return func(g guard, response kmsg.Response) {
		g.whole(reflect.ValueOf(response).Elem().FieldByName("ErrorCode").Addr().Interface().(*int16), g.CheckCluster(op))
	}
}

// each serves the elements that pass check and adds an error result for every other one.
func each[T, U any](g guard, elements *[]T, results *[]U, check func(T) error) {
	denied := withhold[U](g, elements, check)
	if len(*elements) > 0 || len(denied) == 0 { // an emptied list could mean "all"
		g.serve()
	}
	*results = append(*results, denied...)
}

// eachUnless is each, unless denial rejects the whole request.
func eachUnless[T, U any](denial error, g guard, elements *[]T, results *[]U, check func(T) error) {
	if denial != nil {
		*results = withhold[U](g, elements, func(T) error { return denial })
	} else if check == nil {
		g.serve()
	} else {
		each(g, elements, results, check)
	}
}

// withhold removes the elements that fail check and returns their results.
func withhold[U, T any](g guard, elements *[]T, check func(T) error) (denied []U) {
	*elements = slices.DeleteFunc(*elements, func(element T) bool {
		err := check(element)
		if err != nil {
			var result U
			mirror(reflect.ValueOf(element), reflect.ValueOf(&result).Elem(), g.failed(err))
			denied = append(denied, result)
		}
		return err != nil
	})
	return denied
}

// identifyingFields name an element in both a kmsg request and its response. A bare string or number
// in a request goes into the first of them that fits.
var identifyingFields = []string{"Topic", "TopicID", "Group", "GroupID", "TransactionalID", "Key", "Partition", "ResourceType", "ResourceName"}

// mirror makes to the result that reports an error code for the request element from and its partitions.
func mirror(from, to reflect.Value, code int16) {
	to.Addr().Interface().(interface{ Default() }).Default()
	if field := to.FieldByName("ErrorCode"); field.IsValid() {
		field.SetInt(int64(code))
	}
	for _, name := range [...]string{"Offset", "StartOffset"} {
		if field := to.FieldByName(name); field.IsValid() {
			field.SetInt(-1)
		}
	}
	if from.Kind() != reflect.Struct {
		_ = slices.ContainsFunc(identifyingFields, func(name string) bool { return copyField(from, to.FieldByName(name)) })
		return
	}
	for _, name := range identifyingFields {
		copyField(from.FieldByName(name), to.FieldByName(name))
	}
	if in, out := from.FieldByName("Partitions"), to.FieldByName("Partitions"); in.IsValid() && out.IsValid() {
		out.Set(reflect.MakeSlice(out.Type(), in.Len(), in.Len()))
		for i := range in.Len() {
			mirror(in.Index(i), out.Index(i), code)
		}
	}
}

func copyField(from, to reflect.Value) bool {
	switch {
	case !from.IsValid() || !to.IsValid():
		return false
	case to.Type() == reflect.PointerTo(from.Type()):
		to.Set(reflect.New(from.Type()))
		to.Elem().Set(from)
	case to.Type() == from.Type():
		to.Set(from)
	default:
		return false
	}
	return true
}

func (g guard) topic(op meta.Operation, name string) error { return g.Check(op, meta.ACLTopic, name) }
func (g guard) group(op meta.Operation, name string) error { return g.Check(op, meta.ACLGroup, name) }
func (g guard) transaction(id string) error {
	return g.Check(meta.OpWrite, meta.ACLTransactionalID, id)
}

func (g guard) hidden(resource meta.ACLResource, name string) bool {
	return !g.Allows(meta.OpDescribe, resource, name)
}

// topicByEither checks a topic under its name and its id. An unknown id is left to the handler.
func (g guard) topicByEither(op meta.Operation, name string, id meta.TopicID) error {
	if topic, ok := g.session.protocol.broker.Image().TopicByID(id); ok {
		if err := g.topic(op, topic.Name); err != nil {
			return err
		}
	}
	if name == "" && !id.IsZero() {
		return nil
	}
	return g.topic(op, name)
}

// restrict clears the bits of an authorized-operations field that the principal does not have.
func (g guard) restrict(operations *int32, resource meta.ACLResource, name string) {
	for op := meta.OpRead; op <= meta.OpIdempotentWrite; op++ {
		if *operations&(1<<op) != 0 && !g.Allows(op, resource, name) {
			*operations &^= 1 << op
		}
	}
}
