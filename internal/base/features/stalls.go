package features

// StallsTag, in ListPartitionReassignments, carries a stalls.Query and returns that broker's stalls.Report, both as JSON.
const StallsTag = 0x5390

// ResourcesTag, in ListPartitionReassignments, is empty and returns that broker's resources.Reading as JSON.
const ResourcesTag = 0x5391
