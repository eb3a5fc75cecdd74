package deploy

import (
	"fmt"
	"math"
	"net/http"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testfile"
)

const chart = root + "/deploy/helm/sealane"

type probe struct {
	Get      struct{ Path, Port string } `yaml:"httpGet"`
	Failures int                         `yaml:"failureThreshold"`
}

type container struct {
	Args []string
	Env  []struct {
		Name, Value string
		From        struct {
			Secret struct{ Name string } `yaml:"secretKeyRef"`
			Field  struct {
				Path string `yaml:"fieldPath"`
			} `yaml:"fieldRef"`
		} `yaml:"valueFrom"`
	}
	Mounts []struct {
		Path string `yaml:"mountPath"`
	} `yaml:"volumeMounts"`
	Startup   probe `yaml:"startupProbe"`
	Liveness  probe `yaml:"livenessProbe"`
	Readiness probe `yaml:"readinessProbe"`
	Lifecycle struct {
		PreStop hook `yaml:"preStop"`
	}
}

// manifest renders a template.
func manifest(t *testing.T, template, values string) string {
	file := filepath.Join(t.TempDir(), "values.yaml")
	values += "\nimage: sealane:test\nsettings: {allow-loopback-destinations: true, max-payload-bytes: 2000000, log-level: warn}"
	testfile.Write(t, file, values)
	helm := programs.Find(t, "helm")
	output(t, exec.Command(helm, "lint", "--strict", chart, "-f", file))
	return output(t, exec.Command(helm, "template", "sealane", chart, "-n", "apps", "--kube-version", "1.33.0", "-f", file,
		"--show-only", "templates/"+template))
}

// render returns a template's containers in the order in which they start, and the service that names its pods.
func render(t *testing.T, template, values string) ([]container, string) {
	text := manifest(t, template, values)
	var set struct {
		Spec struct {
			ServiceName string `yaml:"serviceName"`
			Template    struct {
				Spec struct {
					Containers []container
					Init       []container `yaml:"initContainers"`
				}
			}
		}
	}
	check(t, yaml.Unmarshal([]byte(text), &set))
	return append(set.Spec.Template.Spec.Init, set.Spec.Template.Spec.Containers...), set.Spec.ServiceName
}

