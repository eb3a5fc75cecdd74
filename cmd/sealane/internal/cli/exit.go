package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/genproto/googleapis/rpc/code"
	"google.golang.org/grpc/codes"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/management/backup"
	"github.com/sealane/sealane/internal/secrecy/conceal"
)

// Exit codes, the same for every command. `sealane help exit-codes` shows them.
const (
	ExitDone        = 0 // success
	ExitRefused     = 1 // the node refused the request, or the request failed
	ExitUsage       = 2 // the command line, a configuration or a file is wrong; nothing was sent
	ExitNotFound    = 3 // the named object does not exist
	ExitUnreachable = 4 // no answer from the node; nothing is known to have changed
	ExitMaybe       = 5 // a submit may have been accepted; repeat it with the same idempotency key
	ExitPending     = 6 // a read did not reach its position in time; ask again
	ExitChanges     = 7 // a dry run with --exit-code has found changes
	// ExitSignal means that a signal ended the wait for an operation or a message, which continues, or that a second
	// signal cut a node's shutdown short.
	ExitSignal = 130
)

const exitHelp = `Exit codes:
  0    success
  1    the node refused the request, or the request failed
  2    invalid command line, configuration or file; nothing was sent
  3    not found
  4    no response from the node
  5    the result of a submit is unknown: the message may have been accepted; submit it again with the same idempotency key
  6    the node did not reach the requested position in time; try again
  7    no error: apply --dry-run --exit-code has found something that would change
  130  a signal ended the wait for an operation or a message, which continues; or a second signal cut a shutdown short
`

// ErrChanges ends a command with ExitChanges, and is not printed.
var ErrChanges = errors.New("something would change")

// UsageError is a mistake on the command line or in a file. Its text should name the flag, setting or field, and the
// limit.
type UsageError struct {
	Err error
	Try string // advice for the user; may be empty
}

func (e *UsageError) Error() string { return e.Err.Error() }

func (e *UsageError) Unwrap() error { return e.Err }

// Usagef returns a UsageError with a formatted message and no advice.
func Usagef(format string, args ...any) error { return &UsageError{Err: fmt.Errorf(format, args...)} }

// pendingError means that the node did not apply the position that a read asked for in time.
type pendingError struct{ position, applied string }

func (e *pendingError) Error() string {
	return fmt.Sprintf("position %s is not applied there yet; the node is at %s", e.position, e.applied)
}

// SignalError ends a command that a signal interrupted, with exit code 130.
type SignalError string

func (e SignalError) Error() string { return string(e) }

// AboutError prefixes an error with the object that it concerns, for commands that handle several objects.
type AboutError struct {
	What string
	Err  error
	Try  string // replaces the general advice for Err; may be empty

	Alone bool // What replaces the text and the details of Err, which would mislead
}

func (e *AboutError) Error() string { return e.What + ": " + e.Err.Error() }

func (e *AboutError) Unwrap() error { return e.Err }

// Failure is an error prepared for the user, with advice and an exit code. --output json prints its JSON form.
type Failure struct {
	Message        string            `json:"message"`
	Reason         string            `json:"reason,omitempty"`
	Code           string            `json:"code,omitempty"`
	Field          string            `json:"field,omitempty"`
	Fields         map[string]string `json:"fields,omitempty"`
	Details        map[string]string `json:"details,omitempty"`
	Acceptance     string            `json:"acceptance,omitempty"`
	IdempotencyKey string            `json:"idempotency_key,omitempty"`
	Try            string            `json:"try,omitempty"`
	ExitCode       int               `json:"exit_code"`
}

// report prints an error to standard error and returns the exit code for it.
func (a *App) report(err error) int {
	if err == nil {
		return ExitDone
	}
	if errors.Is(err, ErrChanges) {
		return ExitChanges
	}
	f := a.Explain(err)
	// Any error may quote an argument, such as a key in place of its file's name.
	f.Message = a.Advice(conceal.Text(f.Message))
	if a.JSON() {
		b, _ := json.Marshal(struct { // strings and numbers only: cannot fail
			Error Failure `json:"error"`
		}{f})
		fmt.Fprintf(a.Err, "%s\n", b)
		return f.ExitCode
	}
	f.Print(a.Err)
	return f.ExitCode
}

