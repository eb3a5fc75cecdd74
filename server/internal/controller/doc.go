// Package controller runs what only the leader of the control group does: the membership driver and the coordinator of
// operations. Both end with the leadership.
package controller
