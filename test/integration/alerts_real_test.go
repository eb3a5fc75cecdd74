package integration

import (
	"fmt"
	"maps"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"github.com/sealane/sealane/test/support/postgres"
	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testfile"
	"github.com/sealane/sealane/test/support/testreceiver"
	"github.com/sealane/sealane/test/support/testwait"
)

// troubledCustomer is the one of three customers whose receivers and consumers fail.
const troubledCustomer = "globex"

// Each alert is raised with the labels of a real node's series, and the commands that it prints are run against that
// node. The series' values are those of causes, because the real ones would take hours to reach.
func TestSuggestedCommandsWork(t *testing.T) {
	programs.Find(t, "promtool")
	key := filepath.Join(t.TempDir(), "cluster.keys")
	realnode.Run(t, realnode.Command(t, "secret", "new-key", key))
	cluster := realnode.StartCluster(t, 3, "--cluster-key", key) // a single node cannot be drained
	node := cluster[0]
	shown := setUpCustomers(t, node)
	var scraped testapi.Metrics
	testwait.NoError(t, "the customer's series", func() error {
		for _, n := range cluster {
			if metrics := scrape(t, n); metrics.ByName()["sealane_shard_leading"] == 1 {
				scraped = metrics
			}
		}
		for _, series := range []string{
			`sealane_troubled_destination{cause="circuit_open",destination="main"`,
			`sealane_troubled_destination{cause="exports_held",destination="main"`,
			"sealane_stream_dropped_unread_age_seconds",
		} {
			if _, found := scraped.Sum(series); !found {
				return fmt.Errorf("the leader lacks %s", series)
			}
		}
		return nil
	})
	env := append(realnode.Environment(), "SEALANE_ADDR="+node.GRPC, "SEALANE_OUTBOX_DATABASE="+startOutbox(t))

	t.Run("unchanged series", func(t *testing.T) {
		for _, job := range append(kubernetesJobs, staticJob) {
			input := job.fromScrape(scraped, "sealane_", func(value float64) string { return fmt.Sprint(value, "x20") })
			alerts := firing(t, "SealaneDestinationDown", "17m", input)
			if len(alerts) != 1 || !strings.Contains(alerts[0].summary, "namespace "+troubledCustomer+": main ") {
				t.Errorf("%v: got %q, want one alert that names the customer and the endpoint", job, alerts)
			}
		}
	})

	var commands []string
	for _, group := range ruleGroups(t) {
		for _, rule := range group.Rules {
			if !strings.Contains(rule.Annotations.Description, "`sealane ") {
				continue
			}
			for cause := range strings.SplitSeq(causes[strings.TrimPrefix(rule.Alert, "Sealane")], ";") {
				input, ofCustomer := withRealLabels(t, scraped, cause)
				alerts := firing(t, rule.Alert, fmt.Sprint(int(rule.For.Minutes())+10, "m"), input)
				if len(alerts) != 1 {
					t.Fatalf("%s: got %q, want one alert", rule.Alert, alerts)
				}
				if ofCustomer && !strings.Contains(alerts[0].summary, "namespace "+troubledCustomer+":") {
					t.Errorf("%s does not name the customer: %s", rule.Alert, alerts[0].summary)
				}
				for _, match := range suggestion.FindAllStringSubmatch(alerts[0].description, -1) {
					if ofCustomer && !strings.HasPrefix(match[1], "cluster ") && !strings.Contains(match[1], troubledCustomer) {
						t.Errorf("%s suggests %s, which acts on another namespace", rule.Alert, match[0])
					}
					commands = append(commands, match[1])
				}
			}
		}
	}

	// The commands that change something come last, so that the others find the trouble.
	changes := func(command string) int { return strings.Count(command, "--reason") + strings.Count(command, "drain") }
	slices.Sort(commands)
	slices.SortStableFunc(commands, func(a, b string) int { return changes(a) - changes(b) })
	for _, command := range slices.Compact(commands) {
		cmd := realnode.Command(t, strings.Fields(command)...)
		cmd.Env = env
		if strings.Contains(command, "abandon-export") {
			cmd.Args = append(cmd.Args, "--yes") // the answer to the question that it asks at a terminal
		}
		out, err := cmd.CombinedOutput()
		if err != nil || !strings.Contains(string(out), shown[command]) {
			t.Errorf("sealane %s: %v, want success and %q in:\n%s", command, err, shown[command], out)
		}
		delete(shown, command)
	}
	if len(shown) > 0 {
		t.Errorf("no alert suggests %q", slices.Sorted(maps.Keys(shown)))
	}
}

var suggestion = regexp.MustCompile("`sealane ([^`]*)`")

