package meta

import "slices"

// Growth remembers that a topic has got partitions, until every coordinator of groups has committed offset 0 in
// them for the groups that read the topic. Without it a crash in between would leave groups without an offset
// there, and consumers with auto.offset.reset=latest would pass over the first records.
//
// Kafka has nothing like it: there these records are lost to such consumers (KAFKA-12261).
type Growth struct {
	Topic TopicID
	// From is the first of the new partitions.
	From int32
	// Index is that of the last CreatePartitions that concerned the topic.
	Index uint64
	// Brokers lead partitions of the offsets topic and have not said yet that they are done; in id order, never empty.
	Brokers []int32
}

// EndGrowths says that a broker has committed offsets for all growths up to Index, as far as groups are its own.
type EndGrowths struct {
	Broker int32
	Index  uint64
}

// endGrowthsResult answers EndGrowths.
type endGrowthsResult struct {
	// Ended counts the growths that no broker has to look at any more.
	Ended int
}

// Growths returns the growths that are not ended, in the order of topic ids. The slice must not be changed.
func (i *Image) Growths() []*Growth { return i.growths }

// grow notes that a topic got partitions from one on. Where no group has ever committed
// there is nothing to do for anybody.
func (c *change) grow(topic TopicID, from int32) {
	coordinators := c.next.coordinators()
	if len(coordinators) == 0 {
		return
	}
	growth := &Growth{Topic: topic, From: from, Index: c.next.Index, Brokers: coordinators}
	if at, there := slices.BinarySearchFunc(c.next.growths, topic, compareGrowth); there {
		growth.From = min(from, c.next.growths[at].From)
	}
	c.next.growths = with(c.next.growths, topic, compareGrowth, growth)
}

// coordinators are the brokers that lead partitions of the offsets topic, in id order.
func (i *Image) coordinators() (brokers []int32) {
	topic, ok := i.Topic(OffsetsTopic)
	if !ok {
		return nil
	}
	for n := range topic.Partitions {
		if leader := topic.Partitions[n].Leader; leader != NoLeader || i.Clustered() { // NoLeader keeps a growth open
			brokers = append(brokers, leader)
		}
	}
	slices.Sort(brokers)
	return slices.Compact(brokers)
}

// forgetGrowths drops what was noted of topics that are gone, and all when the committed offsets are.
func (c *change) forgetGrowths() {
	if len(c.next.growths) == 0 {
		return
	}
	if len(c.next.coordinators()) == 0 {
		c.next.growths = nil
		return
	}
	c.next.growths = slices.DeleteFunc(slices.Clone(c.next.growths), func(g *Growth) bool {
		_, there := c.next.TopicByID(g.Topic)
		return !there
	})
}

func (c *change) endGrowths(command EndGrowths) (Result, error) {
	growths := make([]*Growth, 0, len(c.next.growths))
	for _, growth := range c.next.growths {
		place := slices.Index(growth.Brokers, command.Broker)
		if growth.Index > command.Index || place < 0 {
			growths = append(growths, growth)
			continue
		}
		if len(growth.Brokers) == 1 {
			continue
		}
		left := *growth
		left.Brokers = slices.Delete(slices.Clone(growth.Brokers), place, place+1)
		growths = append(growths, &left)
	}
	ended := len(c.next.growths) - len(growths)
	c.next.growths = growths
	return endGrowthsResult{Ended: ended}, nil
}

func compareGrowth(g *Growth, topic TopicID) int { return slices.Compare(g.Topic[:], topic[:]) }

func (EndGrowths) kind() commandKind { return kindEndGrowths }

func (c EndGrowths) encode(e *encoder) {
	e.signed(int64(c.Broker))
	e.unsigned(c.Index)
}

func decodeEndGrowths(d *decoder) EndGrowths {
	return EndGrowths{Broker: d.int32(), Index: d.unsigned()}
}

func encodeGrowths(e *encoder, growths []*Growth) {
	e.count(len(growths))
	for _, growth := range growths {
		e.id(growth.Topic)
		e.signed(int64(growth.From))
		e.unsigned(growth.Index)
		e.int32s(growth.Brokers)
	}
}

// growthBytesMin is the shortest Growth.
const growthBytesMin = 16 + 1 + 1 + 1

func decodeGrowths(d *decoder) (growths []*Growth) {
	for range d.count(growthBytesMin) {
		growth := &Growth{Topic: d.id(), From: d.int32(), Index: d.unsigned(), Brokers: d.int32s()}
		if n := len(growths); n > 0 && compareGrowth(growths[n-1], growth.Topic) >= 0 {
			d.fail("the partition increases are out of order")
		}
		if len(growth.Brokers) == 0 || growth.From < 0 {
			d.fail("a partition increase has no pending broker or an invalid first partition")
		}
		growths = append(growths, growth)
	}
	return growths
}

func (endGrowthsResult) result() {}
