package meta

import (
	"fmt"
	"slices"
)

// frameVersionSections is the first version with sections in snapshots and with the commands of a cluster.
const frameVersionSections = 6

// section is an optional part at the end of a snapshot. An unknown section means a newer format.
type section struct {
	tag     uint64  // stored, never reused
	feature Feature // the section must be absent until this is finalized
	present func(*Image) bool
	encode  func(*encoder, *Image)
	decode  func(*decoder, *Image)
}

// sections are in tag order.
var sections = []section{
	{1, FeatureBase, hasBrokerDetails, encodeBrokerDetails, decodeBrokerDetails},
	{2, FeatureBase, (*Image).Clustered, encodeCluster, decodeCluster},
	{5, FeatureBase, hasRemoteLogs, encodeRemoteLogs, decodeRemoteLogs},
	{8, FeatureBase, hasAccess, encodeAccess, decodeAccess},
	{10, FeatureRecovery, hasLevel, encodeLevel, decodeLevel},
	{11, FeatureComparedElections, hasSurveyState, encodeSurveyState, decodeSurveyState},
	{12, FeatureStoreClaims, hasRemoteStore, encodeRemoteStore, decodeRemoteStore},
	{14, FeatureRecovery, hasRecovery, encodeRecovery, decodeRecovery},
	{15, FeatureMirrors, hasMirrors, encodeMirrors, decodeMirrors},
	{17, FeatureRoles, hasRoles, encodeRoles, decodeRoles},
	{23, FeatureDisks, hasOfflineLogs, encodeOfflineLogs, decodeOfflineLogs},
	{24, FeatureSalvage, hasOrigins, encodeOrigins, decodeOrigins},
	{26, FeatureReviewedReplicas, hasReviewState, encodeReviewState, decodeReviewState},
	{30, FeatureRevisions, hasRevisions, encodeRevisions, decodeRevisions},
	{32, FeatureWitnessedMoves, hasDiskMoves, encodeDiskMoves, decodeDiskMoves},
	{33, FeatureRevisions, hasRestarts, encodeRestarts, decodeRestarts},
	{41, FeatureStepDown, hasUnreachableLists, encodeUnreachableLists, decodeUnreachableLists},
	{42, FeatureEarlyFencing, hasSessionTimeout, encodeSessionTimeout, decodeSessionTimeout},
	{44, FeatureLostLogs, hasReachedOffsets, encodeReachedOffsets, decodeReachedOffsets},
	{45, FeatureRangeRepair, hasGaps, encodeGaps, decodeGaps},
	{46, FeatureRangeRepair, hasGapTransactions, encodeGapTransactions, decodeGapTransactions},
	{61, FeatureControllerSettings, hasNodeSettings, encodeNodeSettings, decodeNodeSettings},
	{73, FeatureQueueStarts, hasQueueStarts, encodeQueueStarts, decodeQueueStarts},
	{74, FeatureCopySources, hasCopySources, encodeCopySources, decodeCopySources},
	{81, FeatureClientMetrics, hasSubscriptions, encodeSubscriptions, decodeSubscriptions},
	{82, FeatureDelegationTokens, hasTokens, encodeTokens, decodeTokens},
	{87, FeatureKerberosReplays, hasLoginVoters, encodeLoginVoters, decodeLoginVoters},
	{91, FeatureSalvage, hasSalvageRecords, encodeSalvageRecords, decodeSalvageRecords},
}

// selfApplying is implemented by the commands from frameVersionSections on.
type selfApplying interface {
	apply(c *change) (Result, error)
}

func presentSections(image *Image) []section {
	return slices.DeleteFunc(slices.Clone(sections), func(s section) bool { return !s.present(image) })
}

func encodeSections(e *encoder, image *Image) {
	encodeList(e, presentSections(image), func(s section) {
		e.unsigned(s.tag)
		s.encode(e, image)
	})
}

func decodeSections(d *decoder, image *Image) error {
	var last uint64
	for range d.count(1) {
		tag := d.unsigned()
		if tag <= last {
			d.fail("the sections are out of order")
			break
		}
		at := slices.IndexFunc(sections, func(s section) bool { return s.tag == tag })
		if at < 0 {
			return fmt.Errorf("%w: the snapshot has section %d; %s", ErrNewerFormat, tag, versionsAdvice)
		}
		sections[at].decode(d, image)
		last = tag
	}
	return nil
}

func encodeList[T any](e *encoder, list []T, element func(T)) {
	e.count(len(list))
	for _, v := range list {
		element(v)
	}
}

// decodeList stops at the first fault, so it allocates only for elements that are there.
func decodeList[T any](d *decoder, element func() T) (list []T) {
	for n := d.count(1); n > 0 && d.err == nil; n-- {
		list = append(list, element())
	}
	return list
}
