package s3

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sealane/sealane/test/support/testfile"
)

func FuzzParse(f *testing.F) {
	for _, seed := range []string{"s3://bucket", "s3://bucket/a/b/", "s3://bucket//", "s3://b/..", "s3://k:s@bucket", "S3:/x"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		a, err := Parse(text)
		if err != nil {
			return
		}
		if again, err := Parse(a.String()); err != nil || again != a || !IsURL(text) {
			t.Errorf("%q is %+v, and then %+v: %v", text, a, again, err)
		}
		if key := a.Join("x").Prefix; strings.Contains("/"+key, "//") || strings.Contains("/"+key, "/../") {
			t.Errorf("%q gives the key %q", text, key)
		}
	})
}

func TestPartsStayWithinTheirLimits(t *testing.T) {
	for _, size := range []int64{0, 1, PartBytes, PartBytes + 1, PartBytes * maxParts, PartBytes*maxParts + 1, 5 << 40} {
		part := partSize(size)
		if part < 1 || (size+part-1)/part > maxParts || part < min(size, PartBytes) {
			t.Errorf("%d bytes in parts of %d", size, part)
		}
	}
}

// mock is S3 and every service that issues credentials. Every secret of these tests begins with "hidden".
type mock struct {
	*httptest.Server
	mu     sync.Mutex
	busy   int  // requests that it will refuse with 503
	stale  bool // it issues credentials that have expired, and refuses them
	issued int
	seen   string // the last request to the bucket
}

func (m *mock) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	m.mu.Lock()
	defer m.mu.Unlock()
	expires, token := time.Now().Add(time.Hour).UTC().Format(time.RFC3339), "hidden2"
	if m.stale {
		expires, token = "2020-01-01T00:00:00Z", "hidden-expired"
	}
	role := func(key string) {
		m.issued++
		fmt.Fprintf(w, `{"Code":"Success","AccessKeyId":%q,"SecretAccessKey":"hidden1","Token":%q,"Expiration":%q}`, key, token, expires)
	}
	imds := r.Header.Get("X-Aws-Ec2-Metadata-Token") == "session"
	switch path := r.URL.Path; {
	case r.Header.Get("X-Amz-Security-Token") == "hidden-expired":
		http.Error(w, "<Error><Code>ExpiredToken</Code></Error>", http.StatusBadRequest)
	case m.busy > 0:
		m.busy--
		w.WriteHeader(http.StatusServiceUnavailable)
	case strings.HasPrefix(path, "/bucket/"): // like a proxy that shows the request in its error
		m.seen = r.Header.Get("Authorization")
		http.Error(w, "refused "+r.Header.Get("X-Amz-Security-Token"), http.StatusBadRequest)
	case path == "/latest/api/token":
		m.issued++
		w.Header().Set("X-Aws-Ec2-Metadata-Token-Ttl-Seconds", "300")
		fmt.Fprint(w, "session")
	case imds && strings.HasSuffix(path, "/security-credentials/"):
		fmt.Fprint(w, "role")
	case imds:
		role("INSTANCE")
	case path == "/pod" && r.Header.Get("Authorization") == "hidden-token":
		role("POD")
	case r.FormValue("WebIdentityToken") == "hidden-token" && r.FormValue("RoleArn") != "other":
		m.issued++
		fmt.Fprintf(w, `<AssumeRoleWithWebIdentityResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/">
			<AssumeRoleWithWebIdentityResult><Credentials><AccessKeyId>WEB</AccessKeyId><SecretAccessKey>hidden1</SecretAccessKey>
			<SessionToken>%s</SessionToken><Expiration>%s</Expiration></Credentials></AssumeRoleWithWebIdentityResult>
			</AssumeRoleWithWebIdentityResponse>`, token, expires)
	case r.FormValue("Action") == "AssumeRole" && strings.Contains(r.Header.Get("Authorization"), "Credential=FILE/"):
		m.issued++
		fmt.Fprintf(w, `<AssumeRoleResponse><AssumeRoleResult><Credentials><AccessKeyId>ROLE</AccessKeyId>
			<SecretAccessKey>hidden1</SecretAccessKey><SessionToken>hidden2</SessionToken><Expiration>%s</Expiration>
			</Credentials></AssumeRoleResult></AssumeRoleResponse>`, expires)
	default:
		http.Error(w, "<ErrorResponse><Error><Code>Denied</Code><Message>not for "+r.FormValue("WebIdentityToken")+"</Message></Error></ErrorResponse>",
			http.StatusForbidden)
	}
}

