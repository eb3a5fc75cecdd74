package client_test

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/contract/version"
	"github.com/sealane/sealane/test/support/newernode"
)

func dialNewer(t *testing.T, n *newernode.Node, o client.Options) *client.Client {
	o.Static = true
	c, err := client.Dial(n.Address, o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// TestUnknownEnumValues calls every method that returns messages of the API. None may fail, or lose the values.
func TestUnknownEnumValues(t *testing.T) {
	n := newernode.Start(t)
	c := reflect.ValueOf(dialNewer(t, n, client.Options{}))
	called := 0
	for i := range c.NumMethod() {
		name, method := c.Type().Method(i).Name, c.Method(i)
		signature := method.Type()
		if signature.NumIn() == 0 || signature.In(0) != reflect.TypeFor[context.Context]() ||
			!strings.Contains(signature.Out(0).String(), "v1.") {
			continue
		}
		called++
		n.TakeCalls()
		got, err := callWithSamples(t.Context(), method)
		if strings.HasPrefix(name, "DeleteNamespace") && err != nil && strings.Contains(err.Error(), "ended as") {
			err = nil // it promises a completed deletion, and rightly does not take an unknown state for one
		}
		calls := n.TakeCalls()
		if agent := calls[0].UserAgent; !strings.HasPrefix(agent, "sealane-go/"+version.Base) {
			t.Errorf("%s introduces itself as %q", name, agent)
		}
		// The client asks for the cluster in the background too, before or after the method's own call.
		own := slices.IndexFunc(calls, func(c newernode.Call) bool { return c.Method.Name() != "GetCluster" })
		own = max(own, 0) // a method that only asks for the cluster
		// The one enum of some lists is that of the page's reads.
		hasEnum := err == nil && len(newernode.EnumsOf(calls[own:own+1])) > 1
		if err != nil || hasEnum && !strings.Contains(fmt.Sprint(got), fmt.Sprint(newernode.Number)) {
			t.Errorf("%s: %v, %v", name, got, err)
		}
	}
	if called == 0 {
		t.Error("no method was called")
	}
}

// callWithSamples returns the first result of a method, or the first item of the sequence that it returns.
func callWithSamples(ctx context.Context, method reflect.Value) (any, error) {
	args := []reflect.Value{reflect.ValueOf(ctx)}
	for i := 1; i < method.Type().NumIn(); i++ {
		switch in := method.Type().In(i); in.Kind() {
		case reflect.String:
			args = append(args, reflect.ValueOf("x"))
		case reflect.Pointer:
			args = append(args, reflect.New(in.Elem()))
		case reflect.Struct:
			args = append(args, reflect.Zero(in))
		}
	}
	results := method.Call(args)
	if results[0].Kind() == reflect.Func {
		for item, err := range results[0].Seq2() {
			results = []reflect.Value{item, err}
			break
		}
	}
	err, _ := results[len(results)-1].Interface().(error)
	return results[0].Interface(), err
}

// The client cannot know that an unknown acceptance means a refusal.
func TestUnknownAcceptanceMayBeAccepted(t *testing.T) {
	refusal, err := status.New(codes.FailedPrecondition, "no").WithDetails(&sealanev1.SubmitErrorDetail{Acceptance: newernode.Number})
	if err != nil {
		t.Fatal(err)
	}
	refuse := func(context.Context, string, any, any, *grpc.ClientConn, grpc.UnaryInvoker, ...grpc.CallOption) error {
		return refusal.Err()
	}
	c := dialNewer(t, newernode.Start(t), client.Options{
		RetryFor: 500 * time.Millisecond, DialOptions: []grpc.DialOption{grpc.WithUnaryInterceptor(refuse)},
	})
	_, err = c.Submit(t.Context(), client.Message{Destination: "x"})
	if _, maybe := errors.AsType[*client.MaybeAcceptedError](err); !maybe {
		t.Errorf("%T: %v", err, err)
	}
}
