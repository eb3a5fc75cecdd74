package main

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// usage is what process trees have used since they began. Only Linux reports it; elsewhere it stays zero and the page
// says "not measured".
type usage struct {
	cpu     float64 // seconds, of children that have ended too
	written float64 // bytes that had to go to the disk
}

func (u usage) since(v usage) usage { return usage{u.cpu - v.cpu, u.written - v.written} }

// ticksPerSecond is the unit of /proc/PID/stat on every Linux that Go runs on.
const ticksPerSecond = 100

// treeOf lists the processes below and including the roots.
func treeOf(roots []int) []int {
	if len(roots) == 0 {
		return nil
	}
	children := map[int][]int{}
	stats, _ := filepath.Glob("/proc/[0-9]*/stat") // fails only for an invalid pattern
	for _, path := range stats {
		if f := statFields(path); f != nil {
			pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(path)))
			parent, _ := strconv.Atoi(f[1])
			children[parent] = append(children[parent], pid)
		}
	}
	out := append([]int(nil), roots...)
	for i := 0; i < len(out); i++ {
		out = append(out, children[out[i]]...)
	}
	return out
}

// statFields returns the fields of a stat file that follow the name, state first. It returns nil if the process is
// gone.
func statFields(path string) []string {
	b, err := os.ReadFile(path)
	if err != nil {
		return nil
	}
	f := strings.Fields(string(b[bytes.LastIndexByte(b, ')')+1:]))
	if len(f) < 15 {
		return nil
	}
	return f
}

// usageOf sums the usage of the process trees. An exited child's usage is added to the parent that waits for it, so the
// sum never falls.
func usageOf(roots []int) (u usage) {
	for _, pid := range treeOf(roots) {
		if f := statFields(fmt.Sprintf("/proc/%d/stat", pid)); f != nil {
			for _, ticks := range f[11:15] { // utime, stime, and those of children that have ended
				v, _ := strconv.ParseFloat(ticks, 64)
				u.cpu += v / ticksPerSecond
			}
		}
		u.written += field(fmt.Sprintf("/proc/%d/io", pid), "write_bytes:")
	}
	return u
}

// usagesOf is usageOf for each root by itself.
func usagesOf(roots []int) (each []usage) {
	for _, root := range roots {
		each = append(each, usageOf([]int{root}))
	}
	return each
}

// allocated is the disk space of the files below a directory, in bytes, and the part of it that is Sealane's state.
// Files that vanish meanwhile are left out.
func allocated(dir string) (total, state float64) {
	_ = filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error {
		var s syscall.Stat_t
		if syscall.Lstat(path, &s) != nil {
			return nil
		}
		if total += float64(s.Blocks) * 512; filepath.Base(filepath.Dir(path)) == "state" {
			state += float64(s.Blocks) * 512
		}
		return nil
	})
	return total, state
}

// selfCPU is what this process, the client, has used itself, in seconds.
func selfCPU() float64 {
	var r syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &r); err != nil {
		return 0
	}
	return float64(r.Utime.Nano()+r.Stime.Nano()) / 1e9
}

// memoryOf is the memory of the trees now, in MiB. Pages that several processes share count once.
func memoryOf(roots []int) (mib float64) {
	for _, pid := range treeOf(roots) {
		mib += field(fmt.Sprintf("/proc/%d/smaps_rollup", pid), "Pss:") / 1024
	}
	return mib
}

// processors holds this machine's total, busy and stolen CPU time so far, in ticks.
type processors struct{ all, busy, stolen float64 }

func processorsNow() (p processors) {
	b, err := os.ReadFile("/proc/stat")
	if err != nil {
		return p
	}
	line, _, _ := strings.Cut(string(b), "\n")
	for i, f := range strings.Fields(line) {
		if v, err := strconv.ParseFloat(f, 64); err == nil && i <= 8 { // guest time is already included in the first two fields
			p.all += v
			switch i {
			case 4, 5: // idle, waiting for I/O
			case 8:
				p.stolen = v
			default:
				p.busy += v
			}
		}
	}
	return p
}

