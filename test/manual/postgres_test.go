package manual

import (
	"net"
	"os"
	"testing"

	"github.com/sealane/sealane/test/support/postgres"
	"github.com/sealane/sealane/test/support/realnode"
)

const postgresPort = "5432"

// startPostgres runs a server with the user app and the database shop until the test ends. It returns the directory of
// PostgreSQL's programs, which has psql.
func startPostgres(t *testing.T, address string) string {
	host, port, err := net.SplitHostPort(address)
	check(t, err)
	dir, err := os.MkdirTemp("", "sealane-manual-")
	check(t, err)
	t.Cleanup(func() { check(t, os.RemoveAll(dir)) })

	server := postgres.New(t, dir)
	server.Init(t, "--auth=trust")
	t.Cleanup(server.Crash)
	server.Start(t, "-h", host, "-p", port)
	realnode.Run(t, server.Command("createdb", "-h", host, "-p", port, "-U", "app", "shop"))
	return server.Bin
}
