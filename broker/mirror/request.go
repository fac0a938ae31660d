package mirror

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"ringlog/internal/auth/clientauth"
	"ringlog/meta"
)

// Op is what a Request asks for.
type Op string

// The operations.
const (
	OpStatus   Op = "status"
	OpCreate   Op = "create"
	OpSet      Op = "set"
	OpPause    Op = "pause"
	OpResume   Op = "resume"
	OpResync   Op = "resync"
	OpDelete   Op = "delete"
	OpPromote  Op = "promote"
	OpFailover Op = "failover"
)

// AllGroups is the group pattern of a new mirror. Only positions in the mirror's topics are copied.
const AllGroups = ".*"

// Bounds of the poll interval.
const intervalMillisMin, intervalMillisDefault, intervalMillisMax = 100, 5000, 3_600_000

// Request is one operation on a mirror. It names no file and carries no credentials.
type Request struct {
	Op   Op     `json:"op"`
	Name string `json:"name"`
	// Select is a regular expression for the topics to act on; "" is the whole mirror.
	Select string `json:"select,omitempty"`
	// AcceptGaps lets OpPromote proceed although the source deleted records before they were copied.
	AcceptGaps bool `json:"accept_gaps,omitempty"`
	// ExcludeGroups is a regular expression for the groups that OpPromote leaves behind.
	ExcludeGroups string `json:"exclude_groups,omitempty"`
	// Discard confirms that OpResync or OpDelete deletes mirrored records.
	Discard bool `json:"discard,omitempty"`

	// The settings of OpCreate and OpSet. Nil ones keep their default or current value.
	Source            []string `json:"source,omitempty"`
	TopicPattern      *string  `json:"topic_pattern,omitempty"`
	GroupPattern      *string  `json:"group_pattern,omitempty"`
	BytesPerSecond    *int64   `json:"bytes_per_second,omitempty"`
	IntervalMillis    *int64   `json:"interval_ms,omitempty"`
	ReplicationFactor *int16   `json:"replication_factor,omitempty"`
}

// Failure classifies Response.Error.
type Failure string

// The kinds of failure.
const (
	FailureInvalid  Failure = "invalid"
	FailureNotFound Failure = "not_found"
	FailureRejected Failure = "rejected"
)

// Response is the result of a Request.
type Response struct {
	Error   string  `json:"error,omitempty"`
	Failure Failure `json:"failure,omitempty"`
	// Mirrors has the status afterwards, limited to the selected topics.
	Mirrors []Status `json:"mirrors"`
	// Obstacles say why a promotion or failover is not complete. The same request may succeed later.
	Obstacles []string `json:"obstacles,omitempty"`
	// Permanent says that waiting does not remove the obstacles.
	Permanent bool `json:"permanent,omitempty"`
	// Missed is what a completed promotion found only at the source, or could not check.
	Missed []string `json:"missed,omitempty"`
	Notes  []string `json:"notes,omitempty"`
}

type requestError struct {
	failure Failure
	text    string
}

func (e requestError) Error() string { return e.text }

func invalidf(format string, arguments ...any) error {
	return requestError{FailureInvalid, fmt.Sprintf(format, arguments...)}
}

// Serve is Do for JSON. Without mayChange it accepts only OpStatus.
func (s *Service) Serve(ctx context.Context, body []byte, mayChange bool) []byte {
	var r Request
	var response Response
	decoder := json.NewDecoder(bytes.NewReader(body))
	decoder.DisallowUnknownFields()
	if decoder.Decode(&r) != nil {
		response = Response{Error: "the broker does not understand the request; use a ringlog command of its version", Failure: FailureInvalid}
	} else if r.Op != OpStatus && !mayChange {
		response = Response{Error: "changing a mirror needs Alter on the cluster", Failure: FailureRejected}
	} else {
		response = s.Do(ctx, r)
	}
	encoded, _ := json.Marshal(response) // every number is finite
	return encoded
}

// Do carries out a request that the caller has authorized.
func (s *Service) Do(ctx context.Context, r Request) (response Response) {
	if r.Op == OpStatus && r.Name == "" {
		return Response{Mirrors: s.Status(ctx)}
	}
	err := s.change(ctx, r, &response)
	if m, topics, gone := s.selection(r); err == nil && gone == nil && response.Mirrors == nil {
		response.Mirrors = []Status{s.gather(ctx).status(m, topics)}
	}
	response.Obstacles, response.Missed, response.Notes = clip(response.Obstacles), clip(response.Missed), clip(response.Notes)
	if err != nil {
		known, _ := errors.AsType[requestError](err)
		response.Error, response.Failure = err.Error(), cmp.Or(known.failure, FailureRejected)
	} else if r.Op != OpStatus && len(response.Obstacles) == 0 {
		s.log.Info("a mirror was changed", "mirror", r.Name, "operation", r.Op, "topics", cmp.Or(r.Select, "all"))
	}
	return response
}

