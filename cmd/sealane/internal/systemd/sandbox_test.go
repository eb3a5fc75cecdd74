package systemd

import (
	"strings"
	"testing"
)

const table = `1 0 8:1 / / ro,relatime shared:1 - ext4 /dev/sda1 rw
2 1 8:1 /var/lib/sealane /var/lib/sealane rw,relatime - ext4 /dev/sda1 rw
3 1 0:25 /systemd/inaccessible/dir /home ro,nosuid - tmpfs tmpfs rw,mode=755
4 3 8:1 /home/open /home/open rw - ext4 /dev/sda1 rw
5 1 8:1 /var/tmp/systemd-private-1-sealane.service-2/tmp /var/tmp rw - ext4 /dev/sda1 rw
6 1 8:2 / /mnt/failed ro - ext4 /dev/sda2 ro,errors=remount-ro
7 1 8:3 / /mnt/my\040disk ro - xfs /dev/sda3 rw
8 7 8:3 / /mnt/my\040disk rw - xfs /dev/sda3 rw
`

func TestObstacles(t *testing.T) {
	for path, want := range map[string]string{
		"/var/lib/sealane":      "",
		"/var/lib/sealane/data": "",
		"/var/lib/sealane2":     "ReadWritePaths=-/var/lib/sealane2",
		"/srv/100% full":        `ReadWritePaths="-/srv/100%% full"`,
		"/home/ada/data":        "ProtectHome=tmpfs\nBindPaths=-/home/ada/data",
		"/home/open/data":       "",
		"/var/tmp/data":         "BindPaths=-/var/tmp/data",
		"/mnt/failed/backups":   "",
		"/mnt/my disk/data":     "",
	} {
		if _, got := mountOf(table, path).obstacle(path); got != want {
			t.Errorf("%s: %q, want %q", path, got, want)
		}
	}
}

func FuzzMountOf(f *testing.F) {
	f.Add(table, "/home/ada")
	f.Fuzz(func(t *testing.T, table, path string) {
		if m := mountOf(table, path); !strings.HasPrefix(path+"/", m.point) {
			t.Errorf("%q is not under %q", path, m.point)
		}
	})
}
