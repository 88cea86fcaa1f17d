//! Reads and writes the folder of `--certs`.

use std::fs::{self, Permissions};
use std::io::{self, Write as _};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, fchown};
use std::path::Path;

use ::backup::KeyFile;
use dynamodb::access::{AccessKeys, InvalidAccessKeys, KeyFiles};
use tls::Files;

use crate::config::findings::Findings;
use crate::failure::Failure;

/// Where the packages expect the folder, and the configuration in it.
pub(crate) const INSTALLED: &str = "/etc/minidynamo";
pub(crate) const CONFIG: &str = "minidynamo.toml";
/// The folder's name below that of `certs create`.
pub(crate) const CLUSTER: &str = "cluster";
pub(crate) const KEYS: &str = "keys.toml";
pub(crate) const ZOOKEEPER_PEM: &str = "zookeeper.pem";

/// The modes of new files.
pub(crate) const SECRET: u32 = 0o600;
pub(crate) const PUBLIC: u32 = 0o644;

pub(crate) fn read(path: &Path) -> Result<String, Failure> {
    texts::read(path).map_err(|error| {
        if error.kind() == io::ErrorKind::InvalidData {
            let advice = if path.extension().is_some_and(|it| it == "toml") {
                ""
            } else {
                ", or convert a certificate or key from DER or PKCS #12 to PEM, with openssl"
            };
            return invalid(path, format!("{error}{advice}"));
        }
        let inner = path.with_file_name(CLUSTER);
        let advice = match path.file_name() {
            Some(name) if inner.join(name).exists() => format!("; use --certs {}", inner.display()),
            _ => String::new(),
        };
        Failure::usage(format!("can't read {}: {error}{advice}", path.display()))
    })
}

/// The certificates. The two public files come together or not at all.
pub(crate) fn certificates(folder: &Path) -> Result<Files, Failure> {
    let text = |name| read(&folder.join(name));
    let exists = |name: &&str| folder.join(name).symlink_metadata().is_ok();
    let has_public = [Files::PUBLIC_CERT, Files::PUBLIC_KEY].iter().any(exists);
    let public = || Ok::<_, Failure>((text(Files::PUBLIC_CERT)?, text(Files::PUBLIC_KEY)?));
    Ok(Files {
        ca: text(Files::CA)?,
        cert: text(Files::CERT)?,
        key: text(Files::KEY)?,
        public: has_public.then(public).transpose()?,
    })
}

/// The access keys without their policies. A client may have only this one file.
pub(crate) fn keys(path: &Path) -> Result<AccessKeys, Failure> {
    AccessKeys::parse(&read(path)?).map_err(|error| invalid(path, error))
}

/// The access keys with their policies.
pub(crate) fn keys_with_policies(path: &Path) -> Result<AccessKeys, Failure> {
    AccessKeys::load(&key_files(path)?).map_err(|why| invalid(path, why))
}

/// Loads a server's access keys, or notes each mistake in their files.
pub(crate) fn load_keys<T>(
    path: &Path,
    load: impl FnOnce(&KeyFiles) -> Result<T, InvalidAccessKeys>,
    findings: &mut Findings,
) -> Option<T> {
    let files = findings.note(key_files(path))?;
    let loaded = load(&files).inspect_err(|error| {
        for mistake in error.mistakes() {
            findings.refuse(invalid(path, mistake).message);
        }
    });
    loaded.ok()
}

/// The file of access keys, and those that it names.
pub(crate) fn key_files(path: &Path) -> Result<KeyFiles, Failure> {
    let open = |name: &str| read_named(&parent(path).join(name));
    Ok(KeyFiles::read(Ok(read(path)?), None, open))
}

/// The keys for backups. An empty file is refused, or a lost content would look like a choice.
pub(crate) fn backup_keys(path: &Path) -> Result<KeyFile, Failure> {
    if !path.exists() && ::backup::may_have_secret(&path.to_string_lossy()) {
        return Err(Failure::usage(
            "--backup-keys names no file, and looks like a key: give the path of the file",
        ));
    }
    let text = read_named(path).map_err(Failure::usage)?;
    let keys = KeyFile::parse(&text).map_err(|why| invalid(path, why))?;
    if keys.is_empty() {
        return Err(invalid(
            path,
            "it has no key: put its content back, or run `minidynamo backup key create`",
        ));
    }
    Ok(keys)
}

/// The text of a policy, or of another file that the access keys name.
pub(crate) fn read_named(path: &Path) -> Result<String, String> {
    let text = texts::read(path);
    text.map_err(|error| format!("can't read {}: {error}", path.display()))
}

/// The folder of a file. It does not follow a link, because Kubernetes links each file of a folder
/// to a place that changes.
pub(crate) fn parent(path: &Path) -> &Path {
    let parent = path.parent().filter(|it| *it != Path::new(""));
    parent.unwrap_or(Path::new("."))
}

/// The failure for a mistake in a file or folder.
pub(crate) fn invalid(path: &Path, error: impl std::fmt::Display) -> Failure {
    Failure::usage(format!("{}: {error}", path.display()))
}

/// Says so if all users of this machine can read a file with a secret.
pub(crate) fn exposed(path: &Path) -> Option<String> {
    let shown = path.display();
    let is_exposed = fs::metadata(path).is_ok_and(|it| it.is_file() && it.mode() & 0o004 != 0);
    is_exposed.then(|| format!("all users can read the secrets in {shown}: run chmod o-r on it"))
}

/// Writes a file in one step, so that no reader sees a part. An existing file keeps its owner and
/// mode, and a new one gets `mode`.
pub(crate) fn write(path: &Path, text: &str, mode: u32) -> Result<(), Failure> {
    let write = || -> io::Result<()> {
        let path = fs::canonicalize(path).or_else(|_| std::path::absolute(path))?;
        let folder = path.parent().ok_or(io::ErrorKind::IsADirectory)?;
        let mut file = tempfile::NamedTempFile::new_in(folder)?;
        let old = fs::metadata(&path).ok();
        if let Some(old) = &old {
            fchown(file.as_file(), Some(old.uid()), Some(old.gid()))?;
        }
        let mode = old.map_or(mode, |old| old.mode());
        file.as_file()
            .set_permissions(Permissions::from_mode(mode))?;
        file.write_all(text.as_bytes())?;
        file.as_file().sync_all()?;
        file.persist(&path)?;
        fs::File::open(folder)?.sync_all()
    };
    write().map_err(|error| Failure::new(format!("can't write {}: {error}", path.display())))
}

/// Keeps other commands from changing the folder until the result is dropped.
pub(crate) fn lock(folder: &Path) -> Result<fs::File, Failure> {
    let locked = fs::File::open(folder).and_then(|folder| folder.lock().map(|()| folder));
    locked.map_err(|error| Failure::usage(format!("can't use {}: {error}", folder.display())))
}