func (f Failure) Print(w io.Writer) {
	// Escape the message, because it can quote untrusted text such as the name of a consumer.
	for i, text := range strings.Split(strings.TrimSpace(f.Message), "\n") {
		fmt.Fprintf(w, "%-6s %s\n", FirstLabel(i, "error:"), Printable(strings.ReplaceAll(text, "\t", "  ")))
	}
	line := func(name, value string) {
		if value != "" {
			fmt.Fprintf(w, "  %-11s %s\n", name, Printable(value))
		}
	}
	line("reason:", f.Reason)
	line("accepted:", f.Acceptance)
	if len(f.Fields) == 0 {
		line("field:", f.Field)
	}
	for _, name := range slices.Sorted(maps.Keys(f.Fields)) {
		if strings.Contains(f.Message, f.Fields[name]) {
			line("field:", name)
			continue
		}
		line("field:", name+": "+f.Fields[name])
	}
	for _, name := range slices.Sorted(maps.Keys(f.Details)) {
		line(strings.ReplaceAll(name, "_", " ")+":", f.Details[name])
	}
	line("key:", f.IdempotencyKey)
	line("try:", f.Try)
}

// Explain turns any error into the message, advice and exit code that the user gets.
func (a *App) Explain(err error) Failure {
	var usage *UsageError
	var pending *pendingError
	var maybe *client.MaybeAcceptedError
	var refused *client.NotAcceptedError
	var left *NotAwaitedError
	var rerun *RerunError
	if about, ok := errors.AsType[*AboutError](err); ok {
		f := a.Explain(about.Err)
		f.Message = about.What + ": " + f.Message
		if about.Alone {
			f = Failure{Message: about.What, Reason: f.Reason, Code: f.Code, ExitCode: f.ExitCode}
		}
		f.Try = cmp.Or(a.Advice(about.Try), f.Try)
		return f
	}
	switch {
	case errors.As(err, &rerun):
		f := a.Explain(rerun.Err)
		if f.IdempotencyKey != "" { // drop the advice to pass an idempotency key: the command makes its own
			f.IdempotencyKey = ""
			f.Try = ""
		}
		f.Try = strings.TrimPrefix(f.Try+"; running the same command again submits only what is missing", "; ")
		return f
	case errors.As(err, &usage):
		return Failure{Message: usage.Error(), Try: a.Advice(usage.Try), ExitCode: ExitUsage}
	case errors.Is(err, backup.ErrDamaged):
		return Failure{Message: err.Error(), Try: "use another backup, or another copy", ExitCode: ExitRefused}
	case errors.As(err, &pending):
		return Failure{Message: pending.Error(), Reason: "PENDING", Try: "ask again, or wait longer with --wait",
			ExitCode: ExitPending}
	case errors.As(err, &left):
		return Failure{Message: left.Error(), Reason: "NOT_AWAITED",
			Try: a.Advice("`sealane operation watch " + left.ID + "` shows how it goes on"), ExitCode: ExitSignal}
	case errors.As(err, new(SignalError)):
		return Failure{Message: err.Error(), ExitCode: ExitSignal}
	case errors.As(err, &maybe):
		f := Failure{
			Message: "the message may have been accepted: " + lastErrorText(maybe.Last), Acceptance: "MAYBE_ACCEPTED",
			IdempotencyKey: maybe.IdempotencyKey,
			ExitCode:       ExitMaybe,
		}
		f.Try = "submit the same content again with --idempotency-key " + maybe.IdempotencyKey + a.AbsoluteTimeFlags() +
			"; that cannot make a second message"
		return f
	case errors.As(err, &refused):
		f := a.explainCall(refused.Refusal)
		f.Acceptance = "NOT_ACCEPTED"
		return f
	}
	if e, ok := client.AsError(err); ok {
		return a.explainCall(e)
	}
	return Failure{Message: err.Error(), ExitCode: ExitRefused}
}

