// Package console tests the web console in headless Chromium against a real node with TLS and API keys.
package console
