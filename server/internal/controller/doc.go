// Package controller runs what only the leader of the control group does: the membership driver, the coordinator of
// operations and the upgrade. All end with the leadership.
package controller
