package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"time"

	"ringlog/internal/base/pacing"
	"ringlog/meta"
)

// A queue can be past jobs that are unfinished at the source if it was reset here, started before it was copied, or
// missed a re-drive or reset. Jobs that ran here block the promotion only if the workers began below feature level 3. A
// mirror without topics cannot be promoted. It is only a warning (notes in JSON) if --groups '.*' matches nothing, a
// running group has no offsets, or a group of topics that are already promoted was left behind.

const (
	// stillFor is how long the source's ends must not move before a promotion.
	stillFor = time.Second
	// promotionWait bounds how long one request waits for the leaders to seal their partitions.
	promotionWait = 20 * time.Second
)

// sourceEnd is a partition's high watermark and last stable offset at the source.
type sourceEnd struct{ end, stable int64 }

type sourceEnds map[partitionName]sourceEnd

// readEnds returns the ends of all partitions that the topics have at the source.
func (s *source) readEnds(ctx context.Context, topics []*meta.Topic) (sourceEnds, error) {
	partitions := map[partitionName]int32{}
	identify := func() error {
		c, err := s.describe(ctx, namesOf(topics))
		for _, topic := range topics {
			remote, replaced := c.find(topic.Name, topic.Mirror.SourceID)
			if replaced != nil {
				return cmp.Or(err, fmt.Errorf("topic %s: %w", topic.Name, replaced))
			}
			for _, p := range remote.Partitions {
				partitions[partitionName{topic.Name, p.Partition}] = p.LeaderEpoch
			}
		}
		return nil
	}
	if err := identify(); err != nil {
		return nil, err
	}
	stable, stableErr := listOffsets(ctx, s, partitions, latest, readCommitted)
	high, err := listOffsets(ctx, s, partitions, latest, readUncommitted)
	if err = cmp.Or(stableErr, err, identify()); err != nil {
		return nil, err
	}
	ends := make(sourceEnds, len(partitions))
	for name := range partitions {
		if err := cmp.Or(stable.get(name).err, high.get(name).err); err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		ends[name] = sourceEnd{high[name].offset, stable[name].offset}
	}
	return ends, nil
}

// obstacles compares a mirror with two readings of its source, and returns why it must not be promoted.
func obstacles(status Status, before, after sourceEnds, acceptGaps bool) []string {
	var f findings
	for _, topic := range status.Topics {
		if _, more := after[partitionName{topic.Name, int32(len(topic.Partitions))}]; more {
			f.problemf("topic %s has more partitions at the source", topic.Name)
		}
		for _, p := range topic.Partitions {
			name := partitionName{topic.Name, p.Partition}
			switch at, listed := after[name]; {
			case p.State != StateMirroring:
				f.problemf("%s is %s: %s", name, p.State, cmp.Or(p.Detail, "it must be mirroring"))
			case !listed:
				f.problemf("%s does not exist at the source", name)
			case at.end != before[name].end:
				f.problemf("%s is still written at the source", name)
			case at.stable < at.end:
				f.problemf("%s has an open transaction at offset %d of the source", name, at.stable)
			case p.End != at.end:
				f.problemf("%s ends at offset %d here and at %d at the source", name, p.End, at.end)
			case p.StableEnd < p.End:
				f.problemf("%s has a transaction at offset %d whose marker was not copied", name, p.StableEnd)
			case p.LostRecords > 0 && !acceptGaps:
				f.problemf("%s lacks %d offsets that the source deleted before they were copied, last %d to %d; confirm with --accept-gaps", name, p.LostRecords, p.LostFrom, p.LostTo)
			}
		}
	}
	return f.problems
}

// missed compares promoted topics with the source. verified, if not nil, has the ends before the promotion.
func missed(topics []*meta.Topic, verified, now sourceEnds) []string {
	var f findings
	for _, topic := range topics {
		if _, more := now[partitionName{topic.Name, int32(len(topic.Partitions))}]; more {
			f.problemf("topic %s has more partitions at the source", topic.Name)
		}
		for i := range topic.Partitions {
			name, state := partitionName{topic.Name, int32(i)}, topic.Mirror.Partition(int32(i))
			at, listed := now[name]
			switch was, checked := verified[name]; {
			case !listed:
			case at.end > state.End:
				f.problemf("%s lacks the source's offsets %d to %d", name, state.End, at.end-1)
			case state.Aborted > 0:
				f.problemf("%s had %d open transactions, which were aborted here", name, state.Aborted)
			case faulted(state) || at.end < state.End:
				f.problemf("%s does not match the source, which ends at offset %d", name, at.end)
			case checked && at.end != was.end:
				f.problemf("%s was written at the source during the promotion, from offset %d on", name, was.end)
			}
		}
	}
	return f.problems
}