func (s *Service) change(ctx context.Context, r Request, response *Response) error {
	if r.Op != OpStatus { // this broker's image may lack the caller's previous change
		if err := s.broker.CatchUp(ctx); err != nil {
			return err
		}
	}
	if r.Op == OpCreate {
		return s.create(ctx, r, response)
	}
	m, topics, err := s.selection(r)
	if err != nil {
		return err
	}
	switch r.Op {
	case OpStatus:
		return nil
	case OpSet:
		return s.put(ctx, *m, r, response)
	case OpPause:
		return s.changeTopics(ctx, m, meta.MirrorPause, where(topics, copying), r.Select == "")
	case OpResume:
		if m.Paused && r.Select != "" {
			return invalidf("the whole mirror is paused; resume it without selecting topics")
		}
		return s.changeTopics(ctx, m, meta.MirrorResume, where(topics, copying), r.Select == "")
	case OpResync:
		return s.resync(ctx, m, topics, r, response)
	case OpDelete:
		if topics = where(topics, (*meta.Topic).ReadOnly); len(topics) > 0 && !r.Discard {
			return invalidf("%d topics, such as %s, are not promoted; keep them with ringlog mirror promote or failover, or delete their records with --discard", len(topics), topics[0].Name)
		}
		return s.changeTopics(ctx, m, meta.MirrorDrop, topics, r.Select == "")
	case OpPromote:
		return s.promote(ctx, m, r, response)
	case OpFailover:
		return s.failover(ctx, m, r, response)
	}
	return invalidf("unknown operation %.40q", r.Op)
}

// selection returns the mirror and the topics that a request names.
func (s *Service) selection(r Request) (*meta.Mirror, []*meta.Topic, error) {
	image := s.broker.Image()
	m, ok := image.Mirror(r.Name)
	if !ok {
		return nil, nil, requestError{FailureNotFound, fmt.Sprintf("there is no mirror %.100q", r.Name)}
	}
	pattern, err := matcher(cmp.Or(r.Select, ".*"))
	if err != nil {
		return nil, nil, err
	}
	topics := where(slices.Collect(image.MirrorTopics(m.Name)), func(t *meta.Topic) bool { return pattern.MatchString(t.Name) })
	if len(topics) == 0 && r.Select != "" {
		return nil, nil, requestError{FailureNotFound, fmt.Sprintf("no topic of mirror %s matches %.100q", m.Name, r.Select)}
	}
	return m, topics, nil
}

func where(topics []*meta.Topic, keep func(*meta.Topic) bool) []*meta.Topic {
	return slices.DeleteFunc(slices.Clone(topics), func(t *meta.Topic) bool { return !keep(t) })
}

func namesOf(topics []*meta.Topic) []string {
	names := make([]string, len(topics))
	for i, topic := range topics {
		names[i] = topic.Name
	}
	return names
}

func (s *Service) changeTopics(ctx context.Context, m *meta.Mirror, op meta.MirrorOp, topics []*meta.Topic, whole bool) error {
	command := meta.ChangeMirror{Mirror: m.Name, MirrorID: m.ID, Op: op, Whole: whole}
	for _, topic := range topics {
		command.Topics = append(command.Topics, topic.ID)
	}
	_, err := s.broker.ChangeMirror(ctx, command)
	return err
}

// open returns a client of its own for one request.
func (s *Service) open(m *meta.Mirror) (*source, error) {
	file, err := fileOf(s.options.Files, m)
	if err != nil {
		return nil, err
	}
	return dial(m, file)
}

func (s *Service) create(ctx context.Context, r Request, response *Response) error {
	image := s.broker.Image()
	switch _, exists := image.Mirror(r.Name); {
	case meta.CheckTopicName(r.Name) != nil || len(r.Name) > 100:
		return invalidf("a mirror's name has 1 to 100 letters, digits, '.', '_' and '-'")
	case exists:
		return fmt.Errorf("mirror %s already exists", r.Name)
	case r.Source == nil || r.TopicPattern == nil:
		return invalidf("a mirror needs a source and a pattern for its topics")
	}
	return s.put(ctx, meta.Mirror{Name: r.Name, GroupPattern: AllGroups, IntervalMillis: intervalMillisDefault, ReplicationFactor: -1}, r, response)
}

// withSettings returns m with the settings of a request, except its addresses.
func withSettings(m meta.Mirror, r Request) (meta.Mirror, error) {
	m.TopicPattern, m.GroupPattern = *cmp.Or(r.TopicPattern, &m.TopicPattern), *cmp.Or(r.GroupPattern, &m.GroupPattern)
	m.BytesPerSecond, m.IntervalMillis = *cmp.Or(r.BytesPerSecond, &m.BytesPerSecond), *cmp.Or(r.IntervalMillis, &m.IntervalMillis)
	m.ReplicationFactor = *cmp.Or(r.ReplicationFactor, &m.ReplicationFactor)
	_, badTopics := matcher(m.TopicPattern)
	_, badGroups := matcher(m.GroupPattern)
	switch {
	case m.TopicPattern == "":
		return m, invalidf("the pattern for topics is empty")
	case m.BytesPerSecond < 0:
		return m, invalidf("the throttle is negative")
	case m.IntervalMillis < intervalMillisMin || m.IntervalMillis > intervalMillisMax:
		return m, invalidf("the interval must be between 100 ms and 1 h")
	case m.ReplicationFactor < 1 && m.ReplicationFactor != -1:
		return m, invalidf("the replication factor must be positive")
	}
	return m, cmp.Or(badTopics, badGroups)
}

