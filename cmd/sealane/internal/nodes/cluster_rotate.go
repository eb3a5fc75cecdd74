package nodes

import (
	"github.com/spf13/cobra"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/cmd/sealane/internal/operations"
)

const rotateKeysHelp = `Waits until every node has the newest cluster key, and encrypts all stored secrets again with it. Messages
keep flowing. The result says what to do with the old keys. Exits with 1 if a secret cannot be decrypted.

In a cluster made by ` + "`sealane init`" + ` it also makes the new key, and removes the old ones from the nodes.
It ends all invitations.
In any other, first run ` + "`sealane secret new-key FILE`" + ` and copy that file to every node.`

func clusterRotateKeys(a *cli.App) *cobra.Command {
	var authority bool
	c := operations.NewCommand(a, "rotate-keys", "Encrypt all stored secrets with a new cluster key",
		rotateKeysHelp, nil, func(_ *cobra.Command, _ []string) (*sealanev1.CreateOperationRequest, error) {
			return operations.Request(&sealanev1.RotateKeys{Authority: authority}), nil
		})
	c.Flags().BoolVar(&authority, "authority", false,
		"also replace the nodes' certificate authority; only in a cluster made by init")
	return c
}