func TestHelmChart(t *testing.T) {
	t.Parallel()
	founder, peers := render(t, "statefulset.yaml", "")
	pod := func(i int) string { return fmt.Sprintf("sealane-%d.%s.apps.svc", i, peers) }
	s := newSite(t, []string{"certs", "dev", "/etc/sealane", "--host", "sealane.apps.svc,*.sealane-peers.apps.svc"},
		pod(0), pod(1), pod(2), pod(3), "sealane.apps.svc")
	mountJoinFiles := func(values string) {
		var files struct{ Data map[string]string }
		check(t, yaml.Unmarshal([]byte(manifest(t, "join.yaml", values)), &files))
		for name, text := range files.Data {
			s.write("etc-join/"+name, s.localize("", []string{text})[0])
		}
	}
	for from, to := range map[string]string{"node.pem": "tls.crt", "node.key": "tls.key", "ca.pem": "ca.crt"} {
		s.write("etc-tls/"+to, s.read("etc/"+from))
		s.write("etc-api-tls/"+to, s.read("etc/"+from))
	}
	links := []string{"SEALANE_SERVICE_HOST=127.0.0.1", "SEALANE_METRICS_PORT=tcp://127.0.0.1:80", "SEALANE_METRICS_SERVICE_PORT=80"}
	start := func(i int, c container) {
		args := strings.ReplaceAll(strings.Join(c.Args, "\n"), "$(POD_NAME)", fmt.Sprint("sealane-", i))
		s.start(pod(i), strings.Split(args, "\n"), append(links, "SEALANE_ZONE="+[]string{"a", "b", "c", ""}[i]))
		s.awaitOK(pod(i)+":"+c.Liveness.Get.Port, "", "GET", c.Liveness.Get.Path, "")
	}
	ready := founder[0].Readiness.Get
	start(0, founder[0])
	if code, text := s.call(pod(0)+":"+ready.Port, "", "GET", ready.Path, ""); code != http.StatusServiceUnavailable {
		t.Errorf("a founder that is alone: %d %s", code, text)
	}
	start(1, founder[0])
	start(2, founder[0])
	for i := range 3 {
		s.awaitOK(pod(i)+":"+ready.Port, "", "GET", ready.Path, "")
	}
	const grown = "join: true\nreplicas: 4\ntls: {secret: nodes, apiSecret: clients}\nmonitor: {enabled: true}"
	joiner, _ := render(t, "statefulset.yaml", grown)
	mountJoinFiles(grown)
	start(3, joiner[0])
	s.awaitOK(pod(3)+":"+ready.Port, "", "GET", ready.Path, "")
	s.deliver(pod(1), pod(3))
	scrape := realnode.HTTP(t, "GET", "http://"+s.addresses[pod(3)+":7453"]+"/metrics", "")
	if !strings.Contains(scrape, "sealane_build_info") {
		t.Errorf("the ServiceMonitor would scrape: %.200s", scrape)
	}
	s.killAll()

	// With four pods, no single one has every shard.
	job, _ := render(t, "recover.yaml", "dataDir: restored\nrecover: {pod: sealane-1, allowLostShards: true, acceptLoss: true}")
	for _, c := range job {
		output(t, realnode.Command(t, s.localize(pod(1), c.Args)...))
	}
	recovered, _ := render(t, "statefulset.yaml", "dataDir: restored\njoin: true")
	mountJoinFiles("join: true")
	for _, i := range []int{0, 2, 1} { // pod 0 joins through pod 2, which is no member yet
		start(i, recovered[0])
	}
	s.awaitOK(pod(0)+":7451", "admin", "GET", "/v1/destinations/d", "")
}

func TestHelmChartWaitsForWorkThatGrows(t *testing.T) {
	pods, _ := render(t, "statefulset.yaml", "")
	if path := pods[0].Readiness.Get.Path; path != "/readyz?caught-up" {
		t.Errorf("with %s, the disruption budget and the job count a pod whose voters are behind", path)
	}
	if n := pods[0].Startup.Failures; n != math.MaxInt32 {
		t.Errorf("a node that checks its data is killed after %d probes", n)
	}
}

func TestHelmChartBackups(t *testing.T) {
	t.Parallel()
	const bucket = "backup: {to: 's3://b/p', every: 6h, keep: 28, secret: keys, endpoint: 'https://s3.test', caSecret: ca}\n"
	const access = "AWS_ACCESS_KEY_ID=keys AWS_SECRET_ACCESS_KEY=keys AWS_ENDPOINT_URL_S3=https://s3.test " +
		"AWS_CA_BUNDLE=/etc/sealane-backup/ca.pem {/etc/sealane-backup}"
	for _, c := range []struct{ template, values, want string }{
		{"statefulset.yaml", bucket, "--backup-to=s3://b/p --backup-every=6h --backup-keep=28 " + access},
		{"statefulset.yaml", "backup: {to: /backups/a, claim: nfs}", "--backup-to=/backups/a --backup-keep=7 {/backups}"},
		{"statefulset.yaml", "backup: {to: 's3://b', instanceRole: true}", "AWS_EC2_METADATA_DISABLED=false"},
		{"statefulset.yaml", "backup: {to: 's3://b', continuous: true}", "--backup-to=s3://b --backup-continuous=true"},
		{"statefulset.yaml", "backup: {to: 's3://b', continuous: false}", "--backup-to=s3://b --backup-continuous=false"},
		{"statefulset.yaml", "backup: null", "serve"},
		{
			"recover.yaml", "recover: {pod: sealane-0, backupURL: 's3://b', until: '2027-03-02T14:05:00Z', cluster: '0123456789012345'}",
			"--until=2027-03-02T14:05:00Z --cluster=0123456789012345",
		},
		{"recover.yaml", "recover: {pod: sealane-0, backupURL: 's3://b', beforeOperation: acme/oops}", "--before-operation=acme/oops"},
		{"recover.yaml", bucket + "recover: {pod: sealane-0, backupURL: 's3://b/p'}", "restore s3://b/p " + access},
	} {
		containers, _ := render(t, c.template, c.values)
		has := containers[0].Args
		for _, e := range containers[0].Env {
			has = append(has, e.Name+"="+e.Value+e.From.Secret.Name)
		}
		for _, m := range containers[0].Mounts {
			has = append(has, fmt.Sprint(m))
		}
		for want := range strings.FieldsSeq(c.want) {
			if !slices.Contains(has, want) {
				t.Errorf("%s with %s lacks %s: %v", c.template, c.values, want, has)
			}
		}
		if !strings.Contains(c.values, "continuous") && strings.Contains(fmt.Sprint(has), "--backup-continuous") {
			t.Errorf("%s with %s makes the choice for the nodes: %v", c.template, c.values, has)
		}
	}
}

