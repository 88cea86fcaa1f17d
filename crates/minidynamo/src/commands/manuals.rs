//! `completions SHELL` and `man-pages DIR`, which the packages use.

use std::path::Path;

use clap_complete::Shell;

use crate::cli::Cli;
use crate::failure::Failure;
use crate::output;

pub(crate) fn completions(shell: Shell) -> Result<(), Failure> {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Cli::definition(), "minidynamo", &mut script);
    output::print(&String::from_utf8_lossy(&script))
}

pub(crate) fn man_pages(folder: &Path) -> Result<(), Failure> {
    std::fs::create_dir_all(folder)
        .and_then(|()| clap_mangen::generate_to(Cli::definition(), folder))
        .map_err(|error| Failure::new(format!("can't write to {}: {error}", folder.display())))
}
