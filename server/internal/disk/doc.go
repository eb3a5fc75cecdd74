// Package disk watches the free space of the data directory, so that new messages are refused while outcomes can still
// be written.
package disk
