// Package bug confines a programming error to the work in which it occurs: one send, one call or one shard.
//
// Every error that is confined in that way must be passed to [Log]. The test suites look for that log line, so they
// fail even if the node survives the bug.
package bug

import (
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"runtime/debug"
	"strings"
	"sync/atomic"
)

// Panic is a recovered panic.
type Panic struct {
	Value any
	Stack string
	// Origin is the innermost function of this module that was running, such as "storage.(*Batch).Get".
	Origin string

	reported atomic.Bool
}

func (p *Panic) Error() string { return fmt.Sprintf("panic in %s: %v", p.Origin, p.Value) }

// Raise panics again on the calling goroutine, keeping the original stack and origin. It does nothing if p is nil.
func (p *Panic) Raise() {
	if p != nil {
		panic(raised{p})
	}
}

// raised is the value of a continued panic. If nothing recovers it, the runtime prints its text.
type raised struct{ first *Panic }

func (r raised) Error() string { return r.first.Error() + "\n" + r.first.Stack }

// ErrConfined replaces a panic in errors that clients can read, because the panic's own text may hold secrets.
var ErrConfined = errors.New("an internal error; the node's log has the details")

// Catch returns the error of work, or a *Panic if work panics.
func Catch(work func() error) (err error) {
	if p := catch(func() { err = work() }); p != nil {
		return p
	}
	return err
}

func catch(work func()) (p *Panic) {
	defer func() {
		switch value := recover().(type) {
		case nil:
		case raised:
			p = value.first
		default:
			p = &Panic{Value: value, Stack: string(debug.Stack()), Origin: origin()}
		}
	}()
	work()
	return nil
}

const module = "github.com/sealane/sealane/"

// origin must be called while the goroutine is panicking, when the frames of the panic are still on its stack.
func origin() string {
	var callers [128]uintptr
	frames := runtime.CallersFrames(callers[:runtime.Callers(0, callers[:])])
	for {
		frame, more := frames.Next()
		name, ours := strings.CutPrefix(frame.Function, module)
		if ours && !strings.HasPrefix(name, "internal/bug.") {
			return name
		}
		if !more {
			return "an unknown function"
		}
	}
}

// StorageError is an error of the disk or of the storage engine, as opposed to one of the code that uses them.
type StorageError struct{ Err error }

func (e StorageError) Error() string { return e.Err.Error() }
func (e StorageError) Unwrap() error { return e.Err }

// InStorage reports whether an error or a panic has come from the store. Such a failure cannot be confined, because
// all groups share the store's files, locks and caches.
func InStorage(err error) bool {
	if p, ok := errors.AsType[*Panic](err); ok {
		return strings.HasPrefix(p.Origin, "storage.") || strings.HasPrefix(p.Origin, "storage/")
	}
	_, ok := errors.AsType[StorageError](err)
	return ok
}

// Message is the message of the line that Log writes.
const Message = "an internal error was confined"

// FatalMessage is the message of the line about a recovered panic that is not [Confinable].
const FatalMessage = "an internal error cannot be confined"

// Log writes an error to the log, with its stack if it is a panic. work says what has failed, such as "send".
func Log(log *slog.Logger, work string, err error, attrs ...any) {
	attrs = append([]any{"work", work, "error", err}, attrs...)
	if p, ok := errors.AsType[*Panic](err); ok {
		attrs = append(attrs, "stack", p.Stack)
	}
	log.Error(Message, attrs...)
}
