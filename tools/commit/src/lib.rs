//! Names the commit that is being compiled, for `minidynamo --version`.
//!
//! With a build script, each commit would compile the package's library again. With a macro, it
//! compiles only the crate that calls it: the few lines of `main.rs`.

use std::path::{Path, PathBuf};
use std::process::Command;

use proc_macro::{Literal, TokenStream};

/// Expands to an `Option<&str>` with the abbreviated hash. It is `None` without git or a checkout.
#[proc_macro]
pub fn hash(_input: TokenStream) -> TokenStream {
    let code = expression().unwrap_or_else(|| "None".to_owned());
    code.parse().unwrap_or_default()
}

fn expression() -> Option<String> {
    let root = PathBuf::from(std::env::var_os("CARGO_MANIFEST_DIR")?).join("../..");
    // Unpacked sources may lie in the checkout of another project.
    if !root.join(".git").exists() {
        return None;
    }
    let hash = Literal::string(&rev_parse(&root, &["--short=8", "HEAD"])?);
    let branch = rev_parse(&root, &["--symbolic-full-name", "HEAD"])?;
    // Cargo compiles the caller again when a file that it includes changes. Unused constants don't
    // reach the binary.
    let include = |name| {
        let path = root.join(rev_parse(&root, &["--git-path", name])?);
        let literal = Literal::string(path.to_str()?);
        path.is_file()
            .then(|| format!("const _: &[u8] = include_bytes!({literal});"))
    };
    let files = ["HEAD", "logs/HEAD", "reftable/tables.list", &branch];
    let includes: String = files.into_iter().filter_map(include).collect();
    Some(format!("{{ {includes} Some({hash}) }}"))
}

fn rev_parse(root: &Path, arguments: &[&str]) -> Option<String> {
    let mut git = Command::new("git");
    let output = git
        .current_dir(root)
        .arg("rev-parse")
        .args(arguments)
        .output()
        .ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    output.status.success().then(|| text.trim().to_owned())
}
