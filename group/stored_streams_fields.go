package group

import "ringlog/group/streams"

func writeList[T any](f *flexible, list []T, write func(T)) {
	f.count(len(list))
	for _, element := range list {
		write(element)
	}
}

func readList[T any](r *reader, read func() T) (list []T) {
	for n := r.count(1); n > 0 && !r.failed; n-- {
		list = append(list, read())
	}
	return list
}

func (f *flexible) keyValue(pair streams.KeyValue) {
	f.text(pair.Key)
	f.text(pair.Value)
}

func (r *reader) keyValue() streams.KeyValue { return streams.KeyValue{Key: r.text(), Value: r.text()} }

func (f *flexible) topicInfo(t streams.TopicInfo) {
	f.text(t.Name)
	f.int32(t.Partitions)
	f.int16(t.ReplicationFactor)
	writeList(f, t.Configs, f.keyValue)
}

func (r *reader) topicInfo() streams.TopicInfo {
	return streams.TopicInfo{Name: r.text(), Partitions: r.int32(), ReplicationFactor: r.int16(), Configs: readList(r, r.keyValue)}
}

func (f *flexible) subtopology(s streams.Subtopology) {
	f.text(s.ID)
	f.texts(s.SourceTopics)
	f.texts(s.RepartitionSinkTopics)
	writeList(f, s.RepartitionSourceTopics, f.topicInfo)
	writeList(f, s.StateChangelogTopics, f.topicInfo)
	writeList(f, s.CopartitionGroups, func(g streams.CopartitionGroup) {
		writeList(f, g.SourceTopics, f.int16)
		writeList(f, g.RepartitionSourceTopics, f.int16)
	})
}

func (r *reader) subtopology() streams.Subtopology {
	return streams.Subtopology{ID: r.text(), SourceTopics: r.texts(), RepartitionSinkTopics: r.texts(),
		RepartitionSourceTopics: readList(r, r.topicInfo), StateChangelogTopics: readList(r, r.topicInfo),
		CopartitionGroups: readList(r, func() streams.CopartitionGroup {
			return streams.CopartitionGroup{SourceTopics: readList(r, r.int16), RepartitionSourceTopics: readList(r, r.int16)}
		})}
}

func (f *flexible) profile(p StreamsProfile) {
	for _, text := range [...]string{p.InstanceID, p.RackID, p.ClientID, p.ClientHost, p.ProcessID} {
		f.text(text)
	}
	f.int32(p.RebalanceTimeoutMillis)
	f.int32(p.TopologyEpoch)
	if p.Endpoint == nil {
		f.int8(0)
	} else {
		f.int8(1)
		f.text(p.Endpoint.Host)
		f.int16(int16(p.Endpoint.Port))
	}
	writeList(f, p.Tags, f.keyValue)
}

func (r *reader) profile() StreamsProfile {
	p := StreamsProfile{InstanceID: r.text(), RackID: r.text(), ClientID: r.text(), ClientHost: r.text(), ProcessID: r.text(),
		RebalanceTimeoutMillis: r.int32(), TopologyEpoch: r.int32()}
	if r.int8() != 0 {
		p.Endpoint = &StreamsEndpoint{r.text(), uint16(r.int16())}
	}
	p.Tags = readList(r, r.keyValue)
	return p
}

func (f *flexible) tasks(sets ...streams.Tasks) {
	for _, set := range sets {
		var entries flexible
		count := 0
		for id, partitions := range set.BySubtopology() {
			entries.text(id)
			writeList(&entries, partitions, entries.int32)
			count++
		}
		f.count(count)
		f.bytes = append(f.bytes, entries.bytes...)
	}
}

func (r *reader) tasks() streams.Tasks {
	var tasks []streams.Task
	for range r.count(2) {
		id := r.text()
		for range r.count(4) {
			tasks = append(tasks, streams.Task{Subtopology: id, Partition: r.int32()})
		}
	}
	return streams.NewTasks(tasks...)
}
