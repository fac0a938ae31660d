package lab

// The limit of a run is found by rules in order of their certainty, and the first that applies decides: a published
// limit that was reached, a process without CPU to spare, a queue before the network, a saturated disk, and a
// window that a round trip exhausts. A rule may also decide that the evidence is ambiguous.

import (
	"cmp"
	"fmt"
	"slices"

	"ringlog/internal/base/resources"
)

const (
	// saturatedShare is the use from which a resource is exhausted. Even a bottleneck is idle now and then.
	saturatedShare = 0.88
	// dominantShare is the part of a total that makes one contributor its cause.
	dominantShare = 0.6
	// disprovedShare is the use beyond which a published limit is evidently not enforced.
	disprovedShare = 1.25
	// evidenceSecondsMin spans enough clock ticks and throttling periods for shares to mean something.
	evidenceSecondsMin = 0.9
	// unqueuedSecondsMax is the longest mean request that counts as a round trip without a queue.
	unqueuedSecondsMax = 0.01
	// linkWaitSecondsMin is more than scheduling adds to a send queue.
	linkWaitSecondsMin = 0.002
)

var nextSteps = map[Limit]string{
	LimitOfferedRate:    "Find the highest sustained rate with --rate max.",
	LimitDisk:           nextForEitherDiskLimit,
	LimitDiskBytes:      "Use a volume with more throughput, add disks or brokers, or compress (--set compression=lz4).",
	LimitDiskOperations: "Use a volume with more operations per second, or send larger batches to fewer partitions.",
	LimitLink:           "Use a faster link, spread the load over more hosts, or compress (--set compression=lz4).",
	LimitBrokerCPU:      "Give the brokers more CPU, add brokers, or send larger batches.",
	LimitGenerator:      "Give the generator more CPU and more producers, or run it on several hosts.",
	LimitInFlight:       "Keep more in flight: raise --set depth=N, --set producers=N or --batch-bytes.",
	LimitUnknown:        "Double --set depth=N. If the rate rises, too little was in flight; if not, see `ringlog stalls`.",
}

// nextForEitherDiskLimit also identifies LimitDisk in reports before 0.8.0, which have LimitUnknown instead.
const nextForEitherDiskLimit = "The disk was the limit, by either bytes or operations. Compare both rates with the volume's specification."

// DiskLimited reports whether the verdict found the disk to be the limit. Only then do the run's disk bytes and
// operations per record byte hold at saturation: while a disk has room, the engine spends both on lower latency.
func (r Result) DiskLimited() bool {
	v := r.Verdict
	return v != nil && (v.Limit == LimitDisk || v.Limit == LimitDiskBytes || v.Limit == LimitDiskOperations || v.Next == nextForEitherDiskLimit)
}

// finding is the decision of a rule. An empty next stands for the limit's usual next step.
type finding struct {
	limit    Limit
	evidence []string
	next     string
}

// Conclude sets Device, Verdict and Conditions from the rest of the result, which may be merged from several generators.
func (r *Result) Conclude() {
	r.Device, r.Verdict = r.Evidence.DeviceUse(r.Seconds), new(Judge(*r))
	r.deriveConditions()
}

// Judge says whether a run carried its load, and what limited it. It is pure.
func Judge(r Result) RunVerdict {
	v := RunVerdict{Outcome: NotSustained, RecordsPerSecond: r.CarriedRate()}
	if r.Workload.Producers == 0 {
		v.RecordsPerSecond = r.Primary(r.Workload).RecordsPerSecond
	}
	if r.Produce.Latency != nil {
		v.P99Micros = r.Produce.Latency.P99
	}
	var f *finding
	switch {
	case r.Error != "":
		f = &finding{LimitUnknown, []string{"the run failed: " + r.Error}, "Remove the cause and run again."}
	case !r.Workload.Paced():
		v.Outcome, f = Unpaced, r.findLimit()
	case r.KeptUp():
		v.Outcome, f = Sustained, &finding{limit: LimitOfferedRate, evidence: r.survey()}
	default:
		f = r.findLimit()
	}
	v.Limit, v.Evidence, v.Next = f.limit, f.evidence, cmp.Or(f.next, nextSteps[f.limit])
	if r.Error == "" {
		v.Evidence = slices.Concat(r.describeNarrowMiss(), r.describeMissingLatency(), r.describeConsumers(), v.Evidence, r.Evidence.Gaps)
	}
	return r.amend(v)
}

