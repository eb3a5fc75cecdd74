package sink

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func secretOf(key string) string { return "whsec_" + base64.StdEncoding.EncodeToString([]byte(key)) }

func signed(path, key string, age time.Duration) *http.Request {
	timestamp := fmt.Sprint(time.Now().Add(-age).Unix())
	mac := hmac.New(sha256.New, []byte(key))
	mac.Write([]byte("msg_1." + timestamp + ".{}"))
	r := httptest.NewRequest("POST", path, strings.NewReader("{}"))
	r.Header.Set("Webhook-Id", "msg_1")
	r.Header.Set("Webhook-Timestamp", timestamp)
	r.Header.Set("Webhook-Signature", "v1,b2xk v1,"+base64.StdEncoding.EncodeToString(mac.Sum(nil)))
	return r
}

func TestSignatures(t *testing.T) {
	file := filepath.Join(t.TempDir(), "secrets")
	var log strings.Builder
	s, _ := start(t, Options{SecretsFile: file, Log: &log})
	check := func(r *http.Request, status int, want string) {
		t.Helper()
		log.Reset()
		w := httptest.NewRecorder()
		s.ServeHTTP(w, r)
		if w.Code != status || !strings.Contains(log.String(), want) {
			t.Errorf("status %d and log %q, want %d and %q", w.Code, &log, status, want)
		}
	}
	check(signed("/verify", "right", 0), 401, "no such file")
	must(t, os.WriteFile(file, []byte("nothing"), 0o600))
	check(signed("/verify", "right", 0), 401, "has no secret")
	must(t, os.WriteFile(file, make([]byte, maxSecretsBytes+1), 0o600))
	check(signed("/verify", "right", 0), 401, "has more than 1048576 bytes")

	// Windows PowerShell saves a command's output as UTF-16.
	wide := []byte{0xff, 0xfe}
	for _, b := range []byte(secretOf("right")) {
		wide = append(wide, b, 0)
	}
	must(t, os.WriteFile(file, wide, 0o600))
	check(signed("/verify", "right", 0), 200, `verification: "valid"`)

	must(t, os.WriteFile(file, []byte("\ufeffsecret: "+secretOf("other")+"\r\n{\"s\":\""+secretOf("right")+"\"}"), 0o600))
	check(signed("/verify", "right", 0), 200, `verification: "valid"`)
	check(signed("/verify", "wrong", 0), 401, "no matching signature")
	check(signed("/ok", "wrong", 0), 200, "no matching signature")
	check(signed("/verify", "right", time.Hour), 401, "too old")
	check(httptest.NewRequest("POST", "/verify", nil), 401, "missing required headers")

	check(signed("/%1b[2J", "right", 0), 200, "valid")
	if text := log.String(); strings.Contains(text, "\x1b") || !strings.Contains(text, `webhook-signature: "v1,b2xk v1,`) {
		t.Errorf("the log is %q, want the signature and no escape character", text)
	}
}
