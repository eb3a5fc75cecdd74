//go:build linux && cgo

package timerslack

/*
#include <sys/prctl.h>

// A slack other than the kernel's default of 50 us was chosen by whoever started the process, and stays.
__attribute__((constructor)) static void raise_timer_slack(void) {
	if (prctl(PR_GET_TIMERSLACK, 0, 0, 0, 0) == 50000) {
		prctl(PR_SET_TIMERSLACK, 1000000, 0, 0, 0);
	}
}
*/
import "C"

// Raise has nothing left to do, because the slack was set when the program was loaded.
func Raise() {}