// promotion is one attempt to promote topics of a mirror.
type promotion struct {
	*Service
	src      *source
	selected *regexp.Regexp
	filter   groupFilter
	// verified and groups are what prove has read. They lack the topics that an earlier attempt stopped.
	verified sourceEnds
	groups   positions
}

// promote makes one attempt. For topics that are promoted already it only repeats the final comparison.
func (s *Service) promote(ctx context.Context, m *meta.Mirror, r Request, response *Response) (err error) {
	p := promotion{Service: s}
	if p.selected, err = matcher(cmp.Or(r.Select, ".*")); err != nil {
		return err
	}
	if p.filter, err = newGroupFilter(m.GroupPattern, r.ExcludeGroups); err != nil {
		return err
	}
	if p.src, err = s.open(m); err != nil {
		return err
	}
	defer p.src.Close()
	var f findings
	if !m.Paused && active(s.broker.Image(), m) {
		if f, err = s.followTopics(ctx, p.src, m, p.selected); err != nil {
			response.Obstacles = []string{err.Error()}
			return nil
		}
	}
	m, topics, err := s.selection(r)
	if err != nil {
		return err
	}
	pending := where(topics, copying)
	if len(pending) > 0 || isEmpty(m, topics) {
		p.src.checkCoverage(ctx, m, p.filter, pending, &f)
	}
	if isEmpty(m, topics) && len(f.problems) == 0 {
		f.mistakef("mirror %s has no topics", m.Name)
	}
	if len(pending) > 0 && !f.permanent {
		p.prove(ctx, m, pending, r.AcceptGaps, &f)
	}
	if response.Obstacles, response.Permanent, response.Notes = distinct(f.problems), f.permanent, distinct(f.notes); len(f.problems) > 0 {
		return nil
	}
	if m, topics, err = s.stop(ctx, m, pending, r, response); err != nil || len(response.Obstacles) > 0 {
		return err
	}
	var after findings
	if err := p.compare(ctx, m, topics, &after); err != nil {
		after.problemf("the final comparison failed: %v", err)
	}
	response.Missed, response.Notes = distinct(after.problems), distinct(append(after.notes, f.notes...))
	return nil
}

// isEmpty reports whether there is nothing to promote, and no earlier promotion to repeat.
func isEmpty(m *meta.Mirror, topics []*meta.Topic) bool {
	return len(topics) == 0 && (!m.Stopped || len(m.Released) == 0)
}

func distinct(sentences []string) (kept []string) {
	seen := map[string]bool{}
	for _, sentence := range sentences {
		if !seen[sentence] {
			kept, seen[sentence] = append(kept, sentence), true
		}
	}
	return kept
}

// compare adds a problem to f for everything that the source has beyond the promoted topics, and notes for what a
// mirror does not copy.
func (p *promotion) compare(ctx context.Context, m *meta.Mirror, topics []*meta.Topic, f *findings) error {
	c, err := p.src.describe(ctx, nil)
	if err != nil {
		return err
	}
	running := *m
	running.Stopped = false // a stopped mirror wants no topics
	left, err := c.wanted(&running)
	for _, name := range left {
		if p.selected.MatchString(name) {
			f.problemf("topic %s exists at the source and was not promoted", name)
		}
	}
	if err != nil || len(topics) == 0 {
		return err
	}
	now, err := p.src.readEnds(ctx, topics)
	if err != nil {
		return err
	}
	f.problems = append(f.problems, missed(topics, p.verified, now)...)
	noteOtherTopics(c, p.broker.Image(), f)
	p.src.noteACLs(ctx, p.broker.Image().Access().ACLs, topics, f)
	p.compareGroups(ctx, topics, f)
	return nil
}

// compareGroups stores the positions of the source's groups once more, and adds a problem if they have moved.
func (p *promotion) compareGroups(ctx context.Context, topics []*meta.Topic, f *findings) {
	isVerified := func(t *meta.Topic) bool { _, ok := p.verified[partitionName{t.Name, 0}]; return ok }
	proved, earlier := where(topics, isVerified), where(topics, func(t *meta.Topic) bool { return !isVerified(t) })
	listed, _ := p.src.listGroups(ctx, p.filter, f)
	final := p.src.readGroups(ctx, listed, p.filter, proved, true, f)
	if len(f.problems) == 0 && !final.equal(p.groups) {
		f.problemf("groups committed at the source during the promotion; their consumers may still be running")
	}
	p.storeGroups(ctx, final, proved, sealedEnds(proved), true, f) // replaces what an older poll may have stored meanwhile
	others := p.src.readGroups(ctx, listed, p.filter, earlier, true, f)
	for _, id := range p.storeGroups(ctx, others, earlier, sealedEnds(earlier), true, f) {
		f.problemf("group %s had other offsets at the source, which are now stored here; its consumers may still be running there", id)
	}
	queues := map[string]queueProgress{}
	maps.Copy(queues, final.queues)
	maps.Copy(queues, others.queues)
	p.followGroupSettings(ctx, p.src, p.filter, queues, false, f)
	p.src.findLeftBehind(ctx, listed, p.filter, proved, f)
	var accepted findings // the attempt that stopped these topics may have excluded the groups
	p.src.findLeftBehind(ctx, listed, p.filter, earlier, &accepted)
	f.notes = slices.Concat(f.notes, accepted.problems, accepted.notes)
	if p.filter.pattern != nil && len(f.problems) == 0 {
		p.noteLeftovers(ctx, p.filter, topics, func(id string) int { return final.partitionsOf(id) + others.partitionsOf(id) }, f)
	}
}