// put stores a mirror. New addresses or topics are first checked at the source.
func (s *Service) put(ctx context.Context, m meta.Mirror, r Request, response *Response) (err error) {
	if m, err = withSettings(m, r); err != nil {
		return err
	}
	if r.Source == nil && r.TopicPattern == nil {
		_, err = s.broker.ChangeMirror(ctx, meta.PutMirror{Mirror: m})
		return err
	}
	var auth clientauth.Config
	if r.Source != nil {
		if auth, err = setSource(&m, s.options.Files, r.Source); err != nil {
			return err
		}
	}
	src, err := s.open(&m)
	if err != nil {
		return err
	}
	defer src.Close()
	if err := s.checkSource(ctx, src, &m); err != nil {
		return auth.Explain(err)
	}
	if _, err := s.broker.ChangeMirror(ctx, meta.PutMirror{Mirror: m}); err != nil {
		return err
	}
	s.followNow(ctx, src, m.Name, response)
	if !m.Secured && len(s.options.Files) > 0 {
		response.Notes = append(response.Notes, "the mirror connects without TLS and SASL: "+explainNoFile(s.options.Files, m.Source))
	}
	return nil
}

// checkSource learns the source's cluster id, and rejects a mirror that could not create its topics.
func (s *Service) checkSource(ctx context.Context, src *source, m *meta.Mirror) error {
	c, err := src.describe(ctx, nil)
	if state := stateOf(err); (state == StateUnreachable || state == StateDenied) && !m.Secured {
		return fmt.Errorf("%w; it may need TLS or SASL, and %s", err, explainNoFile(s.options.Files, m.Source))
	} else if err != nil {
		return err
	}
	image := s.broker.Image()
	if m.SourceClusterID, src.clusterID = c.clusterID, c.clusterID; c.clusterID == image.ClusterID {
		return errors.New("the source is this cluster")
	}
	if brokers := len(image.Brokers()); int(m.ReplicationFactor) > brokers {
		return fmt.Errorf("%w: %d exceeds the %d brokers", meta.ErrInvalidReplicationFactor, m.ReplicationFactor, brokers)
	}
	wanted, err := c.wanted(m)
	for _, name := range wanted {
		if topic, exists := image.Topic(name); exists && (topic.Mirror == nil || topic.Mirror.Name != m.Name) {
			return fmt.Errorf("topic %s already exists here; delete it, or leave it out of the pattern", name)
		}
	}
	return err
}

// followNow does not wait for the next poll. What fails here is repeated by it.
func (s *Service) followNow(ctx context.Context, src *source, name string, response *Response) {
	if m, ok := s.broker.Image().Mirror(name); ok && !m.Paused {
		f, err := s.followTopics(ctx, src, m, nil)
		if err != nil {
			f.problemf("topics are not followed yet: %v", err)
		}
		if err == nil && m.GroupPattern != "" {
			src.noteHiddenGroups(ctx, &f)
		}
		response.Notes = slices.Concat(f.problems, f.notes)
	}
}

// resync deletes topics so that they are copied again. Without a selection it takes those that cannot continue.
func (s *Service) resync(ctx context.Context, m *meta.Mirror, topics []*meta.Topic, r Request, response *Response) error {
	if m.Paused || m.Stopped {
		return invalidf("mirror %s is paused or promoted, so it would not copy the topics again", m.Name)
	}
	src, err := s.open(m)
	if err != nil {
		return err
	}
	defer src.Close()
	c, err := src.describe(ctx, nil)
	if err != nil {
		return err
	}
	topics = where(topics, func(t *meta.Topic) bool {
		_, err := c.find(t.Name, t.Mirror.SourceID)
		return copying(t) && (r.Select != "" || err == errRecreated || slices.ContainsFunc(t.Mirror.Partitions, faulted))
	})
	if len(topics) == 0 {
		return invalidf("no topic needs a resync; to copy a healthy one again, select it with --topics")
	}
	wanted, _ := c.wanted(m)
	for _, topic := range topics {
		if _, err := c.find(topic.Name, meta.TopicID{}); err != nil || !slices.Contains(wanted, topic.Name) {
			return fmt.Errorf("topic %s is kept, because it could not be copied again: %w", topic.Name, cmp.Or(err, errors.New("it does not match the mirror's pattern")))
		}
	}
	if !r.Discard {
		return invalidf("this deletes the local records of %v, which may be their only copy; confirm with --discard", clip(namesOf(topics)))
	}
	if err := s.changeTopics(ctx, m, meta.MirrorResync, topics, false); err != nil {
		return err
	}
	s.log.Warn("mirrored topics were deleted for a resync", "mirror", m.Name, "topics", namesOf(topics))
	s.followNow(ctx, src, m.Name, response)
	return nil
}

func faulted(p meta.MirrorPartition) bool { return p.Fault != meta.NoMirrorFault }
