// Package planted switches on deliberate bugs, to show that the tests catch them. Without the build tag
// "planted" the compiler removes them all.
package planted

// Bug is a deliberate fault in product code.
type Bug uint8

// The bugs. The zero value is none.
const (
	KeepLeaderEpoch Bug = iota + 1
	AcknowledgeRetryEarly
	IgnoreProposedMember
	SkipEpochComparison
	SkipConfirmation
	IgnoreMinISR
	ReportUnsynced
	IgnorePartitionEpoch
	ForgetProducers
	LoadUncommitted
	ReuseRaftID
	DropPreviousLog
	ForgetAborted
	RepeatMarker
	AbortPreparedCommit
	SkipVerification
	ControlEarly
	ElectWithoutComparing
	SkipPageRelease
	ConfirmUnstored
	ForgetLocked
	KeepDivergedState
	IgnoreHolder
	DeliverExhausted
	IgnoreOwnerToken
	IgnoreStoreSequence
	DeliverAborted
	ForgetDeadLetters
	ForgetDueTime
	IgnoreLockLimit
	IgnoreKeyOrder
	ExtendExpiredLease
	TrustDeposedController
	FenceUnconfirmed
)
