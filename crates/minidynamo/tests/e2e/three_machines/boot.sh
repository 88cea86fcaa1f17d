#!/bin/bash
# Becomes process 1 of a machine: boot.sh NAME SITE SSHD JAVA_OPTIONS, in new namespaces and in the folder of its disk.
#
# The machine sees this computer's /etc, /usr and /var, but its changes go to overlays, which outlive a kill. It starts
# none of this computer's units, and can't change the kernel's settings or the clock. Its apt has no sources.
set -eu
(($$ == 1))
name=$1 site=$2 sshd=$3 java_options=$4 disk=$PWD root=$PWD/root

mkdir -p "$root"
mount -t tmpfs -o mode=755 tmpfs "$root"
cd "$root"
mkdir -p etc usr var proc sys dev run root/.ssh home old
mkdir -m 1777 tmp
ln -s usr/{bin,sbin,lib,lib64} .
for folder in etc usr var; do
    mkdir -p "$disk/$folder" "$disk/$folder-work"
    mount -t overlay overlay -o "lowerdir=/$folder,upperdir=$disk/$folder,workdir=$disk/$folder-work" "$root/$folder"
done

if mkdir "$disk/prepared" 2>/dev/null; then
    rm -rf "${root:?}"/{etc/systemd/system/*,usr/lib/systemd/{system/*.wants,system-generators},usr/sbin/policy-rc.d}
    rm -rf "${root:?}"/{etc/apt/{sources.list*,apt.conf.d/*},var/lib/{apt/lists/*,man-db/auto-update},var/log/journal}
    rm -f etc/{hosts,hostname,machine-id,nsswitch.conf,fstab}
    printf '%032d\n' "${name#m}" >etc/machine-id
    echo "$name" >etc/hostname
    echo "127.0.0.1 localhost $name" >etc/hosts
    echo 'hosts: files' >etc/nsswitch.conf

    cp -r "$sshd"/usr/{sbin,lib} usr
    cp "$site/host" etc/ssh/host_key
    grep -q ^sshd: etc/passwd || echo 'sshd:x:990:65534::/run/sshd:/usr/sbin/nologin' >>etc/passwd
    sed -i 's/^root:[^:]*/root:*/' etc/shadow
    printf '%s\n' 'HostKey /etc/ssh/host_key' 'PasswordAuthentication no' 'Subsystem sftp internal-sftp' \
        'Compression no' 'SetEnv AWS_EC2_METADATA_DISABLED=true' >etc/ssh/sshd_config
    printf '%s\n' '[Service]' 'ExecStart=/usr/sbin/sshd -D' 'RuntimeDirectory=sshd' >etc/systemd/system/ssh.service

    mkdir etc/systemd/system/multi-user.target.wants
    ln -s ../ssh.service /usr/lib/systemd/system/systemd-journald.service etc/systemd/system/multi-user.target.wants
    for unit in journald-audit.socket tmpfiles-setup.service remount-fs.service; do
        ln -s /dev/null "etc/systemd/system/systemd-$unit"
    done
    printf '%s\n' '[Manager]' "DefaultEnvironment=AWS_EC2_METADATA_DISABLED=true \"JAVA_TOOL_OPTIONS=$java_options\"" \
        >etc/systemd/system.conf
    printf '%s\n' '[Journal]' Storage=volatile ReadKMsg=no Audit= >etc/systemd/journald.conf
fi
cp "$site/login.pub" root/.ssh/authorized_keys

# All machines share this folder, as with NFS.
mkdir -p var/backups/minidynamo
mount --bind "$site/backups" var/backups/minidynamo
mount -t tmpfs -o mode=755 tmpfs dev
cp -a /dev/{null,zero,full,random,urandom,tty} dev
mkdir dev/pts
ln -s pts/ptmx dev/ptmx
mount -t devpts -o newinstance,ptmxmode=666 devpts dev/pts
mount -t tmpfs -o mode=755 tmpfs run
mkdir run/haproxy run/lock
mount -t proc proc proc
mount --bind -o ro proc/sys proc/sys
# Ansible recognises a reboot by this id.
cat proc/sys/kernel/random/uuid >run/boot_id
mount --bind run/boot_id proc/sys/kernel/random/boot_id
mount -t sysfs -o ro sysfs sys
mount -t cgroup2 none sys/fs/cgroup
pivot_root . old
umount -l /old
exec env -i container=test /usr/bin/setpriv \
    --bounding-set=-sys_time,-sys_module,-sys_boot,-sys_rawio,-syslog,-audit_control \
    /lib/systemd/systemd --unit=multi-user.target
