package scheduler

import (
	"time"

	"ringlog/engine/plan"
)

// The thresholds of the policy, each with its reason.
const (
	// Paths.
	DirectOverhead = 3 * plan.BlockBytes     // of a durable write to new blocks: a repeated partial block, the inode, an extent block
	DirectMin      = 2 * DirectOverhead      // from here on, a direct write clearly costs fewer bytes than a second copy
	rationedMax    = plan.PieceBytes * 3 / 4 // and from here on, no more operations
	directMax      = plan.FrameBytesMax / 2  // the journal takes no larger entry
	copyRateMax    = 400 << 20               // bytes a second from which a shard is short of CPU time for second copies, however fast its device
	fastDirectFrom = plan.PieceBytes / 4     // from here on, a direct write takes less CPU time than those copies
	backlogGain    = 3                       // write-back alone justifies a direct write later than new batches do, since nobody waits for it
	serialMin      = 16                      // appends in a row that find a log idle show that its producer does not pipeline
	shortTrip      = 300 * time.Microsecond  // about the time in which a local device takes a piece

	// Frames and fsyncs.
	frameDepth      = 4                       // small frames in flight; more would use up the operations of a small cloud volume
	frameFill       = plan.PieceBytes * 3 / 4 // with its last entry, a frame is then about one operation
	DurableWriteMax = 32 << 10                // larger frames share an fsync, unless commits are quick
	quickCommit     = targetSlack             // a write that waits for one more such flush still meets the window's target
	blockedMax      = 2 * quickCommit         // a rare wait of this length delays the shard's other work no more than a busy turn does
	OverlapBytes    = 2 << 20                 // of direct writes make the cost of their fsync negligible
	roundFiles      = 2 * plan.FilesFlushMax  // and so do this many files
	syncDelayShare  = 8                       // a smaller round waits for this part of the time in the queue
	delayMax        = 50 * time.Millisecond   // bounds that wait, and the gap between turns
	syncTargets     = 2                       // an fsync writes the file system's journal and its commit block; one that takes longer is slow
	syncFilesGain   = 8                       // covers the files that gather during a slow round

	// Window.
	windowStart     = 2 << 20                // fills a cloud volume at once, and costs a light log only milliseconds
	windowMax       = 64 << 20               // more than the fastest SSD needs
	costMin         = 32 << 10               // an operation takes a device about as long as so many bytes
	largeWrite      = plan.PieceBytes / 2    // from here on, the transfer is a notable part of a write's time
	targetGain      = 1.33                   // a queue of a third of a write keeps the device busy despite jitter
	targetSlack     = 500 * time.Microsecond // covers the time that a shard needs to refill a fast device
	bulkTarget      = 10 * time.Millisecond  // without light logs, a longer queue also covers the shard's waits for a CPU
	smoothing       = 4                      // an estimate moves by this part of its error, which averages out jitter
	probeRetry      = 8                      // a device that does not run empty may have a hung write, so the next try is this many waits later
	probeSpacing    = 64                     // write times between probes, each of which idles the device for one
	probeSpacingMin = 16                     // the same on a slow device, for which waitMax would be too short
	smallWindow     = 4 * plan.PieceBytes    // is cheap to drain, and may be small because of a wrong idle time, so it is probed sooner
	longTrip        = 25 * time.Millisecond  // from here on, throughput matters more than a light log's wait for one more trip
	parallelBytes   = 3 * plan.PieceBytes    // in flight take three trips if bandwidth is the limit, so two mean that it is not
	correctionTime  = 100 * time.Millisecond // in which a window corrects its error, if rounds take over a quarter of it
	mergeTimeMax    = 2 * time.Millisecond   // after which the kernel has passed a probe on
	stepFactor      = 3                      // operations that differ so much from their estimate are not explained by jitter
	earlyStreak     = 4                      // and so many in a row not by a cache or a burst credit
	stallTargets    = 4                      // a device that completes nothing for so many targets is throttled or paused
	waitMax         = 500 * time.Millisecond // a hung write stops the queue for no longer

	// Transfers.
	transferGain      = 1.25                   // just above the error of an idle time; a longer queue would delay every commit
	transferSlack     = 100 * time.Microsecond // covers the shard's work between a completion and the next piece
	transferBurst     = 250 * time.Microsecond // of unused pace is kept, because timers are late
	windowHeadroom    = 1.5                    // over what the recent rate needs lets that rate double in about a period
	transferWindowMin = 2 * plan.PieceBytes    // is the lowest such bound, so that transfers start pipelined
	ceilingIdleMax    = 8 * time.Millisecond   // a slower device has too few probes to tell a limit from a window that is too small
	shallowIdleMax    = 8 * time.Millisecond   // up to here, one megabyte at a time is about the rate of a cloud volume
	depthGain         = 2                      // windows: one is in flight, and the pace spreads the other over the next round trip
	ChasersMax        = 3                      // lagging readers earn a share, which leaves producers a fifth of the disk
	chaseCostMax      = ChasersMax + 1         // bytes for each appended one: what those readers need to keep their distance, and one to gain
	chaseTime         = time.Second            // averages the bursts in which a saturated disk admits appends
	steadyShare       = 0.9                    // two rates that are so close count as the same
	ceilingTime       = 5 * time.Second        // after which the ceiling is measured again, which delays commits for two or three periods
	judgedCommits     = 8                      // are enough for a mean
	slowCommitGain    = 1.4                    // keeps the median commit well within twice its time on an idle device
	brakeCut          = 0.7                    // reaches an eighth of the rate in about a second
	brakeRelease      = 1.1                    // a smaller step upwards, so that most periods are below the rate that delays commits
	brakeRateMin      = 16 << 20               // bytes a second; slower transfers are not what delays commits, or else their window sees it
	BackgroundShare   = 8                      // on a busy device, background work gets one byte for so many of the other work
	CompactionCost    = 4                      // bytes for each appended one: a pass at the default dirty ratio reads it twice, reads an old one and writes one
	UploadCost        = 2                      // bytes for each appended one, so that a backlog shrinks
	MoveCost          = 2                      // the same, so that the copy catches up with its log
	SlowMoveCost      = 4                      // on a slow device, it also has to make up for the round trips between its rounds
	DeletionGain      = 16                     // so many freed bytes cost as much as one written byte, so that deletion is twice as fast as a busy device's writes

	// Load.
	reportInterval = 10 * time.Millisecond  // keeps the disk's lock off the request path
	Period         = 200 * time.Millisecond // spans two slices of a cgroup's limit
	pauseTime      = Period * 3 / 4         // a longer silence is no such slice, and says nothing about the capacity
	periodBytesMin = 256 << 10              // a device that writes less is slow for another reason than this load
	recoveryGain   = 2                      // a device that writes so many times its capacity has changed
	busyPeriods    = 2                      // in a row mean saturation; one may be a burst
	budgetShare    = 0.9                    // of the capacity may be used before second copies stop; the rest absorbs bursts
	debtTime       = Period / 2             // of writes beyond the budget end all second copies; as much again is kept for one slice
	doublingMin    = 2 * time.Second        // the budget doubles this soon after a short saturation, which may have been a slow moment
	doublingGain   = 4                      // and after so many times the length of a longer one, since finding the limit builds a queue
	doublingMax    = time.Minute            // bounds the wait after a device has become faster
	paceRateMin    = 32 << 20               // bytes a second; a lower capacity is more likely a disturbance, which the pace would prolong
	paceBurst      = time.Millisecond       // of unused pace is kept, because timers are late

	// Light logs.
	lightShare    = 8               // they have at most this part of a disk's bytes, since each is written twice
	lightMargin   = 4               // bits of Weight below the others, so that equal logs do not differ by chance
	LightBytesMax = plan.PieceBytes // a larger backlog would itself delay other light logs
	lightTime     = time.Second     // after a light write, heavy logs give up some throughput for the next one
	heavyMemory   = 0.875           // of the tail may be dirty meanwhile

	// Relaxed logs and write-back.
	stageDelayMax = 250 * time.Millisecond // bounds the added exposure to power loss
	stageBusyRate = 4 << 20                // bytes a second; a lighter load is not worth that exposure
	stageFileMax  = 16 << 20               // the kernel writes the file back twice a minute, for nothing
	stageLogBytes = 4 * DirectMin          // staged for each busy log make its direct writes cheap
	trickleWrites = 256                    // are enough to judge their mean size
	trickleBytes  = DirectMin / 4          // smaller writes mostly repeat a partial block
	trickleAge    = 30 * time.Second       // after which an idle log returns to the journal
	backRateMin   = 64 * plan.PieceBytes   // bytes a second, so that a backlog ends after the load has
	backGain      = 1.5                    // write-back must be faster than the journal to catch up
)
