#!/bin/bash
# guest.sh PACKAGE SCRIPT [ARGUMENT...]: installs the package in an emulated Debian machine, and runs a script there.
#
# The machine has its own kernel with systemd and cgroup v2, one CPU and no network device. It needs no support for
# virtualization. Its clock counts instructions, so a busy host slows the test down but causes no timeout.
# The exit code is 0 if the script has succeeded. It needs root, debootstrap and qemu-system-x86_64.
#
# IMAGE names a folder in which the Debian system is kept from run to run. It has this machine's release of Debian.
set -euo pipefail
usage="usage: guest.sh PACKAGE SCRIPT [ARGUMENT...]"
package=$(realpath "${1:?$usage}") script=$(realpath "${2:?$usage}")
shift 2
[ "$(id -u)" = 0 ] || { echo "guest.sh: creating the machine needs root" >&2; exit 1; }
work=$(mktemp -d -p /var/tmp)
trap 'rm -rf --one-file-system "$work"' EXIT
image=${IMAGE:-$work/image} root=$work/root

inside() { # inside ROOT COMMANDS
  chroot "$1" env -i PATH=/usr/sbin:/usr/bin DEBIAN_FRONTEND=noninteractive sh -ec "$2" >"$work/log" 2>&1 ||
    { tail -n 30 "$work/log" >&2; exit 1; }
}
install='apt-get install -y -q --no-install-recommends -o Dpkg::Options::=--force-unsafe-io'

if [ ! -e "$image/kernel" ]; then
  echo "Creating a Debian system in $image."
  mkdir -p "$image" && chmod 755 "$image"
  [ -x "$image/usr/bin/apt-get" ] ||
    debootstrap --variant=minbase "$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)" "$image" >/dev/null
  printf '#!/bin/sh\nexit 101\n' >"$image/usr/sbin/policy-rc.d" && chmod 755 "$image/usr/sbin/policy-rc.d"
  mkdir -p "$image/etc/postgresql-common/createcluster.d"
  echo "create_main_cluster = false" >"$image/etc/postgresql-common/createcluster.d/none.conf"
  # The cloud kernel has NVMe and ext4 built in, so it is only unpacked, and boots without an initrd.
  inside "$image" "apt-get update -q
    $install systemd systemd-sysv dbus kmod procps curl postgresql etcd-server ca-certificates fuse3 iproute2 locales
    rm -f /etc/systemd/system/*.wants/etcd* /etc/systemd/system/*.wants/postgresql* /etc/systemd/system/timers.*/*
    kernel=\$(apt-cache depends linux-image-cloud-amd64 | sed -n 's/.*Depends: linux-image-//p')
    cd /tmp && apt-get download linux-image-\$kernel && dpkg-deb --extract linux-image-*.deb unpacked
    mkdir -p /usr/lib/modules && mv \$(find unpacked -type d -path \"*/modules/\$kernel\") /usr/lib/modules/
    depmod \$kernel && mv unpacked/boot/vmlinuz-* /kernel && rm -r /tmp/*"
fi

cp -a "$image" "$root"
cp "$package" "$root/tmp/borealis.deb"
inside "$root" "$install /tmp/borealis.deb; rm /tmp/borealis.deb /usr/sbin/policy-rc.d"
install -m 755 "$script" "$root/root/script"
printf '%s\n' fuse veth bridge >"$root/etc/modules-load.d/test.conf"
echo "127.0.0.1 localhost" >"$root/etc/hosts"
echo guest >"$root/etc/hostname"
# The script runs again after a reboot. It writes to the second serial port, and the console is the first one.
cat >"$root/etc/systemd/system/script.service" <<UNIT
[Unit]
After=multi-user.target
[Service]
ExecStart=/bin/sh -c '/root/script $* >/dev/ttyS1 2>&1; echo "exit code \$\$?" >/dev/ttyS1; systemctl poweroff'
UNIT
mkdir -p "$root/etc/systemd/system/graphical.target.wants"
ln -s ../script.service "$root/etc/systemd/system/graphical.target.wants/"
mkfs.ext4 -q -E lazy_itable_init=0 -d "$root" "$work/disk" 12G >/dev/null
rm -rf --one-file-system "$root"

qemu-system-x86_64 -accel tcg -icount shift=0 -cpu Nehalem -smp 1 -m 4G -nodefaults -nic none -display none \
  -kernel "$image/kernel" -drive "file=$work/disk,format=raw,if=none,id=disk,cache=unsafe" \
  -device nvme,drive=disk,serial=disk -serial "file:$work/console" -serial stdio \
  -append "root=/dev/nvme0n1 rw rootwait console=ttyS0 quiet mitigations=off systemd.getty_auto=0 systemd.mask=getty.target" \
  </dev/null | sed -u 's/\r$//' | tee "$work/output"
grep -qx 'exit code 0' "$work/output" || { tail -n 30 "$work/console" >&2; exit 1; }
