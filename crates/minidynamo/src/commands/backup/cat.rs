//! `backup cat FILE [--backup-keys FILE] [--backup-store URL]`

use std::io::BufRead as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ::backup::{Encryption, Repository, Store, path_in_store};
use environment::Offload;

use super::verify::TIMEOUT;
use crate::commands::Context;
use crate::failure::Failure;
use crate::{folder, output};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// A file that ends with .gz or .enc, within its folders CLUSTER/TABLE/ARCHIVE
    file: PathBuf,
    /// The file with the keys
    #[arg(
        long,
        value_name = "FILE",
        env = "MINIDYNAMO_BACKUP_KEYS",
        hide_env_values = true
    )]
    backup_keys: Option<PathBuf>,
    /// Read the file from this store: file:///DIR or s3://BUCKET/PREFIX [default: from this computer]
    #[arg(long, value_name = "URL")]
    backup_store: Option<String>,
}

/// Prints nothing unless the whole file has passed its checks.
pub(super) async fn run(args: &Args, context: &Context) -> Result<(), Failure> {
    let (store, path) = locate(args)?;
    let keys = args.backup_keys.as_deref().map(folder::backup_keys);
    let repository = Repository::new(store, Offload::Threads, context.admin_timeout.max(TIMEOUT));
    let repository = repository.with_encryption(Encryption {
        keys: keys.transpose()?.unwrap_or_default(),
        ..Encryption::default()
    });
    let text = repository.text(&path).await;
    for line in text
        .map_err(|it| Failure::new(it.to_string()))?
        .split(b'\n')
    {
        let mut line =
            line.map_err(|error| Failure::new(format!("{path} can't be unpacked: {error}")))?;
        line.push(b'\n');
        output::print_bytes(&line)?;
    }
    Ok(())
}

/// The file's store, and its path there. The encryption covers that path.
fn locate(args: &Args) -> Result<(Arc<dyn Store>, String), Failure> {
    let in_store = |file: &Path| {
        file.to_str().and_then(path_in_store).ok_or_else(|| {
            folder::invalid(
                file,
                "expected a file of items or changes, within its folders CLUSTER/TABLE/ARCHIVE",
            )
        })
    };
    if let Some(url) = &args.backup_store {
        let store = objects::open(url)
            .map_err(|error| Failure::usage(format!("--backup-store: {error}")))?;
        return Ok((store, in_store(&args.file)?));
    }
    let file = args
        .file
        .canonicalize()
        .map_err(|error| folder::invalid(&args.file, error))?;
    let path = in_store(&file)?;
    let root = file
        .ancestors()
        .nth(path.split('/').count())
        .unwrap_or(&file);
    Ok((objects::directory_on_demand(root.to_owned()), path))
}
