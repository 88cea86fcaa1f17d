"""A machine with a kernel and disks of its own, because namespaces can't have their own encrypted disks.

QEMU boots Debian from a LUKS volume, which asks for its passphrase. A second disk is empty. QEMU emulates the
processor, because KVM can fail inside another virtual machine.
"""

import subprocess
from pathlib import Path

from lab import until
from machines import CAPTURE, QUICK_JAVA, ROOT, SITE, Machine, shell

DEBIAN = ROOT / "target/programs/debian"
PASSPHRASE, PROMPT = "dummy-passphrase", "Please unlock disk"
DATA_DISK = "/dev/sda"
KERNEL_OPTIONS = "root=/dev/mapper/system rw cryptopts=source=/dev/vda,target=system,luks net.ifnames=0 console=ttyS0"


def lack() -> str | None:
    """Says what keeps it from booting here."""
    if not (DEBIAN.exists() and Path("/dev/net/tun").exists()):
        return "x86-64, /dev/net/tun, and QEMU with Debian's files, which scripts/soak installs"
    return None


class VirtualMachine(Machine):
    def __init__(self, address: str) -> None:
        super().__init__(address)
        self.install()

    def install(self) -> None:
        network = f"[Match]\nName=eth0\n[Network]\nAddress={self.address}/24"
        variables = f'AWS_EC2_METADATA_DISABLED=true "JAVA_TOOL_OPTIONS={QUICK_JAVA}"'
        shell(f"""cd {self.disk}; mkdir root upper work
            mount -t overlay overlay -o lowerdir={DEBIAN},upperdir=upper,workdir=work root
            cd root
            install -D {SITE}/login.pub root/.ssh/authorized_keys
            cp {SITE}/host etc/ssh/host_key
            echo 'HostKey /etc/ssh/host_key' >etc/ssh/sshd_config.d/lab.conf
            echo {self.name} >etc/hostname
            echo '127.0.0.1 localhost {self.name}' >etc/hosts
            echo '{network}' >etc/systemd/network/eth0.network
            echo 'DefaultEnvironment={variables}' >>etc/systemd/system.conf
            rm -f etc/apt/sources.list etc/resolv.conf
            systemctl --root . --quiet enable systemd-networkd
            cd ..
            mkfs.ext4 -q -d root system 1900M
            umount root
            truncate -s +32M system
            printf {PASSPHRASE} | cryptsetup reencrypt -q --encrypt --reduce-device-size 32M --resilience none \\
                --pbkdf pbkdf2 --iter-time 50 --key-file - system
            truncate -s 8G data
            ip tuntap add {self.name} mode tap; ip link set {self.name} master switch up""")

    def boot(self) -> None:
        [kernel], [initrd] = DEBIAN.glob("boot/vmlinuz-*"), DEBIAN.glob("boot/initrd.img-*")
        options = f"""-accel tcg -cpu Westmere -smp 2 -m 3G -nodefaults -display none -serial stdio
            -kernel {kernel} -initrd {initrd} -device virtio-rng-pci
            -drive file=system,format=raw,if=virtio
            -drive file=data,format=raw,if=none,id=data -device virtio-scsi-pci -device scsi-hd,drive=data
            -nic tap,ifname={self.name},script=no,model=virtio-net-pci,mac=02:00:00:00:00:{self.number:02x}"""
        with self.console.open("w") as log:
            command = ["qemu-system-x86_64", *options.split(), "-append", KERNEL_OPTIONS]
            console = {"stdin": subprocess.PIPE, "stdout": log}
            self.process = subprocess.Popen(command, cwd=self.disk, **CAPTURE | console)
        self.unlock(prompts=1)

    def reboot(self) -> None:
        prompts = self.prompts()
        self.attempt("systemctl reboot")
        self.unlock(prompts + 1)

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()
        self.process = None

    def prompts(self) -> int:
        return self.console.read_text(errors="replace").count(PROMPT)

    def unlock(self, prompts: int) -> None:
        """Types the passphrase when the console has asked so often, and waits until the machine is up."""
        until(lambda: self.prompts() == prompts, "the question for the passphrase")
        self.process.stdin.write(f"{PASSPHRASE}\n")
        self.process.stdin.flush()
        until(lambda: self.attempt("true").returncode == 0, "sshd")
