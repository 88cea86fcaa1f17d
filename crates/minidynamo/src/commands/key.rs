//! `key create`, `key list` and `key revoke`. They change a file, and talk to no cluster.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use clap::builder::{PossibleValuesParser, TypedValueParser as _};
use dynamodb::access::{AccessKey, AccessKeys, Right};
use rand::distr::{Alphanumeric, SampleString as _};
use serde_json::json;

use crate::client_args::{ClientArgs, OutputFormat};
use crate::failure::Failure;
use crate::folder::{self, KEYS, SECRET};
use crate::{number, output};

const EXAMPLES: &str = "\
Examples:
  minidynamo key create shop --rights write --tables 'shop-*' --certs certs/cluster
  minidynamo key revoke shop --certs certs/cluster";

/// As long as AWS's secrets: 238 random bits.
const SECRET_CHARS: usize = 40;
const HEADER: &str = "[[key]]";

#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct Args {
    /// The file of access keys [default: keys.toml of --certs]
    #[arg(
        long,
        global = true,
        value_name = "FILE",
        env = "MINIDYNAMO_ACCESS_KEYS",
        hide_env = true
    )]
    access_keys: Option<PathBuf>,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    /// Add a key with a random secret, and print it
    Create(NewKey),
    /// List the keys, without their secrets
    List,
    /// Remove a key
    Revoke {
        /// The key's id
        id: String,
    },
}

#[derive(Debug, clap::Args)]
struct NewKey {
    /// A name for the key: letters, digits, `-`, `_` and `.`
    id: String,
    /// What it may do. Each right includes those before it
    #[arg(long, value_name = "RIGHT", value_parser = PossibleValuesParser::new(Right::ALL.map(Right::name))
        .try_map(|name| Right::ALL.into_iter().find(|it| it.name() == name).ok_or("unknown")))]
    rights: Right,
    /// Its tables, with commas. `*` stands for any text [default: all]
    #[arg(long, value_name = "PATTERNS", value_delimiter = ',', value_parser = pattern)]
    tables: Vec<String>,
    /// Capacity units that it may read in a second, at each router [default: any number]
    #[arg(long, value_name = "N", value_parser = number::within::<u32>(1..=u32::MAX.into()))]
    read_units: Option<u32>,
    /// The same for writes
    #[arg(long, value_name = "N", value_parser = number::within::<u32>(1..=u32::MAX.into()))]
    write_units: Option<u32>,
}

fn pattern(text: &str) -> Result<String, &'static str> {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "_-.*".contains(c);
    let is_valid = !text.is_empty() && text.chars().all(is_allowed);
    is_valid
        .then(|| text.to_owned())
        .ok_or("expected A-Z a-z 0-9 _ . - and *")
}

impl NewKey {
    /// The secret comes last and is required. So no part of the entry is a key with more rights.
    fn entry(&self, secret: &str) -> String {
        let id = toml::Value::from(self.id.as_str());
        let mut entry = format!("{HEADER}\nid = {id}\nrights = \"{}\"\n", self.rights.name());
        if !self.tables.is_empty() {
            let _ = writeln!(entry, "tables = {}", toml::Value::from(self.tables.clone()));
        }
        for (name, units) in [("read", self.read_units), ("write", self.write_units)] {
            entry.extend(units.map(|units| format!("{name}_units = {units}\n")));
        }
        entry + &format!("secret = \"{secret}\"\n")
    }
}

fn new_secret() -> String {
    Alphanumeric.sample_string(&mut rand::rng(), SECRET_CHARS)
}

/// A file with one key, for the operator.
pub(super) fn first_file() -> String {
    let operator = NewKey {
        id: "operator".to_owned(),
        rights: Right::Operator,
        tables: Vec::new(),
        read_units: None,
        write_units: None,
    };
    operator.entry(&new_secret())
}

pub fn run(args: &Args, client: &ClientArgs) -> Result<(), Failure> {
    let of_certs = || Some(client.certs.as_ref()?.join(KEYS));
    let path = args.access_keys.clone().or_else(of_certs).ok_or_else(|| {
        Failure::usage(
            "name the keys with --certs DIR, the folder `cluster`, or with --access-keys FILE",
        )
    })?;
    let is_json = client.output == OutputFormat::Json;
    match &args.command {
        Command::Create(key) => {
            let (id, secret) = (&key.id, new_secret());
            change(&path, args.access_keys.is_some(), |text| {
                with(text, key, &secret)
            })?;
            output::print(&if is_json {
                output::json::render(&json!({"id": id, "secret": secret}))
            } else {
                format!(
                    "export AWS_ACCESS_KEY_ID={id}\nexport AWS_SECRET_ACCESS_KEY={secret}\nexport MINIDYNAMO_KEY={id}:{secret}"
                )
            })
        }
        Command::Revoke { id } => change(&path, false, |text| without(text, id)),
        Command::List => output::print(&list(&folder::keys(&path)?, is_json)),
    }
}

