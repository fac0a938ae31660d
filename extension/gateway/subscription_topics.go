package gateway

// A subscription that selects topics by name follows the metadata. Most changes of it concern only leaders, so the
// catalog finds out once for all subscribers whether the topics or the ACLs have changed.

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"ringlog/extension"
	"ringlog/frontend/security"
	"ringlog/internal/base/apistats"
	"ringlog/meta"
)

// leaderCallsMax is how many partitions one operation asks about at a time. Each takes a goroutine.
const leaderCallsMax = 16

// errDeselected says that a subscription no longer covers a topic. It does not leave the package.
var errDeselected = errors.New("gateway: the topic is no longer selected")

type followedTopic struct {
	seats map[int32]*seat
	// whole is set if the topic is selected by name, and not only by cursors.
	whole bool
}

// hiddenTopic is a topic that Match selects and the client may not read.
type hiddenTopic struct {
	name string
	// followed has the positions from before the client lost access, or is nil if it has never had any.
	followed *followedTopic
	// known is set if the client has seen the topic's id. Otherwise a cursor would tell it that the topic exists.
	known bool
}

type catalogEntry struct {
	id         meta.TopicID
	partitions int
}

// catalog gives the list of topics and the ACLs a version.
type catalog struct {
	mu      sync.Mutex
	image   *meta.Image
	topics  []catalogEntry
	version uint64
}

// watchCatalog is Broker.WatchImage with the version, which is never 0.
func (g *Gateway) watchCatalog() (image *meta.Image, version uint64, replaced <-chan struct{}) {
	c := &g.catalog
	c.mu.Lock()
	defer c.mu.Unlock()
	image, replaced = g.Broker.WatchImage()
	if image != c.image {
		topics := make([]catalogEntry, 0, image.TopicCount())
		for topic := range image.Topics() {
			topics = append(topics, catalogEntry{topic.ID, len(topic.Partitions)})
		}
		if c.image == nil || image.Access() != c.image.Access() || !slices.Equal(topics, c.topics) {
			c.version++
		}
		c.image, c.topics = image, topics
	}
	return image, c.version, replaced
}

// Follow implements extension.Log.
func (s *session) Follow(ctx context.Context, selection extension.Selection) (extension.Subscription, error) {
	sub, err := s.follow(ctx, selection)
	if err != nil {
		return nil, err
	}
	return sub, nil
}

// followPatiently waits out quotas, as a loop does.
func (s *session) followPatiently(ctx context.Context, selection extension.Selection) (*subscription, error) {
	for {
		sub, err := s.follow(ctx, selection)
		if err == nil {
			return sub, nil
		}
		if err := s.g.waitOutQuota(ctx, err); err != nil {
			return nil, err
		}
	}
}

func (s *session) follow(ctx context.Context, selection extension.Selection) (*subscription, error) {
	selection.Cursors = s.withLineage(selection.Cursors...)
	sub := &subscription{session: s, selection: selection, budget: copyBudget{session: s}}
	sub.named, sub.topics, sub.hidden = map[string]bool{}, map[meta.TopicID]*followedTopic{}, map[meta.TopicID]hiddenTopic{}
	err := s.do(ctx, apistats.Fetch, operationTimeout, func(ctx context.Context) error {
		if len(selection.Topics)+len(selection.Cursors) == 0 && selection.Match == nil {
			return fail(extension.ErrInvalid, "a subscription needs Topics, Match or Cursors")
		}
		if s.conn != nil && s.loops.Load() >= loopsMax { // the frontend has not confirmed the subscription yet
			return errTooManyLoops
		}
		if err := s.security.Spend(security.FetchRate, s.clientID, 0); err != nil {
			return err
		}
		for _, name := range selection.Topics {
			if _, err := s.topic(meta.OpRead, name); err != nil && !errors.Is(err, extension.ErrNotFound) {
				return err
			}
			sub.named[name] = true
		}
		for _, c := range selection.Cursors {
			if err := sub.addCursor(c); err != nil {
				return err
			}
		}
		if sub.selectsByName() {
			image, version, _ := s.g.watchCatalog()
			sub.selectTopics(image, sub.start())
			sub.catalog = version
		}
		ctx, cancel := s.g.untilDrained(ctx)
		defer cancel()
		return sub.fixStart(ctx)
	})
	return sub, s.unmarkReported(err, selection.Cursors...)
}

func (sub *subscription) selectsByName() bool {
	return len(sub.named) > 0 || sub.selection.Match != nil
}

// start is the offset for the selected partitions that exist at Follow and have no cursor. A subscriber that resumes
// from cursors has seen nothing of them.
func (sub *subscription) start() int64 {
	if sub.selection.FromEarliest || sub.selection.Cursors != nil {
		return extension.Earliest
	}
	return extension.Latest
}