// setUpCustomers gives three customers the same definitions, and troubledCustomer each kind of failure. It returns what
// some commands must print.
func setUpCustomers(t *testing.T, node *realnode.Node) map[string]string {
	receiver := testreceiver.Start(t, func(q testreceiver.Request) int {
		switch payload := string(q.Body); {
		case payload == "rejected":
			return http.StatusUnprocessableEntity
		case payload == "dropped":
			return testreceiver.Dropped
		case payload == "refused" || q.Path == "/archive":
			return http.StatusUnauthorized
		}
		return http.StatusOK
	})
	definitions := filepath.Join(t.TempDir(), "destinations.yaml")
	testfile.Write(t, definitions, fmt.Appendf(nil, `
name: archive
http: {url: "%[1]s/archive"}
circuit: {failure_threshold: 1000}
---
name: main
subscribe: {stream: events}
http: {url: "%[1]s/main", status_rules: {401: lane, 422: dead_letter}}
uncertainty: {on_uncertain: hold, accept_duplicates: false, when_exhausted: hold}
circuit: {failure_threshold: 3, open_for: 12h, max_open_for: 12h}
dead_letter: {export: {destination: archive}}
`, "http://"+receiver.Address()))
	for _, name := range []string{"acme", troubledCustomer, "initech"} {
		node.CLI("namespace", "create", name, "--reason", "test")
		node.CLI("stream", "apply", "events", "--namespace", name)
		node.CLI("stream", "apply", "jobs", "--retention-maxlen", "2", "--namespace", name)
		node.CLI("subscription", "apply", "workers", "--stream", "jobs", "--namespace", name)
		node.CLI("destination", "apply", "-f", definitions, "--namespace", name)
		node.CLI("message", "submit", "main", "--payload", "delivered", "--namespace", name)
	}

	cli := func(args ...string) string { return node.CLI(append(args, "--namespace", troubledCustomer)...) }
	submit := func(payload, state string) string {
		id := messageID.FindStringSubmatch(cli("message", "submit", "main", "--payload", payload, "--output", "json"))[1]
		testwait.Until(t, payload+" is "+state, func() bool {
			return strings.Contains(cli("message", "get", id, "--output", "json"), state)
		})
		return id
	}
	shown := map[string]string{
		"deadletter list --namespace globex --destination main --state DEAD_LETTERED": submit("rejected", "DEAD_LETTERED"),
		"uncertain list --namespace globex":                                           submit("dropped", "UNCERTAIN"),
		"deadletter list --namespace globex --subscription workers":                   "no such user",
		"lane get main --namespace globex":                                            "circuit  holds messages back",
	}
	for range 3 {
		cli("message", "submit", "main", "--payload", "refused")
	}
	cli("stream", "publish", "jobs", "--payload", "x")
	cli("subscription", "consume", "workers", "--count", "1", "--nack", "no such user", "--permanent")
	for range 5 {
		cli("stream", "publish", "jobs", "--payload", "x")
	}
	return shown
}

var messageID = regexp.MustCompile(`"message_id":\s*"(.*?)"`)

// startOutbox returns the address of a new database that has the outbox's table.
func startOutbox(t *testing.T) string {
	dir, err := os.MkdirTemp("", "sealane-alerts-")
	must(t, err)
	t.Cleanup(func() { must(t, os.RemoveAll(dir)) })
	address := realnode.FreeAddress(t)
	host, port, err := net.SplitHostPort(address)
	must(t, err)
	server := postgres.New(t, dir)
	server.Init(t, "--auth=trust")
	t.Cleanup(server.Crash)
	server.Start(t, "-h", host, "-p", port)
	database := "postgres://app@" + address + "/postgres"
	realnode.Run(t, realnode.Command(t, "outbox", "init", "--database", database))
	return database
}

// withRealLabels returns the input for an alternative of causes. Where that names a namespace or a node, the labels
// come from a real series of the metric. ofCustomer reports that one was a series of troubledCustomer.
func withRealLabels(t *testing.T, scraped testapi.Metrics, cause string) (input []map[string]string, ofCustomer bool) {
	job := kubernetesJobs[1] // it displaces both labels
	input = append(input,
		job.series("n", "sealane_cluster_info", "1x400", "cluster_id=c"),
		job.series("n", "sealane_start_time_seconds", "0x400"))
	for series := range strings.SplitSeq(cause, ",") {
		words := strings.Fields(series)
		metric, labels := "sealane_"+words[0], words[2:]
		switch {
		case slices.Contains(labels, "namespace=n"):
			ofCustomer = true
			kinds := slices.DeleteFunc(labels, placeholder.MatchString) // such as a cause, which replaces the real one
			labels = append(realLabels(t, scraped, metric, customerSeries), kinds...)
		case slices.Contains(labels, "node=n"):
			labels = realLabels(t, scraped, metric, regexp.MustCompile(`node=`))
		}
		input = append(input, job.series("n", metric, words[1]+"x400", labels...))
	}
	return input, ofCustomer
}

var (
	placeholder    = regexp.MustCompile(`^\w+=\w$`) // a name in causes has one letter
	labelPair      = regexp.MustCompile(`(\w+)="(.*?)"`)
	customerSeries = regexp.MustCompile(`"main",namespace="globex"|namespace="globex".*("workers"|stream="jobs"\})`)
)

