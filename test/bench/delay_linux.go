package main

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"sync"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// preciseTimer is a timerfd. Go's own timers fire up to a millisecond late in an idle process, which would double the
// delay between two zones.
type preciseTimer struct {
	fd   int
	file *os.File // lets Go's poller wait for fd
}

func newPreciseTimer() (*preciseTimer, error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("creating a timer: %w", err)
	}
	return &preciseTimer{fd: fd, file: os.NewFile(uintptr(fd), "timer")}, nil
}

func (t *preciseTimer) sleepUntil(due time.Time) error {
	left := time.Until(due)
	if left <= 0 {
		return nil
	}
	if err := unix.TimerfdSettime(t.fd, 0, &unix.ItimerSpec{Value: unix.NsecToTimespec(int64(left))}, nil); err != nil {
		return err
	}
	var expirations [8]byte
	_, err := t.file.Read(expirations[:])
	return err
}

func (t *preciseTimer) close() { t.file.Close() }

// slowSyncs delays fsync and fdatasync in unchanged programs, and needs no privilege. One thread of this process has a
// seccomp filter, which the processes that the thread starts inherit. The kernel suspends each of their syncs and
// notifies this process, which lets the real sync continue after the delay; see seccomp_unotify(2). Concurrent syncs
// wait concurrently, as they do on a network disk.
type slowSyncs struct {
	listener *os.File
	jobs     chan func() // for the filtered thread
	serving  sync.WaitGroup
	failure  error // why serving ended
}

func newSlowSyncs(delay time.Duration) (*slowSyncs, error) {
	s := &slowSyncs{jobs: make(chan func())}
	go func() {
		// A filter cannot be removed. The thread stays locked, so Go never gives it to another goroutine.
		runtime.LockOSThread()
		for job := range s.jobs {
			job()
		}
	}()
	if err := s.do(s.installFilter); err != nil {
		close(s.jobs)
		return nil, fmt.Errorf("slow syncs need the seccomp notifications of Linux 5.19 or later: %w", err)
	}
	s.serving.Go(func() {
		s.failure = delayEach(delay, s.nextSync, s.resume, func() { s.listener.Close() })
	})
	return s, nil
}

// do runs job on the filtered thread. The job's own syncs are slow, and so are those of a process that it starts.
func (s *slowSyncs) do(job func() error) error {
	result := make(chan error)
	s.jobs <- func() { result <- job() }
	return <-result
}

func (s *slowSyncs) installFilter() error {
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return err
	}
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // the number of the system call
		{Code: unix.BPF_JMP | unix.BPF_JEQ, K: unix.SYS_FSYNC, Jt: 2},
		{Code: unix.BPF_JMP | unix.BPF_JEQ, K: unix.SYS_FDATASYNC, Jt: 1},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_USER_NOTIF},
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	// Without WAIT_KILLABLE_RECV, a signal such as Go's preemption would restart a sync and its delay.
	const flags = unix.SECCOMP_FILTER_FLAG_NEW_LISTENER | unix.SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV
	fd, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, flags, uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		return errno
	}
	if err := unix.SetNonblock(int(fd), true); err != nil {
		return errors.Join(err, unix.Close(int(fd)))
	}
	s.listener = os.NewFile(fd, "seccomp")
	return nil
}

// notification and notificationResponse are the kernel's seccomp_notif and seccomp_notif_resp.
type (
	notification struct {
		id uint64
		_  [72]byte
	}
	notificationResponse struct {
		id    uint64
		_     [12]byte
		flags uint32
	}
)

// nextSync waits until a sync is suspended, and returns the ID of its notification.
func (s *slowSyncs) nextSync() (uint64, error) {
	raw, err := s.listener.SyscallConn()
	if err != nil {
		return 0, err
	}
	for {
		// The ioctl ignores O_NONBLOCK, so it must not be called before a notification is there.
		if err := raw.Read(readable); err != nil {
			return 0, err
		}
		var n notification
		err := s.ioctl(unix.SECCOMP_IOCTL_NOTIF_RECV, unsafe.Pointer(&n))
		if !errors.Is(err, unix.ENOENT) { // ENOENT: a signal has interrupted the sync, which will be repeated
			return n.id, err
		}
	}
}

func readable(fd uintptr) bool {
	polled := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}
	for {
		// The listener reports POLLERR if a signal arrives while the kernel waits for the listener's lock.
		_, err := unix.Poll(polled, 0)
		if !errors.Is(err, unix.EINTR) && polled[0].Revents&unix.POLLERR == 0 {
			return polled[0].Revents&unix.POLLIN != 0
		}
	}
}

func (s *slowSyncs) resume(id uint64) error {
	response := notificationResponse{id: id, flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE}
	err := s.ioctl(unix.SECCOMP_IOCTL_NOTIF_SEND, unsafe.Pointer(&response))
	if errors.Is(err, unix.ENOENT) { // the process was killed during the delay
		return nil
	}
	return err
}

func (s *slowSyncs) ioctl(request uintptr, argument unsafe.Pointer) error {
	raw, err := s.listener.SyscallConn()
	if err != nil {
		return err
	}
	errno := unix.EINTR
	err = raw.Control(func(fd uintptr) {
		for errno == unix.EINTR {
			_, _, errno = unix.Syscall(unix.SYS_IOCTL, fd, request, uintptr(argument))
		}
	})
	if err == nil && errno != 0 {
		return errno
	}
	return err
}

// close ends the delays. Stop the processes first, because their syncs fail from now on.
func (s *slowSyncs) close() error {
	err := s.listener.Close()
	s.serving.Wait()
	close(s.jobs)
	if errors.Is(err, os.ErrClosed) { // serving had ended by itself
		return fmt.Errorf("delaying syncs: %w", s.failure)
	}
	return err
}

// syncData is the sync that a write-ahead log uses.
func syncData(f *os.File) error { return unix.Fdatasync(int(f.Fd())) }