func (sub *subscription) addCursor(c extension.Cursor) error {
	if c.Offset < extension.Earliest && (c.Offset != afterOutage || c.Lineage.Epoch <= 0) {
		return fail(extension.ErrInvalid, "offset %d is negative", c.Offset)
	}
	if sub.setAside(c) {
		return nil
	}
	topic, err := sub.session.topic(meta.OpRead, c.Topic)
	if err != nil {
		return err
	}
	if err := cmp.Or(checkTopicID(topic, c), checkPartition(topic, c.Partition)); err != nil {
		return err
	}
	if !sub.addSeat(topic.Topic, c.Partition, startOf(c)) {
		return fail(extension.ErrInvalid, "%s-%d has two cursors", c.Topic, c.Partition)
	}
	return nil
}

// setAside treats a cursor that Topics or Match covers as a running subscription would. It drops the cursor if its topic
// has been deleted, and hides it if the client has lost access. It reports false if the cursor needs a seat.
func (sub *subscription) setAside(c extension.Cursor) bool {
	topic, err := sub.session.g.findTopic(c.Topic)
	named := sub.named[c.Topic]
	matched := !named && sub.selection.Match != nil && (err != nil || !topic.Internal) && sub.selection.Match(c.Topic)
	switch {
	case !named && !matched:
		return false
	case err != nil:
		return errors.Is(err, extension.ErrNotFound)
	case checkTopicID(topic, c) != nil:
		return true
	case named || sub.mayRead(c.Topic):
		return false
	}
	if sub.hidden[topic.ID].followed == nil {
		sub.hidden[topic.ID] = hiddenTopic{c.Topic, &followedTopic{seats: map[int32]*seat{}}, c.Lineage.TopicID != ""}
	}
	if checkPartition(topic, c.Partition) == nil { // an error would describe a topic that the client may not read
		at := startOf(c)
		if at.offset == extension.Latest { // it would be resolved only after the grant
			at.offset = extension.Earliest
		}
		sub.hidden[topic.ID].followed.seats[c.Partition] = &seat{at: at}
	}
	return true
}

// addSeat reports false if the partition has one already.
func (sub *subscription) addSeat(topic *meta.Topic, partition int32, at position) bool {
	t := sub.topics[topic.ID]
	if t == nil {
		t = &followedTopic{seats: map[int32]*seat{}}
		sub.topics[topic.ID] = t
	}
	if t.seats[partition] != nil {
		return false
	}
	s := sub.session.newSeat(topic, partition, at, sub.selection.Uncommitted)
	if t.seats[partition] = s; sub.reader != nil {
		sub.reader.add(s)
	}
	return true
}

// fixStart resolves Latest, and has the leaders check the offsets of the cursors. The cache could not, because it may
// still have records that have been deleted.
func (sub *subscription) fixStart(ctx context.Context) error {
	calls, ctx := errgroup.WithContext(ctx)
	calls.SetLimit(leaderCallsMax)
	for _, s := range sub.seats() {
		whole := sub.topics[s.feed.topic].whole
		if whole && s.at.offset == extension.Earliest {
			continue
		}
		calls.Go(func() error {
			return sub.session.g.retry(ctx, func() error {
				err := sub.askLeader(ctx, s)
				if outage, ok := errors.AsType[leaderlessError](err); ok && whole { // it must not hold up the others
					if s.at.offset == extension.Latest {
						s.at = position{afterOutage, outage.leaderEpoch + 1}
					}
					return nil
				}
				if whole && errors.Is(err, extension.ErrNotFound) { // the loop drops it
					return nil
				}
				if errors.Is(err, extension.ErrOutOfRange) && !sub.selection.RequireInRange {
					s.outOfRange = err
					return nil
				}
				return err
			})
		})
	}
	return calls.Wait()
}

// askLeader makes one attempt to check and resolve the position of a seat.
func (sub *subscription) askLeader(ctx context.Context, s *seat) error {
	g := sub.session.g
	topic, err := g.topicByID(ctx, s.feed.topic)
	if err != nil {
		return err
	}
	leader, err := g.leaderOf(topic, s.feed.partition)
	if err != nil {
		return err
	}
	request := s.feed.fetchRequest(s.at)
	request.BytesMax, request.Probe = 1, true
	response, err := g.fetchFrom(ctx, leader, request)
	if err == nil {
		s.at = position{response.Body.Offset, cmp.Or(response.Body.Epoch, request.Epoch)}
	}
	return inPartition(err, s.topic, s.feed.partition)
}

// refresh applies the changes of the metadata. It returns a channel that is closed at the next one, or nil if they do
// not matter.
func (sub *subscription) refresh() (replaced <-chan struct{}, err error) {
	if !sub.selectsByName() {
		return nil, nil
	}
	image, version, replaced := sub.session.g.watchCatalog()
	if version != sub.catalog {
		if err := sub.checkAccess(); err != nil {
			return nil, err
		}
		sub.selectTopics(image, 0) // unlike Earliest, 0 fails if records are deleted before they are read
		sub.catalog = version
	}
	return replaced, nil
}

