package manual

import (
	"os"
	"path/filepath"

	"github.com/sealane/sealane/test/support/programs"
)

// provideGRPCTools prepares what the guide for gRPC asks of its reader: grpcurl, jq, the directory api, and a python3
// that has grpcio-tools. That Python lacks the client; test/sdk tries the stubs beside the installed wheel.
func (s *shell) provideGRPCTools() {
	t := s.t
	check(t, os.Symlink(filepath.Join(programs.Root(t), "api"), filepath.Join(s.dir, "api")))
	for _, name := range []string{"grpcurl", "jq"} {
		s.path = append(s.path, filepath.Dir(programs.Find(t, name)))
	}
	python := filepath.Join(filepath.Dir(programs.Find(t, "sdk-python")), ".python/bin")
	s.path = append([]string{python}, s.path...)
}
