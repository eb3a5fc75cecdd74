// Package conceal keeps a secret that a user has written in the wrong place out of errors, diffs and logs.
// It judges a text only by its form, so a value that is known to be secret must not be printed at all.
package conceal

import "regexp"

// Hidden stands for a value that is not shown.
const Hidden = "(hidden)"

var (
	// secretForm matches API keys, cluster keys, signing secrets and the tokens of portal links and invitations, which
	// users paste into the wrong field: a whole key where its ID is asked for, or a leaked secret into the reason for
	// rotating it. A secret that was cut short ends with an ellipsis.
	secretForm = regexp.MustCompile(`(slk|slp|slt|sck|whsec|whsk)_([\w+/=.:-]*…|[\w+/=.:-]{24,})`)
	// runOn matches a secret's field that lacks the space after its colon. YAML appends such a line to the value above.
	runOn = regexp.MustCompile(`(\s(?:secret|client_secret|password|token|value):)[^\s"]+`)
	// urlPassword matches the password of a URL, and privateKey a key in PEM that stands where its file's name belongs.
	urlPassword = regexp.MustCompile(`(://[^\s:/@]+:)(\d*[^\d\s/]\S*|\d+)@`)
	privateKey  = regexp.MustCompile(`(?s)(-----BEGIN [A-Z ]*PRIVATE KEY-----).*?(-----END [A-Z ]*-----|$)`)
	// valueInKey matches a value that ran into a name: text after ":" or "=", or 6 or more characters after a space.
	valueInKey = regexp.MustCompile(`(?s)[:=].*|[\s\pZ].{6,}`)
	// variableForm matches a conventional variable name: short upper-case words. A random token has longer words.
	variableForm = regexp.MustCompile(`^(SEALANE_SECRET_[A-Z0-9_]*|_*[A-Z0-9]{1,15}(_+[A-Z0-9]{1,15})*_*)$`)
)

// IsSecret reports whether a text holds a secret in one of the forms that Sealane generates.
func IsSecret(text string) bool { return secretForm.MatchString(text) }

// Text replaces the secrets that it recognizes in a text by an ellipsis.
func Text(text string) string {
	text = secretForm.ReplaceAllString(text, "${1}_…")
	text = urlPassword.ReplaceAllString(text, "${1}…@")
	text = privateKey.ReplaceAllString(text, "${1}…")
	return runOn.ReplaceAllString(text, "${1}…")
}

// Key cuts the name of a field or a header where a value may have run into it, as in "password:hunter2".
func Key(name string) string { return Text(valueInKey.ReplaceAllString(name, "…")) }

// Variable returns the name of a secret's environment variable, or Hidden if the name could be the secret itself. A
// shell or a template causes that mistake by expanding `env: $NAME`.
func Variable(name string) string {
	if name == "" || variableForm.MatchString(name) {
		return name
	}
	return Hidden
}
