package s3

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sealane/sealane/test/support/testfile"
)

// put stores an object with only the given files for settings. It returns where the request went and how it was signed,
// or the error. Only the mock of the token service gets a connection.
func put(t *testing.T, env, config, credentials string) string {
	startMock(t, "AWS_ENDPOINT_URL= AWS_REGION= AWS_SHARED_CREDENTIALS_FILE=DIR/credentials HOME=DIR "+env, config)
	testfile.Write(t, filepath.Join(os.Getenv("HOME"), "credentials"), credentials)
	if _, err := Connect(); err != nil {
		return err.Error()
	}
	got := ""
	client := connectTo(t, func(r *http.Request) (*http.Response, error) {
		if r.URL.Query().Has("location") {
			return respond(http.StatusOK, "<LocationConstraint>eu-asked-1</LocationConstraint>")
		}
		got = fmt.Sprint("to ", r.URL.Host, " ", r.Header.Get("Authorization"))
		return respond(http.StatusOK, "")
	})
	if err := client.Put(t.Context(), Address{"bkt", "k"}, nil); err != nil {
		return err.Error()
	}
	return got
}

func TestServerOfAProfile(t *testing.T) {
	const (
		head     = "[default]\n"
		ops      = "AWS_PROFILE=ops"
		ours     = "endpoint_url = https://ours.test\n"
		other    = "endpoint_url = https://other.test\n"
		s3       = "s3 =\n  " + ours
		dynamodb = "dynamodb =\n  " + other
		services = "services = own\n[services own]\n"
		toOurs   = "to ours.test "
		toAWS    = "to bkt.s3.eu-asked-1.amazonaws.com "
	)
	for name, c := range map[string]struct{ env, config, want string }{
		"s3, then dynamodb":    {"", head + s3 + dynamodb, toOurs},
		"dynamodb, then s3":    {"", head + dynamodb + s3, toOurs},
		"only dynamodb":        {"", head + dynamodb, toAWS},
		"all, then dynamodb":   {"", head + ours + dynamodb, toOurs},
		"s3, then all":         {"", head + s3 + other, toOurs},
		"s3api":                {"", head + "s3api =\n  " + ours + dynamodb, toOurs},
		"region of dynamodb":   {"", head + "region = a\n" + dynamodb + "  region = b\n", "/a/s3/"},
		"region under s3":      {"", head + s3 + "  region = a\n", "/a/s3/"},
		"style under s3":       {"", head + s3 + "  addressing_style = virtual\nsts =\n  addressing_style = path", "to bkt.ours.test "},
		"services":             {"", head + other + services + s3 + dynamodb, toOurs},
		"services without s3":  {"", head + ours + services + dynamodb, toOurs},
		"services of another":  {"", head + "[profile ops]\n" + services + s3, toAWS},
		"missing services":     {"", head + "services = own\n", `services = "own", but`},
		"flat services":        {"", head + services + ours, `must be indented under "s3 ="`},
		"variable first":       {"AWS_ENDPOINT_URL=https://ours.test", head + other + "services = none", toOurs},
		"ignored by the file":  {"", head + s3 + "ignore_configured_endpoint_urls = true", toAWS},
		"ignored by variable":  {"AWS_IGNORE_CONFIGURED_ENDPOINT_URLS=TRUE AWS_ENDPOINT_URL_S3=https://other.test", head + s3, toAWS},
		"not ignored":          {"AWS_IGNORE_CONFIGURED_ENDPOINT_URLS=false", head + s3 + "ignore_configured_endpoint_urls = true", toOurs},
		"comments":             {"", "; a\n[default] # [b]\ns3 = # c\n# d\n\n  ; e\n  endpoint_url = https://ours.test\t# f\n" + dynamodb, toOurs},
		"comment in services":  {"", head + services + "s3 =\n  endpoint_url = https://ours.test ; note", toOurs},
		"BOM and CRLF":         {"", "\ufeff" + strings.ReplaceAll(head+services+s3+dynamodb, "\n", "\r\n"), toOurs},
		"tabs, colons, quotes": {"", head + "S3:\n\tEndpoint_URL: 'https://ours.test'\n" + dynamodb, toOurs},
		"all indented":         {"", "  [default]\n  dynamodb =\n    " + other + "  " + ours + "  [profile ops]\n  " + other, toOurs},
		"indented by mistake":  {"", head + "region = a\n  " + ours, toOurs},
		"continued value":      {"", head + "note = one\n  two\n" + ours, toOurs},
		"indentation lost":     {"", head + "s3 =\n" + ours + "dynamodb =\n" + other, "line 5 repeats endpoint_url"},
		"no equals sign":       {"", head + "endpoint_url https://u:hidden@ours.test", "line 2 is neither"},
		"URL on the next line": {"", head + "endpoint_url =\n  https://ours.test", "line 3 is neither"},
		"unclosed header":      {"", "[default\n" + ours, "line 1 is neither"},
		"CR alone":             {"", "# note\r[default]\r", "save it with LF or CRLF"},
		"UTF-16":               {"", "\xff\xfe#\x00", "save it as UTF-8"},
		"spaces in a header":   {ops, "[ profile \t'ops' ]\n" + ours, toOurs},
		"header without kind":  {ops, "[ops]\n" + ours, toOurs},
		"both headers":         {ops, "[profile ops]\n" + ours + "[ops]\n" + other, toOurs},
		"repeated header":      {"", head + s3 + head + dynamodb, toOurs},
		"nothing inherited":    {ops, head + other + "[profile ops]\n", toAWS},
		"path in the home":     {"AWS_CONFIG_FILE=~/config", head + ours, toOurs},
	} {
		t.Run(name, func(t *testing.T) {
			if got := put(t, envKeys+c.env, c.config, ""); !strings.Contains(got, c.want) || strings.Contains(got, "hidden") {
				t.Errorf("%s; want %q", got, c.want)
			}
		})
	}
}

func TestCredentialsFile(t *testing.T) {
	const (
		keys = "[default]\r\naws_access_key_id = FILE\r\naws_secret_access_key = hidden1\r\n"
		role = "[default]\nrole_arn = a\nsource_profile = default\n"
	)
	for name, c := range map[string]struct{ env, config, credentials, want string }{
		"CRLF":             {"", "", keys, "Credential=FILE/"},
		"BOM":              {"", "", "\ufeff" + keys, "Credential=FILE/"},
		"before config":    {"", strings.Replace(keys, "FILE", "OTHER", 1), "\ufeff" + keys, "Credential=FILE/"},
		"path in the home": {"AWS_SHARED_CREDENTIALS_FILE=~/credentials", "", keys, "Credential=FILE/"},
		"role":             {"", role, keys, "Credential=ROLE/"},
		// The AWS SDK would see only the keys, and act as their user.
		"role after a BOM":        {"", "\ufeff" + role, keys, "without its byte order mark"},
		"source after a BOM":      {"", role, "\ufeff" + keys, "without its byte order mark"},
		"role further from a BOM": {"", "\ufeff# note\n" + role, keys, "Credential=ROLE/"},
	} {
		t.Run(name, func(t *testing.T) {
			if got := put(t, c.env, c.config, c.credentials); !strings.Contains(got, c.want) || strings.Contains(got, "hidden") {
				t.Errorf("%s; want %q", got, c.want)
			}
		})
	}
}