func realLabels(t *testing.T, scraped testapi.Metrics, metric string, wanted *regexp.Regexp) []string {
	for _, series := range slices.Sorted(maps.Keys(scraped)) {
		if strings.HasPrefix(series, metric+"{") && wanted.MatchString(series) {
			return labelsOf(series)
		}
	}
	t.Fatalf("the node has no series of %s that matches %s", metric, wanted)
	return nil
}

func labelsOf(series string) (labels []string) {
	for _, pair := range labelPair.FindAllStringSubmatch(series, -1) {
		labels = append(labels, pair[1]+"="+pair[2])
	}
	return labels
}

// fromScrape returns the scraped series whose names have a prefix, as Prometheus would store them.
func (j scrapeJob) fromScrape(scraped testapi.Metrics, prefix string, values func(float64) string) (input []map[string]string) {
	for series, value := range scraped {
		if metric, _, _ := strings.Cut(series, "{"); strings.HasPrefix(metric, prefix) && !strings.HasSuffix(metric, "_bucket") {
			input = append(input, j.series("n", metric, values(value), labelsOf(series)...))
		}
	}
	return input
}

func scrape(t *testing.T, node *realnode.Node) testapi.Metrics {
	metrics, err := testapi.REST{URL: "http://" + node.HTTP, Client: http.DefaultClient}.Metrics(t.Context())
	must(t, err)
	return metrics
}

type alertText struct{ summary, description string }

var annotations = regexp.MustCompile(`description=("(?:[^"\\]|\\.)*"), summary=("(?:[^"\\]|\\.)*")`)

// firing returns the texts of an alert as Prometheus expands them. promtool prints them only for a test that fails, so
// the test expects no alert.
func firing(t *testing.T, alert, at string, input []map[string]string) (texts []alertText) {
	type object = map[string]any
	rules, err := filepath.Abs(monitoringDir + "alerts.yaml")
	must(t, err)
	var order []string
	for _, group := range ruleGroups(t) {
		order = append(order, group.Name)
	}
	content, err := yaml.Marshal(object{
		"rule_files": []string{rules}, "evaluation_interval": "5m", "group_eval_order": order,
		"tests": []object{{
			"interval": "1m", "input_series": input, "alert_rule_test": []object{{"alertname": alert, "eval_time": at}},
		}},
	})
	must(t, err)
	file := filepath.Join(t.TempDir(), "rules_test.yaml")
	testfile.Write(t, file, content)
	out, failure := exec.CommandContext(t.Context(), programs.Find(t, "promtool"), "test", "rules", file).CombinedOutput()
	for _, match := range annotations.FindAllStringSubmatch(string(out), -1) {
		description, err := strconv.Unquote(match[1])
		must(t, err)
		summary, err := strconv.Unquote(match[2])
		must(t, err)
		texts = append(texts, alertText{summary, description})
	}
	if failure != nil && len(texts) == 0 {
		t.Fatalf("promtool: %v\n%s", failure, out)
	}
	return texts
}

// Only 1,000 streams have series. One beyond them must page at its first loss, also in a Prometheus that is minutes old,
// and also if the node restarts before it is scraped.
func TestFirstLossAmongManyStreamsPages(t *testing.T) {
	programs.Find(t, "promtool")
	node := realnode.Start(t)
	for i := range 1010 {
		realnode.HTTP(t, http.MethodPut, fmt.Sprintf("http://%s/v1/streams/s%04d", node.HTTP, i), `{"retention_maxlen":2}`)
	}
	const last, lastSeries = "s1009", `sealane_stream_dropped_unread_total{namespace="default",stream="s1009"}`
	node.CLI("subscription", "apply", "workers", "--stream", last)
	before := scrape(t, node)
	if _, found := before[lastSeries]; found || before.ByName()["sealane_cluster_info"] != 1 {
		t.Fatalf("before its loss, the last stream has a series, or the cluster has none")
	}

	for range 5 {
		node.CLI("stream", "publish", last, "--payload", "x")
	}
	dropped := regexp.MustCompile(`"dropped_unread":\s*"3"`)
	testwait.Until(t, "the loss", func() bool { return dropped.MatchString(node.CLI("stream", "get", last, "--output", "json")) })
	node.Kill()
	node.Start()
	var after testapi.Metrics
	testwait.Until(t, "the stream's series", func() bool {
		after = scrape(t, node)
		return after[lastSeries] == 3
	})

	input := staticJob.fromScrape(before, "sealane_cluster_info", func(float64) string { return "1x10" })
	input = append(input, staticJob.fromScrape(after, "sealane_stream_dropped", func(value float64) string {
		if value == 0 {
			return "0x10"
		}
		return fmt.Sprint("_x3 ", value, "x7")
	})...)
	alerts := firing(t, "SealaneStreamDropsUnread", "5m", input)
	if len(alerts) != 1 || !strings.Contains(alerts[0].summary, "namespace default: retention removed unread entries of stream "+last) {
		t.Errorf("got %q, want one alert for %s", alerts, last)
	}
}
