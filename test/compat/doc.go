// Package compat checks the current build against every release. releases.txt names them, and the script release takes
// them from git history. README.md lists the checks and says what to do when one fails.
package compat
