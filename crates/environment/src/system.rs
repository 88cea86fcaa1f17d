//! Facts about the machine that Linux has in `/proc`, and macOS in `sysctl`.

use std::process::Command;
use std::sync::LazyLock;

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
