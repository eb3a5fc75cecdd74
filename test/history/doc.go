// Package history measures what the procedures of an operator cost on real nodes that keep many messages. It is the
// benchmark of make bench-history, and needs Linux for the figures in /proc.
//
// The newest release fills one node through the API, so the data is that of an old cluster. The filled node, the cluster
// of three that grows from it, and the upgraded form of each are kept for further runs. Every step works on a copy of one
// of those, so it can run alone. With -month, a generator writes the node's data instead. A light load runs beside each step, and is audited afterwards.
package history
