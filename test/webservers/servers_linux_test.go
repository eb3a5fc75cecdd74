package webservers

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testwait"
)

// server is a program that a test can reload and restart. Its signals are those of its usual systemd service.
type server struct {
	realnode.Process
	site                     *site
	address                  string
	command                  []string
	reloadSignal, stopSignal syscall.Signal
}

// start launches the server and waits until it listens.
func (s *server) start() {
	t := s.site.t
	cmd := exec.Command(s.command[0], s.command[1:]...)
	cmd.Dir = s.site.dir
	cmd.Env = append(os.Environ(), "RECEIVER="+s.site.receiver.Address())
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	check(t, s.Launch(cmd))
	testwait.Until(t, cmd.Path+" listens", func() bool {
		if !s.Running() {
			t.Fatalf("%s has ended: %v", cmd.Path, s.Why())
		}
		conn, err := net.Dial("tcp", s.address)
		return err == nil && conn.Close() == nil
	})
}

func (s *server) reload() { check(s.site.t, s.Signal(s.reloadSignal)) }

func (s *server) restart() {
	check(s.site.t, s.Signal(s.stopSignal))
	testwait.Until(s.site.t, s.command[0]+" ends", func() bool { return !s.Running() })
	s.start()
}

// run starts a server for the rest of the test.
func (s *site) run(address string, reload, stop syscall.Signal, command ...string) *server {
	started := &server{site: s, address: address, command: command, reloadSignal: reload, stopSignal: stop}
	started.KillAfter(s.t, filepath.Base(command[0]))
	s.t.Cleanup(func() {
		// The whole group is killed, because workers that outlive their master would keep its output open.
		if pid := started.PID(); pid != 0 {
			_ = syscall.Kill(-pid, syscall.SIGKILL) // it fails only if the server has just ended
		}
	})
	started.start()
	return started
}

// write creates a file in the site's directory, and returns its path.
func (s *site) write(name, format string, args ...any) string {
	path := filepath.Join(s.dir, name)
	check(s.t, os.WriteFile(path, fmt.Appendf(nil, format, args...), 0o644))
	return path
}

// install copies a file of testdata into the site's directory, where a worker without root can read it.
func (s *site) install(name string) string {
	text, err := os.ReadFile(filepath.Join("testdata", name))
	check(s.t, err)
	return s.write(name, "%s", text)
}

// writeCertificate returns the path of a file with the site's certificate and its key.
func (s *site) writeCertificate() string {
	return s.write("site.pem", "%s", slices.Concat(s.certificate.PEM, s.certificate.KeyPEM))
}

// nginx has a master process, unlike the one of realnode.StartNginx, because a reload replaces the workers.
func nginx(s *site) *server {
	listen := s.link.near
	if s.certificate != nil {
		listen += fmt.Sprintf(" ssl; ssl_certificate %[1]s; ssl_certificate_key %[1]s", s.writeCertificate())
	}
	config := s.write("nginx.conf", `daemon off; pid %[1]s/pid; error_log stderr; events {}
http {
	access_log off; client_body_temp_path %[1]s; proxy_temp_path %[1]s;
	fastcgi_temp_path %[1]s; uwsgi_temp_path %[1]s; scgi_temp_path %[1]s;
	server { listen %[2]s; location / { proxy_pass %[3]s; } }
}`, s.dir, listen, s.receiver.URL)
	return s.run(s.link.near, syscall.SIGHUP, syscall.SIGQUIT, programs.Find(s.t, "nginx"), "-c", config)
}

// haproxy has the timeouts of Debian's configuration.
func haproxy(s *site) *server {
	bind := s.link.near
	if s.certificate != nil {
		bind += " ssl crt " + s.writeCertificate()
	}
	config := s.write("haproxy.cfg", `defaults
	mode http
	timeout connect 5s
	timeout client 50s
	timeout server 50s
listen hooks
	bind %s
	server receiver %s
`, bind, s.receiver.Address())
	return s.run(s.link.near, syscall.SIGUSR2, syscall.SIGTERM, programs.Find(s.t, "haproxy"), "-W", "-f", config)
}

// apacheWithPHP starts php-fpm with the pool of Debian's configuration, and Apache before it.
func apacheWithPHP(s *site) (apache, fpm *server) {
	s.install("app.php")
	address := realnode.FreeAddress(s.t)
	pool := s.write("fpm.conf", `[global]
error_log = %s/fpm.log
[www]
user = nobody
group = nogroup
listen = %s
pm = dynamic
pm.max_children = 5
pm.start_servers = 2
pm.min_spare_servers = 1
pm.max_spare_servers = 3
env[RECEIVER] = $RECEIVER
`, s.dir, address)
	fpm = s.run(address, syscall.SIGUSR2, syscall.SIGTERM, programs.Find(s.t, "php-fpm"), "-n", "-F", "-y", pool)

	config := s.write("apache.conf", `ServerRoot /usr/lib/apache2
LoadModule mpm_event_module modules/mod_mpm_event.so
LoadModule authz_core_module modules/mod_authz_core.so
LoadModule proxy_module modules/mod_proxy.so
LoadModule proxy_fcgi_module modules/mod_proxy_fcgi.so
ServerName receiver
Listen %[2]s
User nobody
Group nogroup
DefaultRuntimeDir %[1]s
PidFile %[1]s/apache.pid
ErrorLog %[1]s/apache.log
DocumentRoot %[1]s
<Files app.php>
	SetHandler proxy:fcgi://%[3]s
</Files>
`, s.dir, s.link.near, address)
	command := []string{programs.Find(s.t, "apache2"), "-DFOREGROUND", "-f", config}
	return s.run(s.link.near, syscall.SIGUSR1, syscall.SIGTERM, command...), fpm
}

func apache(s *site) *server {
	front, _ := apacheWithPHP(s)
	return front
}

func phpFPM(s *site) *server {
	_, fpm := apacheWithPHP(s)
	return fpm
}

func gunicorn(s *site) *server {
	s.install("app.py")
	// The control socket would be created in the home directory.
	return s.run(s.link.near, syscall.SIGHUP, syscall.SIGTERM,
		programs.Find(s.t, "gunicorn-27.0.1"), "-m", "gunicorn", "--no-control-socket", "--bind", s.link.near, "app")
}

func uwsgi(s *site) *server {
	return s.run(s.link.near, syscall.SIGHUP, syscall.SIGQUIT,
		programs.Find(s.t, "uwsgi_python3"), "--master", "--http-socket", s.link.near, "--wsgi-file", s.install("app.py"))
}

// nodeJS has no reload.
func nodeJS(s *site) *server {
	return s.run(s.link.near, 0, syscall.SIGTERM, programs.Find(s.t, "node"), s.install("app.mjs"), s.link.near)
}