func TestHelmChartZones(t *testing.T) {
	t.Parallel()
	const label = "topology.kubernetes.io/zone"
	for values, want := range map[string]string{
		"": "ScheduleAnyway", "zones: {required: true}": "DoNotSchedule", "zones: {enabled: false}": "", "zones: null": "",
	} {
		var set struct {
			Spec struct {
				Selector any
				Template struct {
					Spec struct {
						Containers []container
						Spread     []map[string]any `yaml:"topologySpreadConstraints"`
					}
				}
			}
		}
		check(t, yaml.Unmarshal([]byte(manifest(t, "statefulset.yaml", values)), &set))
		pod := set.Spec.Template.Spec
		var zone, wantZone string
		for _, e := range pod.Containers[0].Env {
			if e.Name == "SEALANE_ZONE" {
				zone = e.From.Field.Path
			}
		}
		var wantSpread []map[string]any
		if want != "" {
			wantZone = "metadata.labels['" + label + "']"
			wantSpread = []map[string]any{{"topologyKey": label, "maxSkew": 1, "whenUnsatisfiable": want, "labelSelector": set.Spec.Selector}}
		}
		if zone != wantZone || !reflect.DeepEqual(pod.Spread, wantSpread) {
			t.Errorf("%q: the zone comes from %q, and the pods are spread by %v", values, zone, pod.Spread)
		}
	}
}

func TestHelmChartRefusesWrongValues(t *testing.T) {
	t.Parallel()
	for values, want := range map[string]string{
		"image=": "image is required", "image=x,replicas=5": "join=true", "image=x,replicaCount=5": "replicaCount", "image=x,shards=65": "64",
		"image=x,join=true,replicas=1": "majority", "image=x,settings.http-addr=:9000": "http-addr",
		"image=x,podAnnotations.port=7451": "string", "image=x,recover.pod=sealane-0": "dataDir",
		"image=x,backup.to=/backups": "backup.claim", "image=x,backup.to=/tmp": "backup/to", "image=x,backup.keep=0": "backup/keep",
		"image=x,backup.continuous=true":       "backup.continuous needs backup.to",
		"image=x,env[0].name=A,env[0].value=1": "env/0/value", "image=x,monitor.serviceMonitor=true": "monitor.enabled",
		"image=x,tls.issuerRef.kind=Issuer": "name", "image=x,networkPolicy.enable=true": "enable",
		"image=x,replicationFactor=4": "replicationFactor", "image=x,replicationFactor=5": "5 or more",
		"image=x,stopDelaySeconds=-1": "stopDelaySeconds",
	} {
		out, err := exec.Command(programs.Find(t, "helm"), "template", chart, "--kube-version", "1.33.0", "--set", values).CombinedOutput()
		if err == nil || !strings.Contains(string(out), want) {
			t.Errorf("%s: %v: %.300s", values, err, out)
		}
	}
}
