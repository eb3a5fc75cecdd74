package cli

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/gofrs/flock"
	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/base/durable"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// signInWithin bounds a step of a sign-in. The node itself waits for the provider for up to 15 s.
const signInWithin = 20 * time.Second

// Login is what `sealane login` keeps in a context. Its times are by the local clock.
type Login struct {
	Issuer       string    `json:"issuer"`
	Name         string    `json:"name"`
	Token        string    `json:"token,omitempty"`
	RefreshToken string    `json:"refresh_token,omitempty"`
	RenewAt      time.Time `json:"renew_at,omitzero"`
	ExpiresAt    time.Time `json:"expires_at,omitzero"`
}

// NewLogin returns the Login for a finished sign-in.
func (a *App) NewLogin(issuer string, r *sealanev1.FinishSignInResponse) *Login {
	now, life := a.Now().Round(0), r.GetExpiresIn().AsDuration()
	return &Login{
		Issuer:       issuer,
		Name:         r.GetName(),
		Token:        r.GetToken(),
		RefreshToken: r.GetRefreshToken(),
		RenewAt:      now.Add(life / 2),
		ExpiresAt:    now.Add(life),
	}
}

func (l *Login) due(now time.Time) bool { return l.RefreshToken != "" && !now.Before(l.RenewAt) }

// DialSignIn returns a client without a credential, for the calls of a sign-in.
func (a *App) DialSignIn(target Context) (*client.Client, error) {
	target.Login = &Login{} // turns TLS on
	options, err := a.options(target)
	if err != nil {
		return nil, err
	}
	options.Static = true // learning the other nodes needs a credential
	options.RetryFor = signInWithin
	options.TryFor = signInWithin
	return dial(target.Addr, options)
}

// loginToken returns a function that supplies the login's token and renews it, for commands that outlast one token.
func (a *App) loginToken(target Context) func(context.Context) (string, error) {
	return func(ctx context.Context) (string, error) {
		login, err := a.renewLogin(ctx, target)
		if err != nil {
			return "", err
		}
		target.Login = login
		return login.Token, nil
	}
}

// renewLogin returns the target's Login, with a new token if that is due.
func (a *App) renewLogin(ctx context.Context, target Context) (login *Login, err error) {
	if !target.Login.due(a.Now()) {
		return target.Login, nil
	}
	pending := false
	// A refresh token may work only once, so the renewal holds the lock on the saved contexts and is not interrupted.
	err = a.changeContext(ctx, target.name, func(_ *Contexts, saved *Context) error {
		if saved.Login == nil {
			return &UsageError{errors.New("you have signed out"), "`sealane login` signs in again"}
		}
		login = saved.Login
		if !login.due(a.Now()) { // another command has renewed it
			return nil
		}
		r, err := a.refresh(context.WithoutCancel(ctx), target, login)
		switch {
		case err == nil:
			pending = r.GetPending()
			login = a.renewed(login, r)
			saved.Login = login
		case status.Code(err) == codes.Unauthenticated || !a.Now().Before(login.ExpiresAt):
			return err
		}
		return nil
	})
	if err == nil && pending && !a.Now().Before(login.ExpiresAt) {
		return nil, errors.New("the node cannot fetch the identity provider's keys to verify your new token; try again")
	}
	return login, err
}

// renewed returns the Login after a renewal. If that gave no ID token, the old one serves until it expires.
func (a *App) renewed(old *Login, r *sealanev1.FinishSignInResponse) *Login {
	if r.GetToken() != "" {
		return a.NewLogin(old.Issuer, r)
	}
	kept := *old
	kept.RefreshToken = r.GetRefreshToken()
	if !r.GetPending() {
		kept.RenewAt = old.ExpiresAt
	}
	return &kept
}

func (a *App) refresh(ctx context.Context, target Context, old *Login) (*sealanev1.FinishSignInResponse, error) {
	c, err := a.DialSignIn(target)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	return c.SignIn().FinishSignIn(ctx,
		&sealanev1.FinishSignInRequest{Issuer: old.Issuer, Cli: true, RefreshToken: old.RefreshToken})
}

// revoke revokes the refresh token of a Login that has been removed. A failure is only reported, because signing out
// must also work while the provider is down.
func (a *App) revoke(ctx context.Context, target Context, removed *Login) {
	if removed == nil || removed.RefreshToken == "" {
		return
	}
	c, err := a.DialSignIn(target)
	if err == nil {
		defer c.Close()
		_, err = c.SignIn().RevokeSignIn(ctx,
			&sealanev1.RevokeSignInRequest{Issuer: removed.Issuer, Cli: true, RefreshToken: removed.RefreshToken})
	}
	if err != nil {
		a.PrintWarnings("logout", []string{"the refresh token is removed here, but could not be revoked, " +
			"so end the session at the identity provider if it may have been copied: " + err.Error()})
	}
}

// SaveLogin keeps a Login in the target's context, and returns the context's name. A target that is not saved becomes
// the current context, under the name of its address.
func (a *App) SaveLogin(ctx context.Context, target Context, login *Login) (name string, err error) {
	if target.name != "" {
		return target.name, a.changeContext(ctx, target.name, func(_ *Contexts, saved *Context) error {
			saved.Login = login
			return nil
		})
	}
	return target.Addr, a.changeContext(ctx, target.Addr, func(all *Contexts, saved *Context) (err error) {
		all.Current = target.Addr
		saved.Addr = target.Addr
		saved.Plaintext = target.Plaintext
		saved.Login = login
		if target.CA != "" {
			saved.CA, err = filepath.Abs(target.CA)
		}
		return err
	})
}

// RemoveLogin removes and revokes the Login of the context that the flags select, and returns that context as it was.
func (a *App) RemoveLogin(cmd *cobra.Command) (Context, error) {
	target, err := a.chooseContext(a.givenAddr(cmd))
	if err != nil || target.Login == nil {
		return target, err
	}
	err = a.changeContext(cmd.Context(), target.name, func(_ *Contexts, saved *Context) error {
		target.Login = saved.Login // another command may have renewed it since it was read
		saved.Login = nil
		return nil
	})
	if err != nil {
		return target, err
	}
	nodes, err := a.withOverrides(target, a.givenAddr(cmd))
	if err != nil {
		nodes = target // an invalid credential in the environment must not prevent the revocation
	}
	a.revoke(cmd.Context(), nodes, target.Login)
	return target, nil
}

// changeContext changes one saved context, while no other command does.
func (a *App) changeContext(ctx context.Context, name string, change func(*Contexts, *Context) error) error {
	if a.ConfigDir() == "" {
		return errNoHome
	}
	if err := durable.MakeDir(a.ConfigDir(), 0o700); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 2*signInWithin)
	defer cancel()
	lock := flock.New(filepath.Join(a.ConfigDir(), "contexts.lock"))
	if _, err := lock.TryLockContext(ctx, 50*time.Millisecond); err != nil && ctx.Err() != nil {
		return fmt.Errorf("another command holds %s: %w", lock.Path(), err)
	} else if err != nil {
		return err
	}
	defer lock.Close()
	contexts, err := a.Contexts()
	if err != nil {
		return err
	}
	saved := contexts.All[name]
	if err := change(&contexts, &saved); err != nil {
		return err
	}
	contexts.All[name] = saved
	return a.SaveContexts(contexts)
}
