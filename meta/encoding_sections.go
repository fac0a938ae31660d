package meta

import (
	"fmt"
	"slices"
)

// frameVersionSections is the first version with sections in snapshots and with the commands in commandDecoders.
const frameVersionSections = 6

// section is an optional part at the end of a snapshot. An unknown section means a newer format.
type section struct {
	tag     uint64 // stored, never reused
	present func(*Image) bool
	encode  func(*encoder, *Image)
	decode  func(*decoder, *Image)
}

// sections are in tag order.
var sections = []section{
	{1, hasBrokerDetails, encodeBrokerDetails, decodeBrokerDetails},
	{2, (*Image).Clustered, encodeCluster, decodeCluster},
	{5, hasRemoteLogs, encodeRemoteLogs, decodeRemoteLogs},
	{8, hasAccess, encodeAccess, decodeAccess},
	{10, hasLevel, encodeLevel, decodeLevel},
	{11, hasSurveyState, encodeSurveyState, decodeSurveyState},
	{12, hasRemoteStore, encodeRemoteStore, decodeRemoteStore},
	{14, hasRecovery, encodeRecovery, decodeRecovery},
	{15, hasMirrors, encodeMirrors, decodeMirrors},
	{17, hasRoles, encodeRoles, decodeRoles},
	{23, hasOfflineLogs, encodeOfflineLogs, decodeOfflineLogs},
}

// selfApplying is implemented by the commands in commandDecoders.
type selfApplying interface {
	apply(c *change) (Result, error)
}

// commandDecoders has the commands from frameVersionSections on.
var commandDecoders = map[commandKind]func(*decoder) Command{
	kindJoinCluster:        decodeJoinCluster,
	kindAlterAccess:        decodeAlterAccess,
	kindChangeMember:       decodeChangeMember,
	kindNominateVoters:     decodeNominateVoters,
	kindFenceBroker:        decodeFenceBroker,
	kindUnfenceBroker:      decodeUnfenceBroker,
	kindAlterPartitions:    decodeAlterPartitions,
	kindReportLogs:         decodeReportLogs,
	kindElectLeaders:       decodeElectLeaders,
	kindReassignPartitions: decodeReassignPartitions,
	kindChangeRemoteLog:    decodeChangeRemoteLog,
	kindReportDisputes:     decodeReportDisputes,
	kindApplySurvey:        decodeApplySurvey,
	kindSkipProducerIDs:    decodeSkipProducerIDs,
	kindChangeRemoteStore:  decodeChangeRemoteStore,
	kindSetRole:            decodeSetRole,
	kindStartController:    decodeStartController,
	kindRaiseLevel:         decodeRaiseLevel,
	kindPutMirror:          decodePutMirror,
	kindAddMirrorTopics:    decodeAddMirrorTopics,
	kindGrowMirrorTopics:   decodeGrowMirrorTopics,
	kindChangeMirror:       decodeChangeMirror,
	kindReportMirror:       decodeReportMirror,
	kindMarkLogsMade:       decodeMarkLogsMade,
	kindReportOfflineLogs:  decodeReportOfflineLogs,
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
