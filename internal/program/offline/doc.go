// Package offline checks stored data while no node runs on it: a data directory (Verify), the cluster keys that its
// secrets need (MissingClusterKeys), and a backup, by restoring it into a temporary directory (Drill).
//
// It changes none of the data that it checks.
package offline
