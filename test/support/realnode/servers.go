package realnode

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/testwait"
)

// StartServer is Background for a program that listens on an address. It waits until the program does.
func StartServer(t testing.TB, address string, cmd *exec.Cmd) {
	t.Helper()
	Background(t, cmd)
	testwait.Until(t, cmd.Path+" listens", func() bool {
		conn, err := net.Dial("tcp", address)
		return err == nil && conn.Close() == nil
	})
}

// nginxConfig keeps all files in one directory, so that nginx needs no root.
const nginxConfig = `daemon off; master_process off; pid %[1]s/pid; error_log stderr error; events {}
http {
	access_log off; client_body_temp_path %[1]s; proxy_temp_path %[1]s;
	fastcgi_temp_path %[1]s; uwsgi_temp_path %[1]s; scgi_temp_path %[1]s;
	%[2]s
}`

// StartNginx starts nginx with blocks inside its http block, and waits for address, the last one that they listen on.
func StartNginx(t testing.TB, address, blocks string) {
	t.Helper()
	dir := t.TempDir()
	file := filepath.Join(dir, "nginx.conf")
	check(t, os.WriteFile(file, fmt.Appendf(nil, nginxConfig, dir, blocks), 0o600))
	StartServer(t, address, exec.Command(programs.Find(t, "nginx"), "-c", file))
}
