package openapi

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testcheck"
	"github.com/sealane/sealane/test/support/testfile"
)

func document(t *testing.T) string { return filepath.Join(programs.Root(t), "api/openapi.v3.json") }

// cluster is three nodes with TLS and authentication.
type cluster struct {
	*realnode.Site
	t    *testing.T
	urls []string
}

func startCluster(t *testing.T) *cluster {
	c := &cluster{Site: realnode.InitCluster(t, 3, "--set", "shards=4"), t: t}
	for _, n := range c.Nodes {
		c.urls = append(c.urls, "https://"+n.HTTP)
	}
	return c
}

// credentials creates an API key, and returns the variables that a program needs to call the cluster.
func (c *cluster) credentials() []string {
	key := c.CLI("api-key", "create", "backend", "--reason", "test",
		"--role", "platform,admin,operator,reader,submitter,consumer")
	return []string{"API_KEY=" + strings.TrimSpace(key), "CA_FILE=" + c.CA}
}

func readFile(t *testing.T, path string) string { return string(testfile.Read(t, path)) }

var check = testcheck.NoError
