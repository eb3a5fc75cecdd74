package systemd

import "runtime/debug"

// AbortOnCrash makes a panic or a fatal error of the runtime end the process with SIGABRT. Go would exit with 2, which
// is also the exit code of a wrong setting, and the unit does not restart a node after that.
//
// A core file would hold keys and payloads, so none is written unless wantsCore is set.
func (s *Service) AbortOnCrash(wantsCore bool) error {
	if !s.Supervised() {
		return nil
	}
	if !wantsCore {
		if err := forbidCoreFiles(); err != nil {
			return err
		}
	}
	debug.SetTraceback("crash")
	return nil
}
