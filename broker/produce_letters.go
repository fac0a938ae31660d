package broker

import (
	"strings"

	"ringlog/internal/admission"
	"ringlog/internal/deadletter"
	"ringlog/meta"
)

// LetterAuthorizer decides whether a client may write a dead letter that names a queue and a source. It must not block.
type LetterAuthorizer interface {
	CheckLetter(queue, source string) error
}

// GuardsLetters reports whether the letters that clients write to a topic need authorization.
func (b *Broker) GuardsLetters(topic *meta.Topic) bool {
	return b.recordsCopySources() && b.mayHoldLetters(topic.Name)
}

// mayHoldLetters includes a topic that has been deleted, or that may get the setting later.
func (b *Broker) mayHoldLetters(name string) bool {
	topic, exists := b.Image().Topic(name)
	return exists && b.holdsLetters(topic) || strings.HasPrefix(name, "dlq.")
}

// holdsLetters includes a topic with copies whose setting was turned off.
func (b *Broker) holdsLetters(topic *meta.Topic) bool {
	return topic.TakesDeadLetters() || len(b.Image().RecordedCopySources(topic.Name)) > 0
}

// authorizeLetters reads a validated batch again. It may wait for a decompressor.
func (p *Produce) authorizeLetters(part *ProducePart) error {
	defer admission.AwaitDecompressor(part.Records).Release()
	return deadletter.AuthorizeBatch(part.Records, p.Letters.CheckLetter)
}