// lastErrorText returns the text of the last error of several tries. It omits the gRPC status code if the error has no
// stable reason, as after a failed connection.
func lastErrorText(err error) string {
	if e, ok := client.AsError(err); ok && e.Reason == "" {
		return e.Message
	}
	return err.Error()
}

// explainCall is Explain for a node's error response, or for the lack of a response.
func (a *App) explainCall(e *client.Error) Failure {
	name := cmp.Or(code.Code_name[int32(e.Code)], e.Code.String()) // as the API documentation spells it
	f := Failure{Message: e.Message, Reason: e.Reason, Code: name, Field: e.Field,
		Details: maps.Clone(e.Metadata), Try: a.Advice(advice(e)), ExitCode: ExitRefused}
	delete(f.Details, "field")
	if len(e.Violations) > 0 {
		f.Fields = make(map[string]string, len(e.Violations))
		for _, v := range e.Violations {
			f.Fields[v.Field] = a.Advice(v.Description)
		}
	}
	_, relative := a.relativeTimes[strings.ReplaceAll(e.Field, "_", "-")]
	if relative && e.Reason == client.ReasonIdempotencyConflict {
		f.Try = "a time from now differs in each run; " +
			"if this is a repeat, the first was accepted, and a new key would make a duplicate"
	}
	switch e.Code {
	case codes.NotFound:
		f.ExitCode = ExitNotFound
		f.Try += Prefixed("; ", a.namespaceHint)
	case codes.Unavailable, codes.DeadlineExceeded, codes.Canceled:
		f.ExitCode = ExitUnreachable
		if e.Reason == "" {
			f.Message = fmt.Sprintf("no answer from %s: %s", a.Addr, e.Message)
			f.Try = cmp.Or(a.TLSAdvice(e.Message),
				"is a node running there? `sealane dev` starts one; --addr names other addresses")
		}
		if errors.Is(e, context.Canceled) || e.Code == codes.DeadlineExceeded {
			f.Try = "ask again, or wait longer with --timeout"
		}
	}
	return f
}

// RerunError ends a command that did part of its work, and is safe to run again.
type RerunError struct{ Err error }

func (e *RerunError) Error() string { return e.Err.Error() }

// NotAwaitedError means that the command stopped waiting for an operation, which continues.
type NotAwaitedError struct {
	ID    string
	State sealanev1.OperationState_Value
}

func (e *NotAwaitedError) Error() string {
	return fmt.Sprintf("operation %s is %s and goes on; nobody waits for it any more", e.ID, e.State)
}

// ExitCodesTopic returns the help topic `sealane help exit-codes`.
func ExitCodesTopic() *cobra.Command {
	return &cobra.Command{Use: "exit-codes", Short: "What the exit codes mean", Long: exitHelp}
}

// TLSAdvice returns what to do about a failure to connect, or "" unless the failure's text shows that the node is
// running and only the TLS settings differ.
func (a *App) TLSAdvice(failure string) string {
	switch {
	case strings.Contains(failure, "x509: certificate is valid for"), strings.Contains(failure, "any IP SANs"):
		return "give --addr the name that the node advertises, since its certificate has that"
	case strings.Contains(failure, "signed by unknown authority"):
		return "name the authority that signed the node's certificate, which is a node's current ca.pem: " +
			"--tls-ca FILE, or --context NAME"
	// gRPC complains about the "server preface" when a client without TLS connects to a node with TLS.
	case strings.Contains(failure, "server preface") && a.caller.ca == "":
		return "if the node has TLS, name the authority that signed its certificate: --tls-ca FILE, or --context NAME"
	}
	return ""
}
