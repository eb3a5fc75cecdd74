// Package backup writes, checks and restores backups.
//
// What it is. A backup is a directory or a prefix in an S3 bucket. It has one file for each shard and one for the
// control group, each the verified stream that a replica is filled with, and a manifest that names them with their
// positions, lengths, sums and digests. Take makes one of what the nodes of a cluster send, Salvage one of the
// directories of stopped nodes, Verify checks one without a cluster, and Restore makes it the data directory of the
// first node of a new cluster. A Series is the scheduled backups of a cluster, and List and Find look for backups.
//
// What it may not do. It does not decide what a restore means: shard.Restore and catalog.Restore do. It only finds for
// them what one group has handed to another whose copy is older (mend.go).
//
// Invariants it keeps:
//   - The manifest is written last. A directory without one is no backup, whatever else is in it.
//   - Every byte of a backup is under a sum, and every sum under that of the manifest.
//   - An older backup is removed only after a newer one is complete, and its manifest goes first.
//   - A restore that was not finished cannot be started, only repeated.
//
// Start reading at manifest.go.
package backup