// Paced reports whether producers offer a fixed rate.
func (w Workload) Paced() bool { return w.Rate > 0 && w.Producers > 0 }

func (r Result) findLimit() *finding {
	if r.Seconds < evidenceSecondsMin || slices.ContainsFunc(r.Evidence.witnesses(), func(w Witness) bool { return w.Seconds < evidenceSecondsMin }) {
		return &finding{LimitUnknown, []string{"resource use was observed for less than a second"}, "Raise --duration."}
	}
	e := r.Evidence
	f := cmp.Or(e.reachedCap(), e.exhaustedCPU(), r.linkQueue(), r.diskLimit(), r.slowReaders(), r.crowdedCores(), r.exhaustedWindow())
	switch {
	case f != nil:
		return f
	case slices.ContainsFunc(e.Brokers, Witness.queuesForStorage):
		return &finding{LimitUnknown, r.survey(), "Requests waited for storage. Look for an I/O limit on the container, and see `ringlog stalls`."}
	case !e.hasAllBrokers():
		return &finding{LimitUnknown, r.survey(), "Watch the brokers' CPUs and disks during a run, and try twice the --set depth=N."}
	}
	return &finding{limit: LimitUnknown, evidence: r.survey()}
}

func (e Evidence) witnesses() []Witness { return slices.Concat(e.Brokers, e.Generators) }

// rate turns an amount into one per second, or seconds into a share of the time.
func (w Witness) rate(amount float64) float64 { return quotient(amount, w.Seconds) }

var limitOfUnit = map[resources.Unit]Limit{resources.DiskBytes: LimitDiskBytes, resources.DiskOperations: LimitDiskOperations, resources.LinkBytes: LimitLink}

// tightestCap finds the published limit with the highest use.
func (e Evidence) tightestCap() (f finding, tightest float64) {
	for _, w := range e.witnesses() {
		for _, c := range w.Caps {
			if share := quotient(w.rate(c.Used), c.PerSecond); limitOfUnit[c.Unit] != "" && tightest < share && share < disprovedShare {
				f, tightest = finding{limit: limitOfUnit[c.Unit], evidence: []string{w.describeCap(c)}}, share
			}
		}
	}
	return f, tightest
}

func (e Evidence) reachedCap() *finding {
	f, share := e.tightestCap()
	if share < saturatedShare {
		return nil
	}
	f.evidence = append(f.evidence, highest(e.Brokers, Witness.requestSeconds).describeRequests()...)
	return &f
}

func (w Witness) cpuShare() float64 { return quotient(w.rate(w.CPU.Seconds), w.CPU.Cores()) }

// crowded reports whether all processes together exhausted the cores or the quota that w has.
func (w Witness) crowded() bool {
	return w.rate(w.CPU.IdleSeconds) < (1-saturatedShare)*float64(len(w.CPU.Allowed)) || w.rate(w.CPU.ThrottledSeconds) >= saturatedShare
}

func (w Witness) sharesCores(other Witness) bool {
	return w.Host == other.Host && len(w.CPU.Allowed.Within(other.CPU.Allowed)) > 0
}

// outOfCPU finds a process that exhausted its CPUs or one thread. Crowded cores count if its own side used most of them.
func outOfCPU(side []Witness) (_ Witness, found bool) {
	for _, w := range side {
		var used float64
		for _, peer := range side {
			if w.Host == peer.Host && slices.Equal(w.CPU.Allowed, peer.CPU.Allowed) {
				used += peer.rate(peer.CPU.Seconds)
			}
		}
		dominates := w.crowded() && used >= dominantShare*float64(len(w.CPU.Allowed))
		throttled := w.rate(w.CPU.ThrottledSeconds) >= saturatedShare && w.cpuShare() >= dominantShare
		if dominates || throttled || max(w.cpuShare(), w.rate(w.CPU.BusiestThreadSeconds)) >= saturatedShare {
			return w, true
		}
	}
	return highest(side, Witness.cpuShare), false
}

