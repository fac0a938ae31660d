package meta

// commandType is what the encoding and the feature level need to know about a kind of command.
type commandType struct {
	feature Feature
	// version is the first frame version that has the command.
	version byte
	decode  func(*decoder) Command
}

// commandTypes has every command.
var commandTypes = map[commandKind]commandType{
	kindFormatCluster:       {FeatureBase, 1, asCommand(decodeFormatCluster)},
	kindStartBroker:         {FeatureBase, 1, asCommand(decodeStartBroker)},
	kindCreateTopics:        {FeatureBase, 1, asCommand(decodeCreateTopics)},
	kindDeleteTopics:        {FeatureBase, 1, asCommand(decodeDeleteTopics)},
	kindRemoveTombstones:    {FeatureBase, 1, asCommand(decodeRemoveTombstones)},
	kindAllocateProducerIDs: {FeatureBase, 1, asCommand(decodeAllocateProducerIDs)},
	kindAlterConfigs:        {FeatureBase, 2, asCommand(decodeAlterConfigs)},
	kindCreatePartitions:    {FeatureBase, 2, asCommand(decodeCreatePartitions)},
	kindEndGrowths:          {FeatureBase, frameVersionGrowths, asCommand(decodeEndGrowths)},
	kindJoinCluster:         {FeatureBase, frameVersionSections, decodeJoinCluster},
	kindChangeMember:        {FeatureBase, frameVersionSections, decodeChangeMember},
	kindNominateVoters:      {FeatureBase, frameVersionSections, decodeNominateVoters},
	kindFenceBroker:         {FeatureBase, frameVersionSections, decodeFenceBroker},
	kindUnfenceBroker:       {FeatureBase, frameVersionSections, decodeUnfenceBroker},
	kindAlterPartitions:     {FeatureBase, frameVersionSections, decodeAlterPartitions},
	kindReportLogs:          {FeatureBase, frameVersionSections, decodeReportLogs},
	kindElectLeaders:        {FeatureBase, frameVersionSections, decodeElectLeaders},
	kindReassignPartitions:  {FeatureBase, frameVersionSections, decodeReassignPartitions},
	kindChangeRemoteLog:     {FeatureBase, frameVersionSections, decodeChangeRemoteLog},
	kindAlterAccess:         {FeatureBase, frameVersionSections, decodeAlterAccess},
	kindRaiseLevel:          {FeatureBase, frameVersionLevels, decodeRaiseLevel}, // its proposer checks the members
	kindReportDisputes:      {FeatureComparedElections, frameVersionLevels, decodeReportDisputes},
	kindApplySurvey:         {FeatureComparedElections, frameVersionLevels, decodeApplySurvey},
	kindSkipProducerIDs:     {FeatureRecovery, frameVersionLevels, decodeSkipProducerIDs},
	kindChangeRemoteStore:   {FeatureStoreClaims, frameVersionLevels, decodeChangeRemoteStore},
	kindPutMirror:           {FeatureMirrors, frameVersionLevels, decodePutMirror},
	kindAddMirrorTopics:     {FeatureMirrors, frameVersionLevels, decodeAddMirrorTopics},
	kindGrowMirrorTopics:    {FeatureMirrors, frameVersionLevels, decodeGrowMirrorTopics},
	kindChangeMirror:        {FeatureMirrors, frameVersionLevels, decodeChangeMirror},
	kindReportMirror:        {FeatureMirrors, frameVersionLevels, decodeReportMirror},
	kindSetRole:             {FeatureRoles, frameVersionLevels, decodeSetRole},
	kindStartController:     {FeatureRoles, frameVersionLevels, decodeStartController},
	kindMarkLogsMade:        {FeatureDisks, frameVersionLevels, decodeMarkLogsMade},
	kindReportOfflineLogs:   {FeatureDisks, frameVersionLevels, decodeReportOfflineLogs},
	kindAdoptLogs:           {FeatureAdoption, FeatureAdoption.Level().frameVersion(), decodeAdoptLogs},
	kindApplyReviews:        {FeatureReviewedReplicas, FeatureReviewedReplicas.Level().frameVersion(), decodeApplyReviews},
	kindElectLeadersAt:      {FeatureReviewedReplicas, FeatureReviewedReplicas.Level().frameVersion(), decodeElectLeadersAt},
	kindGrowReplicas:        {FeatureReplicaGrowth, FeatureReplicaGrowth.Level().frameVersion(), decodeGrowReplicas},
	kindRecordDeletion:      {FeatureRecordedDeletions, FeatureRecordedDeletions.Level().frameVersion(), decodeRecordDeletion},
	kindRecordCompaction:    {FeatureRecordedDeletions, FeatureRecordedDeletions.Level().frameVersion(), decodeRecordCompaction},
	kindReplaceLostLog:      {FeatureLostLogs, FeatureLostLogs.Level().frameVersion(), decodeReplaceLostLog},
	kindRecordReached:       {FeatureLostLogs, FeatureLostLogs.Level().frameVersion(), decodeRecordReached},
	kindChangeQueueStarts:   {FeatureQueueStarts, FeatureQueueStarts.Level().frameVersion(), decodeChangeQueueStarts},
	kindRecordCopySources:   {FeatureCopySources, FeatureCopySources.Level().frameVersion(), decodeRecordCopySources},
	kindRecordGaps:          {FeatureRangeRepair, FeatureRangeRepair.Level().frameVersion(), decodeRecordGaps},
	kindAlterSubscription:   {FeatureClientMetrics, FeatureClientMetrics.Level().frameVersion(), decodeAlterSubscription},
	kindRecordGapOutcomes:   {FeatureRangeRepair, FeatureRangeRepair.Level().frameVersion(), decodeRecordGapOutcomes},
	kindCreateToken:         {FeatureDelegationTokens, FeatureDelegationTokens.Level().frameVersion(), decodeCreateToken},
	kindSetTokenExpiry:      {FeatureDelegationTokens, FeatureDelegationTokens.Level().frameVersion(), decodeSetTokenExpiry},
	kindRemoveExpiredTokens: {FeatureDelegationTokens, FeatureDelegationTokens.Level().frameVersion(), decodeRemoveExpiredTokens},
	kindAssignLoginVoters:   {FeatureKerberosReplays, FeatureKerberosReplays.Level().frameVersion(), decodeAssignLoginVoters},
	kindWithdrawLoginVoter:  {FeatureKerberosReplays, FeatureKerberosReplays.Level().frameVersion(), decodeWithdrawLoginVoter},
	kindCloseLoginMinutes:   {FeatureKerberosReplays, FeatureKerberosReplays.Level().frameVersion(), decodeCloseLoginMinutes},
	kindRecordSalvage:       {FeatureSalvage, FeatureSalvage.Level().frameVersion(), decodeRecordSalvage},
	kindWitnessDiskMove:     {FeatureWitnessedMoves, FeatureWitnessedMoves.Level().frameVersion(), decodeWitnessDiskMove},
	kindReportUnreachable:   {FeatureStepDown, FeatureStepDown.Level().frameVersion(), decodeReportUnreachable},
	kindStepDown:            {FeatureStepDown, FeatureStepDown.Level().frameVersion(), decodeStepDown},
	kindRestartLogs:         {FeatureDiskRecovery, FeatureDiskRecovery.Level().frameVersion(), decodeRestartLogs},
	kindNodeSettings:        {FeatureControllerSettings, FeatureControllerSettings.Level().frameVersion(), decodeRecordNodeSettings},
	kindSessionTimeout:      {FeatureEarlyFencing, FeatureEarlyFencing.Level().frameVersion(), decodeRecordSessionTimeout},
	kindAlterExistingUsers:  {FeatureEndedLogins, FeatureEndedLogins.Level().frameVersion(), decodeAlterExistingUsers},
}

func asCommand[C Command](decode func(*decoder) C) func(*decoder) Command {
	return func(d *decoder) Command { return decode(d) }
}
