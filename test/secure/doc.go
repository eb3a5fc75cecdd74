// Package secure tests who can become a member of a cluster, and the second day of its certificates and keys. Whole
// nodes run on fake time.
package secure
