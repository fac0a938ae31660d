package meta

import "slices"

func hasBrokerDetails(image *Image) bool {
	return slices.ContainsFunc(image.brokers, func(b *Broker) bool {
		return b.Endpoints != nil || b.Native != "" || b.MinISR != 0 || b.Fenced
	})
}

func encodeBrokerDetails(e *encoder, image *Image) {
	for _, b := range image.brokers {
		encodeList(e, b.endpoints(), e.endpoint)
		e.text(b.Native)
		e.signed(int64(b.MinISR))
		e.boolean(b.Fenced)
		e.boolean(b.Stopped)
	}
}

func decodeBrokerDetails(d *decoder, image *Image) {
	for _, b := range image.brokers {
		b.setEndpoints(decodeList(d, d.endpoint))
		b.Native, b.MinISR, b.Fenced, b.Stopped = d.text(), d.int32(), d.boolean(), d.boolean()
	}
}

func encodeCluster(e *encoder, image *Image) {
	e.unsigned(uint64(image.incarnations))
	encodeList(e, image.members, e.member)
	for _, p := range image.Partitions() {
		encodeReplication(e, p)
	}
}

func decodeCluster(d *decoder, image *Image) {
	image.incarnations, image.members = uint32(d.unsigned()), decodeList(d, d.member)
	for n := 1; n < len(image.members); n++ {
		if image.members[n-1].ID >= image.members[n].ID {
			d.fail("the members are out of order")
		}
	}
	if voters, _ := image.Voters(); len(voters) == 0 {
		d.fail("the cluster has no voter")
	}
	for _, p := range image.Partitions() {
		decodeReplication(d, p)
	}
}

func encodeReplication(e *encoder, p *Partition) {
	e.int32s(p.ELR)
	e.signed(int64(p.MinISR))
	e.signed(int64(p.UncleanEpoch))
	e.int32s(p.Original)
	e.int32s(p.Target)
	for _, log := range p.Logs {
		e.id(log.ID)
		e.boolean(log.Made)
		replaces := log.Previous != LogID{}
		if e.boolean(replaces); replaces {
			e.id(log.Previous)
		}
	}
}

func decodeReplication(d *decoder, p *Partition) {
	p.ELR, p.MinISR, p.UncleanEpoch, p.Original, p.Target = d.int32s(), d.int32(), d.int32(), d.int32s(), d.int32s()
	p.Logs = make([]ReplicaLog, len(p.Replicas))
	for n := range p.Logs {
		if p.Logs[n] = (ReplicaLog{ID: d.id(), Made: d.boolean()}); d.boolean() {
			p.Logs[n].Previous = d.id()
		}
	}
}
