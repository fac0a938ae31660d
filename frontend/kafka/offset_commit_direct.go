package kafka

import (
	"cmp"
	"sync"

	"github.com/twmb/franz-go/pkg/kbin"

	"ringlog/group"
	"ringlog/meta"
)

// directCommitBytesMax is about 200 partitions. A body grows at most 16-fold when it is decoded by hand.
const directCommitBytesMax = smallRequestBytes / 16

// directCommit is an OffsetCommit that is served without a goroutine: the coordinator sends the response.
type directCommit struct {
	call       call
	commit     group.OffsetCommit
	partitions []group.OffsetCommitPartition       // memory for those of all topics
	done       func(*group.OffsetCommitted, error) // respond, bound once
}

var directCommits sync.Pool

// commitDirectly serves an ordinary commit and takes over its frame. It returns false for one that needs offsetCommit:
// it is large, malformed or behind another request, names an unknown partition, or is subject to ACLs or quotas.
func (s *session) commitDirectly(r *request) bool {
	if len(r.body) > directCommitBytesMax || s.conn.Pending() > 0 || s.security.Supervised() {
		return false
	}
	d, pooled := directCommits.Get().(*directCommit)
	if !pooled {
		d = new(directCommit)
		d.done = d.respond
	}
	if !d.decode(s.protocol.broker.Image(), r) {
		d.release()
		return false
	}
	r.frame.Release()
	d.call = call{session: s, api: r.api, version: r.version, correlationID: r.correlationID, receivedAt: r.receivedAt, turn: s.conn.Turn(nil)}
	s.protocol.broker.CommitOffsetsThen(&d.commit, d.done)
	return true
}

// decode gives the same result as commitOf, or returns false. It copies all text, which the coordinator may keep.
func (d *directCommit) decode(image *meta.Image, r *request) bool {
	b, c := wire{Reader: kbin.Reader{Src: r.body}, flexible: r.flexible()}, &d.commit
	c.MemberEpochs, c.ImageIndex, c.RetentionMillis = r.version >= 9, image.Index, -1
	c.GroupID, c.Generation, c.MemberID = string(b.string()), b.Int32(), string(b.string())
	if r.version >= 7 {
		if size := b.stringLen(); size >= 0 {
			c.InstanceID = new(string(b.Span(size)))
		}
	}
	if r.version >= 2 && r.version < 5 {
		c.RetentionMillis = b.Int64()
	}
	for range b.arrayLen() {
		if !d.decodeTopic(image, &b, r.version) {
			return false
		}
	}
	b.tags()
	return b.finish("OffsetCommit") == nil
}

func (d *directCommit) decodeTopic(image *meta.Image, b *wire, version int16) (known bool) {
	var topic *meta.Topic
	if version >= 10 {
		topic, known = image.TopicByID(b.Uuid())
	} else {
		topic, known = image.TopicOfBytes(b.string())
	}
	if !known {
		return false
	}
	first := len(d.partitions)
	for range b.arrayLen() {
		p := group.OffsetCommitPartition{Partition: b.Int32(), Offset: b.Int64(), LeaderEpoch: -1}
		if version == 1 {
			b.Int64() // commit time
		} else if version >= 6 {
			p.LeaderEpoch = b.Int32()
		}
		if size := b.stringLen(); size > 0 {
			p.Metadata = string(b.Span(size))
		}
		b.tags()
		if _, known = topic.Partition(p.Partition); !known || !b.Ok() {
			return false
		}
		d.partitions = append(d.partitions, p)
	}
	b.tags()
	d.commit.Topics = append(d.commit.Topics, group.OffsetCommitTopic{Topic: topic.Name, ID: topic.ID, Partitions: d.partitions[first:]})
	return true
}

// respond is called when the coordinator has finished with the commit, whose partitions then have their results.
func (d *directCommit) respond(_ *group.OffsetCommitted, err error) {
	c := &d.call
	key, flexible := int16(c.api.key), c.version >= c.api.flexibleMin
	defer c.session.contain(key, c.version)
	out := c.session.protocol.newReply(key, c.correlationID, flexible, c.receivedAt)
	out.buf = d.appendResponse(out.buf, flexible, err)
	out.send(c.turn, nil)
	d.release()
}

func (d *directCommit) appendResponse(dst []byte, flexible bool, err error) []byte {
	c, committed := &d.call, int64(0)
	if c.version >= 3 {
		dst = kbin.AppendInt32(dst, 0) // throttle time
	}
	dst = appendArrayLen(dst, len(d.commit.Topics), flexible)
	for _, topic := range d.commit.Topics {
		if c.version >= 10 {
			dst = kbin.AppendUuid(dst, topic.ID)
		} else {
			dst = appendString(dst, topic.Topic, flexible)
		}
		dst = appendArrayLen(dst, len(topic.Partitions), flexible)
		for _, p := range topic.Partitions {
			number := int16(0)
			if err == nil && p.Err == nil {
				committed++
			} else {
				number = c.failed(cmp.Or(err, p.Err))
			}
			dst = appendNoTags(kbin.AppendInt16(kbin.AppendInt32(dst, p.Partition), number), flexible)
		}
		dst = appendNoTags(dst, flexible)
	}
	c.session.protocol.metrics.countCommitted(committed)
	return appendNoTags(dst, flexible)
}

func (d *directCommit) release() {
	clear(d.partitions)
	clear(d.commit.Topics)
	*d = directCommit{commit: group.OffsetCommit{Topics: d.commit.Topics[:0]}, partitions: d.partitions[:0], done: d.done}
	directCommits.Put(d)
}
