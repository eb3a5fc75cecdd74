package offsite

import (
	"bytes"
	"cmp"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go"

	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testwait"
)

const (
	accessKey = "TESTACCESSKEY"
	secretKey = "test#secret-that-no-output-shows"
	bucket    = "backups"
)

// fault may answer a request in place of the server, or pass it on.
type fault func(w http.ResponseWriter, r *http.Request, server http.Handler)

// store is an S3 server behind a proxy, which has a private CA and injects faults.
type store struct {
	t         *testing.T
	api       *s3.Client // goes past the proxy
	env       []string
	fault     atomic.Pointer[fault]
	multipart sync.Map // of the keys for which an upload was begun
}

func startStore(t *testing.T) *store {
	address, dir := realnode.FreeAddress(t), t.TempDir()
	realnode.Background(t, serverCommand(t, address, dir))
	s := &store{t: t}
	s.api = s3.New(s3.Options{
		BaseEndpoint: new("http://" + address),
		UsePathStyle: true,
		Region:       "us-east-1",
		Credentials:  credentials.NewStaticCredentialsProvider(accessKey, secretKey, ""),
		Retryer:      aws.NopRetryer{},
	})
	testwait.Until(t, "the server makes a bucket", func() bool { return s.makeBucket(bucket) == nil })

	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: address})
	forward.ErrorLog = log.New(io.Discard, "", 0)
	proxy := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost && r.URL.Query().Has("uploads") {
			s.multipart.Store(strings.TrimPrefix(r.URL.Path, "/"+bucket+"/"), true)
		}
		if f := s.fault.Load(); f != nil {
			(*f)(w, r, forward)
			return
		}
		forward.ServeHTTP(w, r)
	}))
	proxy.Config.ErrorLog = forward.ErrorLog
	proxy.StartTLS()
	t.Cleanup(proxy.Close)
	ca := filepath.Join(t.TempDir(), "ca.pem")
	must(t, os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: proxy.Certificate().Raw}), 0o600))
	s.env = []string{
		"AWS_ENDPOINT_URL=" + proxy.URL, "AWS_CA_BUNDLE=" + ca,
		"AWS_ACCESS_KEY_ID=" + accessKey, "AWS_SECRET_ACCESS_KEY=" + secretKey,
	}
	return s
}

func serverCommand(t *testing.T, address, dir string) *exec.Cmd {
	program := programs.Find(t, cmp.Or(os.Getenv("SEALANE_TEST_S3"), "rclone"))
	if filepath.Base(program) == "rclone" {
		if help, _ := exec.Command(program, "serve", "--help").Output(); !bytes.Contains(help, []byte(" s3 ")) {
			t.Skip("this rclone is too old to serve S3; run test/support/programs/install rclone")
		}
		return exec.Command(program, "serve", "s3", dir, "--addr", address, "--auth-key", accessKey+","+secretKey, "--config", "")
	}
	_, port, _ := net.SplitHostPort(address)
	args := []string{
		"server", "-dir", dir, "-ip", "127.0.0.1", "-ip.bind", "127.0.0.1", "-master.telemetry=false", "-master.peers=none",
		"-master.volumeSizeLimitMB=256", "-volume.max=40", "-s3", "-s3.port", port, "-s3.port.iceberg=0",
	}
	for flag := range strings.FieldsSeq("master.port master.port.grpc volume.port volume.port.grpc filer.port filer.port.grpc s3.port.grpc") {
		_, port, _ := net.SplitHostPort(realnode.FreeAddress(t))
		args = append(args, "-"+flag, port)
	}
	args = append(args, "-filer.localSocket", dir+"/filer.sock", "-s3.localSocket", dir+"/s3.sock")
	cmd := exec.Command(program, args...)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "AWS_ACCESS_KEY_ID="+accessKey, "AWS_SECRET_ACCESS_KEY="+secretKey, "TMPDIR="+dir)
	return cmd
}

func (s *store) makeBucket(name string) error {
	_, err := s.api.CreateBucket(s.t.Context(), &s3.CreateBucketInput{Bucket: &name})
	return err
}

func (s *store) inject(f fault) { s.fault.Store(&f) }

// stallSecondPart holds the next upload that comes to its second part, until its client is gone.
func (s *store) stallSecondPart() (stalled *atomic.Bool) {
	stalled = &atomic.Bool{}
	s.inject(func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		if r.URL.Query().Get("partNumber") != "2" || stalled.Swap(true) {
			server.ServeHTTP(w, r)
			return
		}
		_, _ = io.Copy(io.Discard, r.Body) // only then does the context notice the end of the connection
		<-r.Context().Done()
	})
	return stalled
}

func (s *store) keys(prefix string) (keys []string) {
	pages := s3.NewListObjectsV2Paginator(s.api, &s3.ListObjectsV2Input{Bucket: new(bucket), Prefix: &prefix})
	for pages.HasMorePages() {
		page, err := pages.NextPage(s.t.Context())
		must(s.t, err)
		for _, object := range page.Contents {
			if !strings.HasSuffix(*object.Key, "/") {
				keys = append(keys, *object.Key)
			}
		}
	}
	return keys
}

// uploads counts the multipart uploads that are neither complete nor aborted. rclone lists them only by their keys.
func (s *store) uploads() (n int) {
	for key := range s.multipart.Range {
		input := &s3.ListMultipartUploadsInput{Bucket: new(bucket), Prefix: new(key.(string))}
		page, err := s.api.ListMultipartUploads(s.t.Context(), input)
		if refusal, ok := errors.AsType[smithy.APIError](err); ok && refusal.ErrorCode() == "NoSuchUpload" {
			continue
		}
		must(s.t, err)
		n += len(page.Uploads)
	}
	return n
}

func (s *store) get(key string) []byte {
	object, err := s.api.GetObject(s.t.Context(), &s3.GetObjectInput{Bucket: new(bucket), Key: &key})
	must(s.t, err)
	defer object.Body.Close()
	data, err := io.ReadAll(object.Body)
	must(s.t, err)
	return data
}

func (s *store) put(key string, data []byte) {
	_, err := s.api.PutObject(s.t.Context(), &s3.PutObjectInput{Bucket: new(bucket), Key: &key, Body: bytes.NewReader(data)})
	must(s.t, err)
}

func at(prefix string) string { return fmt.Sprintf("s3://%s/%s", bucket, prefix) }