// stolenSince is the share of processor time that the host gave to other machines, 0 to 1.
func (p processors) stolenSince(before processors) float64 {
	if all := p.all - before.all; all > 0 {
		return (p.stolen - before.stolen) / all
	}
	return 0
}

// field reads the number after a name at the beginning of a line; 0 where there is none.
func field(path, name string) float64 {
	b, err := os.ReadFile(path)
	if err != nil {
		return 0
	}
	for line := range strings.Lines(string(b)) {
		if rest, ok := strings.CutPrefix(line, name); ok {
			if f := strings.Fields(rest); len(f) > 0 {
				v, _ := strconv.ParseFloat(f[0], 64)
				return v
			}
		}
	}
	return 0
}

// disk is the block device that holds a directory. It counts write cache flushes by any process, which are the real
// cost of a sync.
type disk struct{ stat string }

func diskOf(dir string) disk {
	var s syscall.Stat_t
	if err := syscall.Stat(dir, &s); err != nil {
		return disk{}
	}
	major, minor := uint64(s.Dev)>>8&0xfff, uint64(s.Dev)&0xff|uint64(s.Dev)>>12&0xfff00
	path, err := filepath.EvalSymlinks(fmt.Sprintf("/sys/dev/block/%d:%d", major, minor))
	if err != nil {
		return disk{}
	}
	if _, err := os.Stat(filepath.Join(path, "partition")); err == nil {
		path = filepath.Dir(path) // only the whole disk counts flushes
	}
	return disk{filepath.Join(path, "stat")}
}

// flushes returns the count so far. known is false if the kernel does not report it.
func (d disk) flushes() (n float64, known bool) {
	b, err := os.ReadFile(d.stat)
	if f := strings.Fields(string(b)); err == nil && len(f) >= 17 {
		n, err = strconv.ParseFloat(f[15], 64)
		return n, err == nil && n > 0
	}
	return 0, false
}

// machine describes where the results were made.
type machine struct {
	CPU    string  `json:"cpu"`
	Cores  int     `json:"cores"`
	Memory string  `json:"memory"`
	Kernel string  `json:"kernel"`
	Go     string  `json:"go"`
	Busy   float64 `json:"busy_cores"` // used by other programs just before the start
}

// quietCores is how much other programs may use on a machine that counts as quiet.
const quietCores = 0.2

// busyCores samples CPU use, and samples again if it is high, since the kernel may still be cleaning up. The load
// average would not do: it reflects the benchmark's own previous run for minutes.
func busyCores(ctx context.Context) (cores float64) {
	const window = 500 * time.Millisecond
	for range 3 {
		before := processorsNow()
		pause(ctx, window)
		if cores = (processorsNow().busy - before.busy) / ticksPerSecond / window.Seconds(); cores < quietCores {
			break
		}
	}
	return cores
}

func machineOf(ctx context.Context) machine {
	m := machine{Cores: runtime.NumCPU(), Go: runtime.Version(), Memory: fmt.Sprintf("%.0f GiB", field("/proc/meminfo", "MemTotal:")/(1<<20))}
	if b, err := os.ReadFile("/proc/cpuinfo"); err == nil {
		for line := range strings.Lines(string(b)) {
			if name, value, ok := strings.Cut(line, ":"); ok && strings.TrimSpace(name) == "model name" {
				m.CPU = strings.TrimSpace(value)
			}
		}
	}
	if b, err := os.ReadFile("/proc/sys/kernel/osrelease"); err == nil {
		m.Kernel = strings.TrimSpace(string(b))
	}
	m.Busy = busyCores(ctx)
	return m
}

func (m machine) String() string {
	s := fmt.Sprintf("%d cores (%s), %s memory, Linux %s, %s", m.Cores, m.CPU, m.Memory, m.Kernel, m.Go)
	if m.Busy >= quietCores {
		s += fmt.Sprintf("\nTHE MACHINE WAS NOT QUIET: %.1f cores were busy before the start. These figures say little.", m.Busy)
	}
	return s
}
