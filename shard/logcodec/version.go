package logcodec

// Version numbers the set of commands that this build can read. A node announces it when it registers, and a kind of command that was added
// with a version is proposed only once every node of the cluster announces that version (REPLICATION, Transport security and versions).
//
//	1  one node
//	2  nodes, placement, cluster operations
//	3  control operations on lanes and messages, in pages; cancellation; exports of dead letters; destinations with encrypted secrets, secret headers, who
//	   applied them, and the in-flight bound of a probe; retention that goes on from where it was
//	4  reads apply version 8
//	5  reads apply version 9
const Version = 5

// VersionSecrets is the first that reads destinations with encrypted secrets, secret headers and their actor.
const VersionSecrets = 3
