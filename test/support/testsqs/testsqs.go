// Package testsqs is a stand-in for SendMessage of SQS and AssumeRole of STS, which checks signatures and trust
// policies.
package testsqs

import (
	"bytes"
	"crypto/md5"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
)

// The access keys that a Server knows. Each has the secret that SecretOf returns.
const (
	NodeKey     = "AKIANODE"
	CustomerKey = "AKIACUSTOMER"
)

// SecretOf returns the secret of an access key or a session.
func SecretOf(id string) string { return fmt.Sprintf("%.20x", sha256.Sum256([]byte(id))) }

// Message is a message that a queue has taken.
type Message struct {
	QueueURL        string `json:"QueueUrl"`
	MessageBody     string
	Attributes      map[string]struct{ StringValue string } `json:"MessageAttributes"`
	DeduplicationID string                                  `json:"MessageDeduplicationId"`
	GroupID         string                                  `json:"MessageGroupId"`
	Sender          string                                  `json:"-"` // the access key, or the role of the session
}

// Attribute returns the value of an attribute, or "".
func (m Message) Attribute(name string) string { return m.Attributes[name].StringValue }

// Server serves both services. The zero value is ready for use.
type Server struct {
	// MaxBytes is the queues' limit on a message's body, if it is not 0.
	MaxBytes int
	// The opt-in regions that the account of NodeKey, and that of the roles, have not enabled.
	NodeLacks, RolesLack []string

	mu       sync.Mutex
	trust    map[string]func(externalID string) bool
	sessions map[string]url.Values // the requests that made them, by their access keys
	assumed  []url.Values
	messages []Message
}

// Trust creates a role that NodeKey can assume with the external IDs that allows accepts.
func (s *Server) Trust(role string, allows func(externalID string) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.trust == nil {
		s.trust = map[string]func(string) bool{}
	}
	s.trust[role] = allows
}

// Only is the trust policy that demands one external ID.
func Only(id string) func(string) bool { return func(given string) bool { return given == id } }

// EndSessions makes all sessions so far invalid.
func (s *Server) EndSessions() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sessions = nil
}

// Messages returns what all queues have taken.
func (s *Server) Messages() []Message {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.messages)
}

// Assumed returns the parameters of every AssumeRole, also of the refused ones.
func (s *Server) Assumed() []url.Values {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.assumed)
}

func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body) // a body that is cut off fails the check of the signature
	s.mu.Lock()
	defer s.mu.Unlock()
	key := signerOf(r, body)
	if r.Header.Get("X-Amz-Target") == "" {
		form, _ := url.ParseQuery(string(body))
		s.assumeRole(w, key, regionOf(r), form)
		return
	}
	m := Message{Sender: key}
	err := json.Unmarshal(body, &m)
	session := s.sessions[key]
	queue := m.QueueURL[strings.LastIndexByte(m.QueueURL, '/')+1:]
	inSession := session != nil && r.Header.Get("X-Amz-Security-Token") == "token-"+key
	switch {
	case err != nil || key == "":
		Refuse(w, http.StatusForbidden, "SignatureDoesNotMatch")
	case key != NodeKey && key != CustomerKey && !inSession:
		Refuse(w, http.StatusForbidden, "ExpiredTokenException")
	case session != nil && !strings.Contains(session.Get("Policy"), ":"+queue+`"`):
		Refuse(w, http.StatusForbidden, "AccessDeniedException")
	case s.MaxBytes > 0 && len(m.MessageBody) > s.MaxBytes:
		w.WriteHeader(http.StatusBadRequest)
		fmt.Fprintf(w, `{"__type": "com.amazon.coral.service#InvalidParameterValueException", "message": `+
			`"One or more parameters are invalid. Reason: Message must be shorter than %d bytes."}`, s.MaxBytes)
	default:
		if session != nil {
			m.Sender = session.Get("RoleArn")
		}
		s.messages = append(s.messages, m)
		sum := md5.Sum([]byte(m.MessageBody))
		fmt.Fprintf(w, `{"MessageId": "id-%d", "MD5OfMessageBody": "%x"}`, len(s.messages), sum)
	}
}

// Refuse answers with an error of SQS.
func Refuse(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, `{"__type": "com.amazonaws.sqs#%s", "message": "refused"}`, code)
}

func (s *Server) assumeRole(w http.ResponseWriter, key, region string, form url.Values) {
	s.assumed = append(s.assumed, form)
	var refusal string
	switch allows := s.trust[form.Get("RoleArn")]; {
	case slices.Contains(s.NodeLacks, region):
		refusal = "InvalidClientTokenId"
	case key != NodeKey || slices.Contains(s.RolesLack, region) || allows == nil || !allows(form.Get("ExternalId")):
		refusal = "AccessDenied"
	}
	if refusal != "" {
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprintf(w, `<ErrorResponse><Error><Code>%s</Code><Message>no</Message></Error></ErrorResponse>`, refusal)
		return
	}
	id := fmt.Sprint("ASIA", len(s.assumed))
	if s.sessions == nil {
		s.sessions = map[string]url.Values{}
	}
	s.sessions[id] = form
	fmt.Fprintf(w, `<AssumeRoleResponse><AssumeRoleResult><Credentials><AccessKeyId>%s</AccessKeyId>`+
		`<SecretAccessKey>%s</SecretAccessKey><SessionToken>token-%[1]s</SessionToken>`+
		`</Credentials></AssumeRoleResult></AssumeRoleResponse>`, id, SecretOf(id))
}

var authorization = regexp.MustCompile(`Credential=([^/]+)/\d+/([^/]+)/([^/]+)/aws4_request, SignedHeaders=([^,]+),`)

// regionOf returns the region for which a request is signed, or "".
func regionOf(r *http.Request) string {
	if parts := authorization.FindStringSubmatch(r.Header.Get("Authorization")); parts != nil {
		return parts[2]
	}
	return ""
}

// signerOf returns the access key whose secret has signed a request as it arrived, or "".
func signerOf(r *http.Request, body []byte) string {
	parts := authorization.FindStringSubmatch(r.Header.Get("Authorization"))
	at, err := time.Parse("20060102T150405Z", r.Header.Get("X-Amz-Date"))
	if parts == nil || err != nil {
		return ""
	}
	again, err := http.NewRequest(r.Method, "http://"+r.Host+r.RequestURI, bytes.NewReader(body))
	if err != nil {
		return ""
	}
	for name := range strings.SplitSeq(parts[4], ";") {
		if name != "host" && name != "content-length" {
			again.Header.Set(name, r.Header.Get(name))
		}
	}
	key := aws.Credentials{AccessKeyID: parts[1], SecretAccessKey: SecretOf(parts[1])}
	bodyHash := fmt.Sprintf("%x", sha256.Sum256(body))
	err = v4.NewSigner().SignHTTP(r.Context(), key, again, bodyHash, parts[3], parts[2], at)
	if err != nil || again.Header.Get("Authorization") != r.Header.Get("Authorization") {
		return ""
	}
	return parts[1]
}