// startMock replaces the machine's AWS settings with ones that lead only to the mock.
func startMock(t *testing.T, env, config string) *mock {
	m := &mock{}
	m.Server = httptest.NewServer(m)
	t.Cleanup(m.Close)
	for _, pair := range os.Environ() {
		if name, _, _ := strings.Cut(pair, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	dir := t.TempDir()
	expand := strings.NewReplacer("MOCK", m.URL, "DIR", dir).Replace
	const key = `{"Version": 1, "AccessKeyId": "PROCESS", "SecretAccessKey": "hidden1"}`
	for name, text := range map[string]string{"token": "hidden-token", "key": key, "a key": key, "config": expand(config)} {
		testfile.Write(t, filepath.Join(dir, name), text)
	}
	const always = "AWS_ENDPOINT_URL=MOCK AWS_ENDPOINT_URL_STS=MOCK AWS_EC2_METADATA_SERVICE_ENDPOINT=MOCK AWS_REGION=eu-test-1 " +
		"AWS_CONFIG_FILE=DIR/config AWS_SHARED_CREDENTIALS_FILE=DIR/none "
	for pair := range strings.FieldsSeq(always + env) {
		name, value, _ := strings.Cut(pair, "=")
		t.Setenv(name, expand(value))
	}
	return m
}

func TestCredentials(t *testing.T) {
	const (
		keys    = "AWS_ACCESS_KEY_ID=ENV AWS_SECRET_ACCESS_KEY=hidden1 AWS_SESSION_TOKEN=hidden2 "
		web     = "AWS_WEB_IDENTITY_TOKEN_FILE=DIR/token AWS_ROLE_ARN="
		pod     = "AWS_CONTAINER_CREDENTIALS_FULL_URI=MOCK/pod AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE=DIR/token"
		optIn   = "AWS_EC2_METADATA_DISABLED=false "
		profile = "[profile ops]\nregion = eu-test-2\naws_access_key_id = FILE\naws_secret_access_key = hidden1\n" +
			"s3 =\n  addressing_style = path\n"
		role    = "[default]\nrole_arn = a\n"
		ownSTS  = "[default]\nservices = own\n[services own]\nsts =\n  endpoint_url = MOCK"
		process = "[default]\ncredential_process = /bin/cat "
	)
	for name, c := range map[string]struct {
		env, config string
		want        string // in the signature of the request, or in the error
		issued      int
	}{
		"variables first":         {keys + optIn + web + "allowed", "", "Credential=ENV/", 0},
		"profile":                 {"AWS_PROFILE=ops", profile, "Credential=FILE/", 0},
		"region of a profile":     {"AWS_PROFILE=ops AWS_REGION=", profile, "/eu-test-2/s3/", 0},
		"web identity":            {web + "allowed", "", "Credential=WEB/", 1},
		"pod identity":            {pod, "", "Credential=POD/", 1},
		"instance":                {optIn, "", "Credential=INSTANCE/", 2},
		"instance not asked":      {"", "", "no S3 credentials", 0},
		"no fallback":             {optIn + web + "other", "", "get credentials from AWS_WEB_IDENTITY_TOKEN_FILE", 0},
		"half a key":              {"AWS_SECRET_ACCESS_KEY=hidden1", "", "must be set together", 0},
		"unknown profile":         {optIn + "AWS_PROFILE=other", profile, `AWS_PROFILE is "other"`, 0},
		"named profile first":     {"AWS_PROFILE=ops " + web + "allowed", profile, "Credential=FILE/", 0},
		"default profile second":  {web + "allowed", process + "DIR/key", "Credential=WEB/", 1},
		"profile without keys":    {"AWS_PROFILE=ops " + web + "allowed", "[profile ops]\nregion = a", "Credential=WEB/", 1},
		"compatible STS":          {"AWS_ENDPOINT_URL_STS= " + web, "", "Credential=WEB/", 1},
		"STS of a profile":        {"AWS_ENDPOINT_URL_STS= AWS_ENDPOINT_URL= AWS_ENDPOINT_URL_S3=MOCK " + web, ownSTS, "Credential=WEB/", 1},
		"role in a profile":       {"", role + "source_profile = ops\n" + profile, "Credential=ROLE/", 1},
		"role without a source":   {"", role, "access disabled", 0},
		"role from the instance":  {"", role + "credential_source = Ec2InstanceMetadata", "access disabled", 0},
		"defaults mode auto":      {"AWS_PROFILE=ops AWS_DEFAULTS_MODE=auto", profile, "Credential=FILE/", 0},
		"half a profile":          {optIn, "[default]\naws_secret_access_key = hidden1", "profile", 0},
		"process":                 {"", process + `"DIR/a key"`, "Credential=PROCESS/", 0},
		"process without a shell": {"PATH=DIR", process + "DIR/key", "Credential=PROCESS/", 0},
		"process without JSON":    {"", process + "DIR/token", "credential_process: invalid character", 0},
		"no token file":           {"AWS_WEB_IDENTITY_TOKEN_FILE=DIR/none", "", "no such file", 0},
		"broken file":             {"", "[default]\naws_secret_access_key hidden1\n", "not an INI file", 0},
		"password in the URL":     {keys + "AWS_ENDPOINT_URL_S3=http://u:hidden@127.0.0.1:1", "", "AWS_ENDPOINT_URL must be", 0},
		"not a CA":                {keys + "AWS_CA_BUNDLE=DIR/token", "", "no PEM certificate", 0},
	} {
		t.Run(name, func(t *testing.T) {
			m := startMock(t, c.env, c.config)
			client, err := Connect()
			if err == nil {
				defer client.Close()
				_ = client.Put(t.Context(), Address{"bucket", "key"}, nil) // the next call must reuse the credentials
				err = client.Put(t.Context(), Address{"bucket", "key"}, nil)
			}
			m.mu.Lock()
			defer m.mu.Unlock()
			if got := fmt.Sprint(err, " ", m.seen); !strings.Contains(got, c.want) || strings.Contains(got, "hidden") || m.issued != c.issued {
				t.Errorf("%s; want %q, and %d requests for credentials, not %d", got, c.want, c.issued, m.issued)
			}
		})
	}
}

func TestProfileValuesAreReadAsAWSToolsDo(t *testing.T) {
	for text, want := range map[string]string{"abc#def": "abc#def", "abc;def": "abc;def", `abc\`: `abc\`, "abc #note": "abc"} {
		startMock(t, "", "[default]\naws_secret_access_key = "+text+"\naws_access_key_id = FILE\nca = "+text)
		c, err := Connect()
		if err != nil {
			t.Fatal(err)
		}
		key, err := c.source.provider.Retrieve(t.Context())
		profile, _ := readProfile()
		if err != nil || key.SecretAccessKey != want || profile.keys["ca"] != want {
			t.Errorf("%s is read as %q and %q: %v", text, key.SecretAccessKey, profile.keys["ca"], err)
		}
	}
}

func TestBusyCredentialsServiceIsWaitedFor(t *testing.T) {
	for _, env := range []string{
		"AWS_WEB_IDENTITY_TOKEN_FILE=DIR/token", "AWS_EC2_METADATA_DISABLED=false",
		"AWS_CONTAINER_CREDENTIALS_FULL_URI=MOCK/pod AWS_CONTAINER_AUTHORIZATION_TOKEN=hidden-token",
	} {
		m := startMock(t, env, "")
		m.busy = 2
		c, err := Connect()
		if err != nil {
			t.Fatal(err)
		}
		if err := c.Put(t.Context(), Address{"bucket", "key"}, nil); !strings.Contains(fmt.Sprint(err), "refused") {
			t.Errorf("with %s the bucket was not reached: %v", env, err)
		}
		c.Close()
	}
}

func TestFailedRenewalIsTransient(t *testing.T) {
	for _, env := range []string{
		"AWS_WEB_IDENTITY_TOKEN_FILE=DIR/token", "AWS_EC2_METADATA_DISABLED=false",
		"AWS_CONTAINER_CREDENTIALS_FULL_URI=MOCK/pod AWS_CONTAINER_AUTHORIZATION_TOKEN=hidden-token",
	} {
		m := startMock(t, env, "")
		m.stale = true
		c, err := Connect()
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.source.Retrieve(t.Context()); err != nil {
			t.Fatal(err)
		}
		m.mu.Lock()
		m.stale = false
		m.busy = 2
		m.mu.Unlock()
		var waits []error
		ctx := WithWaits(t.Context(), func(err error) { waits = append(waits, err) })
		if err := c.Put(ctx, Address{"bucket", "key"}, nil); !strings.Contains(fmt.Sprint(err), "refused") {
			t.Errorf("with %s the bucket was not reached with valid credentials: %v", env, err)
		}
		if len(waits) != 1 || !strings.Contains(waits[0].Error(), "get credentials from") {
			t.Errorf("with %s it has waited for %v", env, waits)
		}
		c.Close()
	}
}
