package deploy

import (
	"encoding/json"
	"os/exec"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"github.com/sealane/sealane/test/support/programs"
)

// resources renders the chart, and returns each resource as compact JSON under its kind and name.
func resources(t *testing.T, values string) map[string]string {
	text := output(t, exec.Command(programs.Find(t, "helm"), "template", "sealane", chart, "-n", "apps",
		"--kube-version", "1.33.0", "--set", "image=x,"+values))
	all := map[string]string{}
	for document := range strings.SplitSeq(text, "\n---\n") {
		var resource map[string]any
		check(t, yaml.Unmarshal([]byte(document), &resource))
		name := resource["metadata"].(map[string]any)["name"].(string)
		all[resource["kind"].(string)+"/"+name] = string(must(json.Marshal(resource)))
	}
	return all
}

func TestHelmChartOptions(t *testing.T) {
	t.Parallel()
	const pods = `{"matchLabels":{"app.kubernetes.io/instance":"sealane","app.kubernetes.io/name":"sealane"}}`
	// Each resource has the listed texts, and lacks those that begin with "!".
	for values, wants := range map[string]map[string][]string{
		"join=true": {
			"Service/sealane":     {"7450", "!7452"},
			"StatefulSet/sealane": {`"configMap":{"name":"sealane-join"}`, `"/etc/sealane-join"`, "!--api-", "!--monitor-", "!--replicas"},
		},
		"join=true,replicas=5,replicationFactor=5": {"StatefulSet/sealane": {"--replicas=5"}},
		"serviceAccountTokens=true": {
			"StatefulSet/sealane": {`"/etc/sealane-kubernetes"`, `{"serviceAccountToken":{"path":"token"}}`, `"kube-root-ca.crt"`},
		},
		// What --reuse-values passes on from a released chart.
		"join=true,tls=null,monitor=null,networkPolicy=null,zones=null,backup=null,replicationFactor=null": {
			"StatefulSet/sealane": {"--tls-cert=/etc/sealane/node.pem", "!--api-", "!--monitor-", "!ZONE"},
		},
		"settings.allow-destinations={a=10.0.0.0/8:443,b=::1},settings.egress-proxy-bypass=corp": {
			"StatefulSet/sealane": {`"--allow-destinations=a=10.0.0.0/8:443,b=::1"`, `"--egress-proxy-bypass=corp"`},
		},
		"settings.log-format=text,backup.to=s3://b,settings.backup-keep=3": {
			"StatefulSet/sealane": {"--log-format=text", "!--log-format=json", "--backup-keep=3", "!--backup-keep=7"},
		},
		"join=true,settings.config=/etc/sealane/more.yaml": {
			"Service/sealane":     {"7452"},
			"StatefulSet/sealane": {"--join=sealane.apps.svc:7452", "!sealane-join"},
		},
		"tls.issuerRef.name=ca,tls.dnsNames={localhost},tls.apiSecret=public": {
			"Certificate/sealane": {
				`["sealane.apps.svc","*.sealane-peers.apps.svc","localhost"]`, `"server auth","client auth"`, `"secretName":"sealane-tls"`,
			},
			"StatefulSet/sealane": {
				`"secretName":"sealane-tls"`, `"/etc/sealane-tls"`, "--tls-ca=/etc/sealane-tls/ca.crt", "!node.pem",
				`"secretName":"public"`, `"/etc/sealane-api-tls"`, "--api-tls-key=/etc/sealane-api-tls/tls.key",
			},
		},
		"monitor.enabled=true,monitor.serviceMonitor=true,monitor.labels.release=p,networkPolicy.enabled=true," +
			"networkPolicy.monitors[0].ipBlock.cidr=10.0.0.0/8": {
			"ServiceMonitor/sealane": {`"port":"monitor"`, `"release":"p"`, pods, "!honorLabels"},
			"Service/sealane":        {"!monitor"},
			"Service/sealane-peers":  {`{"name":"monitor","port":7453}`},
			"NetworkPolicy/sealane": {
				`[{"from":[{"podSelector":` + pods + `}],"ports":[{"port":7452}]},{"ports":[{"port":7450},{"port":7451}]},` +
					`{"from":[{"ipBlock":{"cidr":"10.0.0.0/8"}}],"ports":[{"port":7453}]}]`,
			},
		},
		"settings.api-plaintext=true": {"StatefulSet/sealane": {"!HTTPS"}, "Service/sealane": {"!tls", "!https"}},
		// Only a host excludes a second pod. A zone takes several.
		"zones.required=true": {"StatefulSet/sealane": {
			`IgnoredDuringExecution":[{"labelSelector":` + pods + `,"topologyKey":"kubernetes.io/hostname"}]`,
		}},
	} {
		all := resources(t, values)
		for name, texts := range wants {
			for _, text := range texts {
				if rest, lacks := strings.CutPrefix(text, "!"); all[name] == "" || strings.Contains(all[name], rest) == lacks {
					t.Errorf("with %s, want %s in %s: %s", values, text, name, all[name])
				}
			}
		}
	}
}