func (e Evidence) exhaustedCPU() *finding {
	broker, brokerOut := outOfCPU(e.Brokers)
	generator, generatorOut := outOfCPU(e.Generators)
	f := &finding{limit: LimitBrokerCPU, evidence: describeCPUs(broker, generator)}
	switch {
	case brokerOut && generatorOut:
		f.limit, f.next = LimitUnknown, "Both sides ran out of CPU. Give the generator more, and run again."
	case generatorOut:
		f.limit, f.evidence = LimitGenerator, describeCPUs(generator, broker)
	case !brokerOut:
		return nil
	case broker.cpuShare() < saturatedShare && !broker.crowded():
		f.next = "One thread was the limit. Raise the brokers' --shards, use more partitions and producers, or send larger batches."
	}
	return f
}

func (r Result) crowdedCores() *finding {
	all := r.Evidence.witnesses()
	i := slices.IndexFunc(all, Witness.crowded)
	if i < 0 {
		return nil
	}
	first := fmt.Sprintf("%s competed with other processes for CPU, and none was spare", all[i].Name)
	return &finding{LimitUnknown, append([]string{first}, r.survey()...), "Give the generator and the brokers their own cores or hosts, and stop other processes."}
}

func (r Result) consumersBehind() bool {
	return r.CarriedRate() < keepsUpShare*r.Produce.RecordsPerSecond
}

func (r Result) consumersSetRate() bool {
	return r.Workload.Producers == 0 || r.consumersBehind() || r.backlogRemains()
}

// slowReaders ends the search if the producers were not the slow side, because the later rules are about them.
func (r Result) slowReaders() *finding {
	if !r.consumersSetRate() {
		return nil
	}
	return &finding{LimitUnknown, r.survey(), "The consumers set the rate. Raise --set consumers=N, and check the link from the brokers."}
}

// requestSeconds is the mean time of a produce request in a broker.
func (w Witness) requestSeconds() float64 { return quotient(w.Produce.Seconds, w.Produce.Requests) }

// linkQueue sees only the link from the producers.
func (r Result) linkQueue() *finding {
	if r.consumersSetRate() {
		return nil
	}
	e := r.Evidence
	slowest := highest(e.Brokers, Witness.requestSeconds)
	for _, g := range e.Generators {
		q := g.SendQueues
		longWait := q.WaitSeconds > max(linkWaitSecondsMin, 2*q.PathSeconds, 2*slowest.requestSeconds())
		if longWait && q.BacklogShare >= saturatedShare && q.ReceiverShare < 1-saturatedShare {
			return &finding{limit: LimitLink, evidence: append(g.describeQueues(), slowest.describeRequests()...)}
		}
	}
	return nil
}

// exhaustedWindow applies Little's law: the rate times an unqueued round trip is most of what the producers may have in flight.
func (r Result) exhaustedWindow() *finding {
	e := r.Evidence
	var requests, seconds float64
	for _, b := range e.Brokers {
		mayQueue := b.rate(b.busiestDevice().BusySeconds) >= saturatedShare && b.rate(b.Produce.Seconds) >= queuedRequestsMin
		if mayQueue || b.requestSeconds() >= unqueuedSecondsMax {
			return nil
		}
		requests, seconds = requests+b.Produce.Requests, seconds+b.Produce.Seconds
	}
	path := highest(e.Generators, func(w Witness) float64 { return w.SendQueues.PathSeconds }).SendQueues.PathSeconds
	trip, window := path+quotient(seconds, requests), float64(r.Workload.Producers*r.Workload.Window())
	if !e.hasAllBrokers() || r.Workload.Acks.Code == 0 || r.Produce.RecordsPerSecond*trip < window/2 {
		return nil
	}
	return &finding{limit: LimitInFlight, evidence: append([]string{describeWindow(window, trip)}, r.survey()...)}
}

// highest returns the zero value for an empty list.
func highest[T Witness | resources.Device](list []T, by func(T) float64) (top T) {
	if len(list) == 0 {
		return top
	}
	return slices.MaxFunc(list, func(a, b T) int { return cmp.Compare(by(a), by(b)) })
}
