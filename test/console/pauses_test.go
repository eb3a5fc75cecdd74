package console

import (
	"testing"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

func TestPauseAndRestoreACustomer(t *testing.T) {
	n := startNode(t, inMemory)
	n.ok(n.Platform().ApplyPlatform(t.Context(),
		parse(&sealanev1.ApplyPlatformRequest{}, `{"platform": {"deletion_grace": "604800s"}}`)))
	n.ok(n.Access().CreateNamespace(t.Context(), &sealanev1.CreateNamespaceRequest{Name: "acme", Reason: "signed up"}))
	n.ok(n.In("acme").Destinations().ApplyDestination(t.Context(), n.webhook("theirs")))

	u := n.signIn("admin", "namespaces")
	u.click("acme")
	u.click("Pause")
	u.confirm("Pause", "unpaid")
	u.sees("admin has paused it (unpaid)")
	u.checkLayout("paused-customer")
	u.click("Resume")
	u.confirm("Resume", "paid")
	u.until(`user.control("Pause") && !user.sees("has paused it")`)

	n.ok(n.Access().DeleteNamespace(t.Context(), &sealanev1.DeleteNamespaceRequest{Name: "acme", Reason: "left"}))
	u.until(`user.refresh() && user.sees("Deleted, can be restored", "admin has deleted it (left)")`)
	u.isNotOffered("Open its portal")
	u.checkLayout("deleted-customer")
	u.click("Restore")
	u.confirm("Restore", "the wrong customer")
	u.until(`user.control("Pause") && !user.sees("can be restored")`)
}

func TestPauseTheCluster(t *testing.T) {
	n := startNode(t, inMemory)
	n.ok(n.Destinations().ApplyDestination(t.Context(), n.webhook("hook")))
	u := n.signIn("cluster", "cluster")
	u.click("Pause all sending")
	u.confirm("Pause all sending", "a bad release")
	u.sees("The cluster sends nothing", "a bad release")
	u.isNotOffered("Pause all sending")
	u.checkLayout("paused-cluster")

	waiting := n.submit("hook", "", "")
	n.await("SCHEDULED", waiting)
	u.click("Resume the cluster")
	u.confirm("Resume the cluster", "it is repaired")
	n.await("DELIVERED", waiting)
}
