package broker

import "ringlog/meta"

// WatchImage returns the current image and a channel that is closed when a newer one replaces it.
func (b *Broker) WatchImage() (*meta.Image, <-chan struct{}) {
	view := b.view.Load()
	return view.image, view.replaced
}