// selectTopics adds a seat at offset for each partition that Topics or Match selects and that has none.
func (sub *subscription) selectTopics(image *meta.Image, offset int64) {
	for name := range sub.named {
		if topic, exists := image.Topic(name); exists {
			sub.addTopic(topic, offset)
		}
	}
	if sub.selection.Match == nil {
		return
	}
	for topic := range image.Topics() {
		if _, hidden := sub.hidden[topic.ID]; hidden || topic.Internal || sub.named[topic.Name] {
			continue
		}
		if t := sub.topics[topic.ID]; t != nil && t.whole {
			sub.addTopic(topic, offset)
		} else if !sub.selection.Match(topic.Name) {
			continue
		} else if sub.mayRead(topic.Name) {
			sub.addTopic(topic, offset)
		} else {
			sub.hidden[topic.ID] = hiddenTopic{name: topic.Name}
		}
	}
}

func (sub *subscription) addTopic(topic *meta.Topic, offset int64) {
	if offset == 0 && topic.Mirror != nil { // its logs begin where those of its source do
		offset = extension.Earliest
	}
	for partition := range int32(len(topic.Partitions)) {
		sub.addSeat(topic, partition, position{offset: offset})
	}
	sub.topics[topic.ID].whole = true
}

// mayRead audits nothing, because the client has not asked for the topic by name.
func (sub *subscription) mayRead(topic string) bool {
	return sub.session.security.Allows(meta.OpRead, meta.ACLTopic, topic)
}

// checkAccess applies the login and the ACLs to a subscription that has no records to deliver.
func (sub *subscription) checkAccess() error {
	if err := sub.session.admit(); err != nil {
		return err
	}
	for _, t := range sub.topics {
		for _, s := range t.seats { // any seat stands for its topic
			if err := sub.checkTopic(s); err != nil {
				if err := sub.failed(s, err); err != nil {
					return err
				}
			}
			break
		}
	}
	image := sub.session.g.Broker.Image()
	for id, hidden := range sub.hidden {
		if topic, exists := image.TopicByID(id); !exists {
			delete(sub.hidden, id)
		} else if sub.mayRead(hidden.name) {
			delete(sub.hidden, id)
			sub.reveal(topic, hidden.followed)
		}
	}
	return nil
}

// reveal adds a topic that has become readable. If the subscription has followed it before, it continues there, and
// partitions that have been added since are later ones. Other partitions begin at Earliest, because nobody knows where
// they ended at the time of the grant.
func (sub *subscription) reveal(topic *meta.Topic, followed *followedTopic) {
	offset := extension.Earliest
	if followed != nil {
		for partition, s := range followed.seats {
			sub.addSeat(topic, partition, s.at)
		}
		if followed.whole {
			offset = 0
		}
	}
	sub.addTopic(topic, offset)
}

// checkTopic fails unless a seat's topic still exists and the client may read it.
func (sub *subscription) checkTopic(s *seat) error {
	whole := sub.topics[s.feed.topic].whole
	if whole {
		if _, exists := sub.session.g.Broker.Image().TopicByID(s.feed.topic); !exists {
			return errDeselected
		}
	}
	if whole && !sub.named[s.topic] {
		if sub.mayRead(s.topic) {
			return nil
		}
		sub.hidden[s.feed.topic] = hiddenTopic{s.topic, sub.topics[s.feed.topic], true}
		return errDeselected
	}
	topic, err := sub.session.topic(meta.OpRead, s.topic)
	switch {
	case err == nil && topic.ID == s.feed.topic:
		return nil
	case whole && (err == nil || errors.Is(err, extension.ErrNotFound)):
		return errDeselected
	case err == nil:
		return errRecreated(topic, s.feed.partition)
	}
	return err
}

func (sub *subscription) drop(topic meta.TopicID) {
	sub.reader.remove(slices.Collect(maps.Values(sub.topics[topic].seats))...)
	delete(sub.topics, topic)
}

// resume moves a seat that is out of range to where a later loop continues. If the topic has been created again, all
// its seats move to the new one.
func (sub *subscription) resume(s *seat, at *extension.Cursor) {
	topic, exists := sub.session.g.Broker.Image().Topic(s.topic)
	switch {
	case exists && topic.ID != s.feed.topic:
		old := sub.topics[s.feed.topic]
		sub.drop(s.feed.topic)
		for partition := range old.seats {
			sub.addSeat(topic, partition, position{offset: extension.Earliest})
		}
	case at != nil:
		s.at = startOf(*at)
	default:
		s.at = position{offset: extension.Earliest}
	}
}
