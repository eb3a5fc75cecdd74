// Package keyrotation carries out the operation rotate_keys on the leader of the control group.
package keyrotation
