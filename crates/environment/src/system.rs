//! Facts about the machine that Linux and macOS provide in different ways.

use std::io;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::process::Command;
use std::sync::LazyLock;
use std::time::Duration;

/// This machine accepts or refuses a connection at once, unless a firewall drops it.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(100);

/// Whether another socket has this address.
pub fn is_taken(address: SocketAddr) -> bool {
    if let Err(error) = TcpListener::bind(address) {
        return error.kind() == io::ErrorKind::AddrInUse;
    }
    // macOS lets one program listen on 127.0.0.1 while another has the port on all addresses, as
    // Docker does. The first would take the other's clients.
    cfg!(target_os = "macos")
        && address.port() != 0
        && TcpStream::connect_timeout(&address, CONNECT_TIMEOUT).is_ok()
}

/// Whether this error of listening on `::1` means that the machine has IPv6 turned off.
pub fn lacks_ipv6(error: &io::Error) -> bool {
    use rustix::io::Errno;

    let errno = Errno::from_io_error(error);
    matches!(errno, Some(Errno::ADDRNOTAVAIL | Errno::AFNOSUPPORT))
}

/// A text that differs between machines, and after each boot.
pub fn boot_id() -> Option<String> {
    static OF_MACOS: LazyLock<Option<String>> = LazyLock::new(|| sysctl("kern.bootsessionuuid"));
    match std::fs::read_to_string("/proc/sys/kernel/random/boot_id") {
        Ok(id) => Some(id.trim().to_owned()),
        Err(_) => OF_MACOS.clone(),
    }
}

/// A value of macOS's kernel, or `None` on other systems. Runs the program, because the function
/// needs unsafe code.
pub fn sysctl(name: &str) -> Option<String> {
    if !cfg!(target_os = "macos") {
        return None;
    }
    let output = Command::new("/usr/sbin/sysctl").args(["-n", name]).output();
    let output = output.ok().filter(|it| it.status.success())?;
    Some(String::from_utf8(output.stdout).ok()?.trim().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_boot_id_is_a_uuid_that_stays() {
        assert_eq!(boot_id().unwrap().len(), 36);
        assert_eq!(boot_id(), boot_id());
    }
}