func sealedEnds(topics []*meta.Topic) map[partitionName]int64 {
	ends := map[partitionName]int64{}
	for _, topic := range topics {
		for id, state := range topic.Mirror.Partitions {
			if !faulted(state) {
				ends[partitionName{topic.Name, int32(id)}] = state.End
			}
		}
	}
	return ends
}

// prove adds a problem to f unless the source is at rest and the topics have all its records and group offsets.
func (p *promotion) prove(ctx context.Context, m *meta.Mirror, topics []*meta.Topic, acceptGaps bool, f *findings) {
	before, err := p.src.readEnds(ctx, topics)
	if err != nil {
		f.problemf("%v", err)
		return
	}
	pacing.Sleep(ctx, stillFor)
	listed, _ := p.src.listGroups(ctx, p.filter, f)
	p.groups = p.src.readGroups(ctx, listed, p.filter, topics, true, f)
	p.followGroupSettings(ctx, p.src, p.filter, p.groups.queues, true, f)
	local := p.gather(ctx)
	if p.verified, err = p.src.readEnds(ctx, topics); err != nil {
		f.problemf("%v", err)
		return
	}
	p.src.proveTails(ctx, local, topics, f)
	if f.problems = append(obstacles(local.status(m, topics), before, p.verified, acceptGaps), f.problems...); len(f.problems) == 0 {
		p.storeGroups(ctx, p.groups, topics, local.ends(topics), true, f)
	}
}

// stop begins the promotion of pending, and waits until all selected topics accept writes. It returns them.
func (s *Service) stop(ctx context.Context, m *meta.Mirror, pending []*meta.Topic, r Request, response *Response) (*meta.Mirror, []*meta.Topic, error) {
	if whole := r.Select == ""; len(pending) > 0 || whole && !m.Stopped {
		if err := s.changeTopics(ctx, m, meta.MirrorStop, pending, whole); errors.Is(err, meta.ErrEpochsExhausted) {
			return nil, nil, err
		} else if err != nil { // the outcome may be unknown
			response.Obstacles = []string{err.Error()}
			return nil, nil, nil
		}
	}
	ctx, cancel := context.WithTimeout(ctx, promotionWait)
	defer cancel()
	for {
		_, replaced := s.broker.WatchImage()
		m, topics, err := s.selection(r)
		left := where(topics, (*meta.Topic).ReadOnly)
		if err != nil || len(left) == 0 {
			return m, topics, err
		}
		if ctx.Err() != nil || slices.ContainsFunc(left, copying) { // a topic was added meanwhile
			for _, topic := range (report{}).status(m, left).Topics {
				response.Obstacles = append(response.Obstacles, fmt.Sprintf("topic %s is not promoted yet: %s", topic.Name, topic.Detail))
			}
			return m, topics, nil
		}
		select {
		case <-replaced:
		case <-ctx.Done():
		}
	}
}

// failover promotes without the source. Its status keeps what the leaders last knew of the source.
func (s *Service) failover(ctx context.Context, m *meta.Mirror, r Request, response *Response) error {
	last := s.gather(ctx)
	_, topics, err := s.selection(r)
	if err != nil {
		return err
	}
	if isEmpty(m, topics) {
		return fmt.Errorf("mirror %s has no topics, so there is nothing to fail over", m.Name)
	}
	if m, topics, err = s.stop(ctx, m, where(topics, copying), r, response); err != nil || m == nil {
		return err
	}
	status := last.status(m, topics)
	for i, topic := range topics {
		for j := range status.Topics[i].Partitions {
			p := &status.Topics[i].Partitions[j]
			if was, ok := last.Partitions[topic.ID.String()][p.Partition]; ok && was.LastKnownLag != nil {
				p.SourceEnd, p.ContactAgeSeconds = was.SourceEnd, was.ContactAgeSeconds
				p.LastKnownLag = new(min(*was.LastKnownLag, max(was.SourceEnd-p.End, 0)))
			}
		}
	}
	if m.GroupPattern != "" && status.GroupsAgeSeconds == nil && len(response.Obstacles) == 0 {
		status.Notes = append(status.Notes, s.describeCopied(ctx, topics))
	}
	response.Mirrors = []Status{status}
	return nil
}
