// Package compat checks the current build against the released one, which the script test/compat/release names and
// takes from git history. README.md lists the checks and says what to do when one fails.
package compat