fn change(
    path: &Path,
    may_create: bool,
    edit: impl FnOnce(&str) -> Result<String, String>,
) -> Result<(), Failure> {
    let parent = path.parent().filter(|it| *it != Path::new(""));
    let _lock = folder::lock(parent.unwrap_or(Path::new(".")))?;
    let old = if may_create && !path.exists() {
        String::new()
    } else {
        folder::read(path)?
    };
    let new = edit(&old).map_err(|why| folder::invalid(path, why))?;
    folder::write(path, &new, SECRET)?;
    if let Some(warning) = folder::exposed(path) {
        output::remark(&format!("warning: {warning}"));
    }
    output::remark(&format!(
        "copy {} to each router: they read it within 10 s",
        path.display()
    ));
    Ok(())
}

/// The text of a file with one more key.
fn with(text: &str, key: &NewKey, secret: &str) -> Result<String, String> {
    let entry = key.entry(secret);
    // Its line numbers would mislead.
    let refusal = |error: String| {
        error
            .split_once(": ")
            .filter(|(it, _)| it.starts_with("line "))
            .map_or(error.clone(), |(_, it)| it.to_owned())
    };
    AccessKeys::parse(&entry).map_err(|error| refusal(error.to_string()))?;
    if text.trim().is_empty() {
        return Ok(entry);
    }
    if AccessKeys::parse(text)
        .map_err(|it| it.to_string())?
        .get(&key.id)
        .is_some()
    {
        return Err(format!(
            "it has a key `{}` already: choose another id",
            key.id
        ));
    }
    let longer = format!("{}\n\n{entry}", text.trim_end());
    AccessKeys::parse(&longer).map_err(|_| by_hand())?;
    Ok(longer)
}

/// The text of a file without this key. The comments of other keys stay.
fn without(text: &str, id: &str) -> Result<String, String> {
    let keys = AccessKeys::parse(text).map_err(|error| error.to_string())?;
    let position = keys.iter().position(|key| key.id() == id);
    let position =
        position.ok_or_else(|| format!("it has no key {id:?}: see `minidynamo key list`"))?;
    if keys.iter().count() == 1 {
        return Err(format!("`{id}` is its last key: create another one first"));
    }
    let operators = keys.iter().filter(|key| key.rights() == Right::Operator);
    if operators.map(AccessKey::id).eq([id]) {
        return Err(format!(
            "`{id}` is its last key with the right `operator`: create another one first"
        ));
    }
    let mut headers = 0;
    let is_kept = |line: &&str| {
        let line = line.trim_start_matches(['\u{feff}', ' ', '\t']);
        headers += usize::from(line.starts_with(HEADER));
        headers != position + 1 || line.starts_with('#')
    };
    let shorter: String = text.split_inclusive('\n').filter(is_kept).collect();
    let others = keys.iter().filter(|key| key.id() != id);
    let is_right = AccessKeys::parse(&shorter).is_ok_and(|left| left.iter().eq(others));
    is_right.then_some(shorter).ok_or_else(by_hand)
}

fn by_hand() -> String {
    format!("not each of its keys begins with a line {HEADER}: change it with an editor")
}

fn list(keys: &AccessKeys, is_json: bool) -> String {
    if is_json {
        let described = |key: &AccessKey| {
            let [read, write] = key.limits();
            json!({"id": key.id(), "rights": key.rights().name(), "tables": key.tables(), "read_units": read, "write_units": write})
        };
        return output::json::render(
            &json!({"keys": keys.iter().map(described).collect::<Vec<_>>()}),
        );
    }
    output::list::keys(keys)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shop(id: &str) -> NewKey {
        NewKey {
            id: id.to_owned(),
            rights: Right::Write,
            tables: vec!["shop-*".to_owned()],
            read_units: Some(100),
            write_units: Some(20),
        }
    }

    #[test]
    fn no_part_of_a_file_has_a_key_with_more_rights() {
        let text = with(&first_file(), &shop("shop"), "secret").unwrap();
        let whole = AccessKeys::parse(&text).unwrap();
        for keys in (0..text.len()).filter_map(|end| AccessKeys::parse(&text[..end]).ok()) {
            assert!(keys.iter().all(|key| whole.get(key.id()) == Some(key)));
        }
    }

    #[test]
    fn other_keys_and_comments_stay() {
        let first = format!("# ours\n{}", first_file());
        let two = with(&first, &shop("a"), "secret").unwrap() + "# next";
        let three = with(&two, &shop("b"), "secret").unwrap();
        assert_eq!(
            without(&three, "a").unwrap(),
            format!("{first}\n# next\n{}", shop("b").entry("secret"))
        );
        let inline = "key = [{id = 'a', secret = 's', rights = 'read'}, {id = 'b', secret = 's', rights = 'read'}]";
        let operator = NewKey {
            rights: Right::Operator,
            ..shop("c")
        };
        for (result, why) in [
            (with(&two, &shop("a"), "s"), "already"),
            (with(&two, &shop("a\"\nb"), "s"), "must consist of"),
            (with(&two, &operator, "s"), "holds for all tables"),
            (with(inline, &shop("c"), "s"), "editor"),
            (without(inline, "a"), "editor"),
            (without(&two, "b"), "no key"),
            (without(&first, "operator"), "last key"),
            (without(&two, "operator"), "last key with the right"),
        ] {
            assert!(result.unwrap_err().contains(why), "{why}");
        }
    }
}
