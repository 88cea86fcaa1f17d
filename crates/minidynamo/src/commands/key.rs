//! `key create`, `key list`, `key check` and `key revoke`. They use files. Only `--everywhere` talks
//! to a cluster.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use clap::builder::{PossibleValuesParser, TypedValueParser as _};
use dynamodb::access::{AccessKey, AccessKeys, Right, Role};
use rand::distr::{Alphanumeric, SampleString as _};
use serde_json::json;

use crate::client_args::{ClientArgs, OutputFormat};
use crate::failure::Failure;
use crate::folder::{self, KEYS, SECRET};
use crate::{moment, number, output};

mod check;
mod everywhere;
mod policies;

use policies::Attached;

const EXAMPLES: &str = "\
Examples:
  minidynamo key create shop --rights write --tables 'shop-*' --certs certs/cluster
  minidynamo key create acme --policy own-items.json --tag tenant=acme --expires 90d --certs certs/cluster
  minidynamo key check acme GetItem orders --key acme --certs certs/cluster
  minidynamo key revoke shop --everywhere --certs certs/cluster --router https://10.0.0.1:7400";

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
    /// List the keys and roles, without secrets
    List,
    /// Say whether a key or role may do something, and which statement decides that
    Check(check::Args),
    /// Remove a key
    Revoke {
        /// The key's id
        id: String,
        /// Also have the cluster refuse it at once and for good, even where a file still has it
        #[arg(long)]
        everywhere: bool,
    },
}

#[derive(Debug, Clone, Default, clap::Args)]
struct NewKey {
    /// A name for the key: letters, digits, `-`, `_` and `.`
    id: String,
    /// What it may do. Each permission includes those before it
    #[arg(long, value_name = "RIGHT", required_unless_present = "policies",
        value_parser = PossibleValuesParser::new(Right::ALL.map(Right::name))
        .try_map(|name| Right::ALL.into_iter().find(|it| it.name() == name).ok_or("unknown")))]
    rights: Option<Right>,
    /// Its tables, with commas. `*` stands for any text [default: all]
    #[arg(long, value_name = "PATTERNS", value_delimiter = ',', value_parser = pattern)]
    tables: Vec<String>,
    /// An IAM policy, in place of --rights or in addition. One outside the keys' directory is
    /// copied there. May be repeated
    #[arg(long = "policy", value_name = "FILE")]
    policies: Vec<String>,
    /// A value for `aws:PrincipalTag/NAME` in its policies. May be repeated
    #[arg(long = "tag", value_name = "NAME=VALUE", value_parser = tag)]
    tags: Vec<(String, String)>,
    /// When it stops working, like '2027-06-30 00:00 UTC' or 90d [default: never]
    #[arg(long, value_name = "TIME", value_parser = |text: &str| moment::parse_future(text, moment::now()))]
    expires: Option<u64>,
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

fn tag(text: &str) -> Result<(String, String), &'static str> {
    match text.split_once('=') {
        Some((name, value)) if !name.is_empty() => Ok((name.to_owned(), value.to_owned())),
        _ => Err("expected NAME=VALUE"),
    }
}

/// Policies ignore the case of a tag's name.
fn distinct(tags: &[(String, String)]) -> Result<BTreeMap<String, String>, Failure> {
    let mut all = BTreeMap::<String, String>::new();
    for (name, value) in tags {
        if all
            .keys()
            .any(|it| it.to_lowercase() == name.to_lowercase())
        {
            let why = format!("the tag {name:?} has two values: give it one");
            return Err(Failure::usage(why));
        }
        all.insert(name.clone(), value.clone());
    }
    Ok(all)
}

impl NewKey {
    /// The secret comes last and is required. So no part of the entry is a key with more rights.
    fn entry(&self, secret: &str) -> String {
        let id = toml::Value::from(self.id.as_str());
        let mut entry = format!("{HEADER}\nid = {id}\n");
        entry.extend(
            self.rights
                .map(|it| format!("rights = \"{}\"\n", it.name())),
        );
        for (name, list) in [("tables", &self.tables), ("policies", &self.policies)] {
            if !list.is_empty() {
                let _ = writeln!(entry, "{name} = {}", toml::Value::from(list.clone()));
            }
        }
        if !self.tags.is_empty() {
            let tags: BTreeMap<_, _> = self.tags.iter().cloned().collect();
            let _ = writeln!(entry, "tags = {}", toml::Value::from(tags));
        }
        if let Some(millis) = self.expires {
            let _ = writeln!(entry, "expires = {}", utc(millis / 1000));
        }
        for (name, units) in [("read", self.read_units), ("write", self.write_units)] {
            entry.extend(units.map(|units| format!("{name}_units = {units}\n")));
        }
        entry + &format!("secret = \"{secret}\"\n")
    }
}

/// Like `2027-06-30T00:00:00Z`.
fn utc(seconds: u64) -> String {
    dynamodb::time::utc(seconds * 1000).replace(".000Z", "Z")
}

fn new_secret() -> String {
    Alphanumeric.sample_string(&mut rand::rng(), SECRET_CHARS)
}

/// A file with one key, for the operator.
pub(super) fn first_file() -> String {
    let operator = NewKey {
        id: "operator".to_owned(),
        rights: Some(Right::Operator),
        ..NewKey::default()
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
            create(&path, args.access_keys.is_some(), key, &secret)?;
            output::print(&if is_json {
                output::json::render(&json!({"id": id, "secret": secret}))
            } else {
                format!(
                    "export AWS_ACCESS_KEY_ID={id}\nexport AWS_SECRET_ACCESS_KEY={secret}\nexport MINIDYNAMO_KEY={id}:{secret}"
                )
            })
        }
        Command::Revoke {
            id,
            everywhere: true,
        } => super::Context::run(client, async |context| {
            everywhere::revoke(&path, id, &context).await
        }),
        Command::Revoke { id, .. } => change(&path, false, |text| without(text, id)),
        Command::List => {
            // An included file has further roles. The keys are listed even without it.
            let keys = folder::keys(&path)?;
            let keys = loaded_or_warn(&path).unwrap_or(keys);
            output::print(&list(&keys, is_json))
        }
        Command::Check(args) => check::run(args, &folder::keys_with_policies(&path)?, is_json),
    }
}

fn create(path: &Path, may_create: bool, key: &NewKey, secret: &str) -> Result<(), Failure> {
    distinct(&key.tags)?;
    let attached = Attached::find(&key.policies, folder::parent(path))?;
    let key = NewKey {
        policies: attached.paths(),
        ..key.clone()
    };
    change(path, may_create, |text| {
        let longer = with(text, &key, secret)?;
        let keys = AccessKeys::parse(&longer).map_err(|error| error.to_string())?;
        attached.install(keys.scope())?;
        Ok(longer)
    })
}

fn loaded_or_warn(path: &Path) -> Option<AccessKeys> {
    let warn = |failure: &Failure| {
        let why = &failure.message;
        output::remark(&format!(
            "warning: no router starts with only these files: {why}"
        ));
    };
    folder::keys_with_policies(path).inspect_err(warn).ok()
}

fn change(
    path: &Path,
    may_create: bool,
    edit: impl FnOnce(&str) -> Result<String, String>,
) -> Result<(), Failure> {
    let _lock = folder::lock(folder::parent(path))?;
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
    // A revocation needs no other file, and a tool such as Helm may add some at the routers.
    let is_partial = new.len() < old.len() && !folder::key_files(path)?.unread.is_empty();
    let has_files =
        !is_partial && loaded_or_warn(path).is_some_and(|keys| !keys.named_files().is_empty());
    let others = if has_files {
        " with the files that it names"
    } else {
        ""
    };
    output::remark(&format!(
        "copy {}{others} to each router: they read it within 10 s",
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
    let longer = format!("{}\n\n{entry}", text.trim_end());
    // A file without a key is invalid, but may have settings and roles that wait for the first one.
    if AccessKeys::parse(&longer).is_ok() {
        return Ok(longer);
    }
    let keys = AccessKeys::parse(text).map_err(|error| error.to_string())?;
    Err(match keys.get(&key.id) {
        Some(_) => format!("it has a key `{}` already: choose another id", key.id),
        None => by_hand(),
    })
}

/// The text of a file without this key. All else stays, also the comments.
fn without(text: &str, id: &str) -> Result<String, String> {
    let keys = AccessKeys::parse(text).map_err(|error| error.to_string())?;
    let position = keys.iter().position(|key| key.id() == id);
    let position =
        position.ok_or_else(|| format!("it has no key {id:?}: see `minidynamo key list`"))?;
    if keys.iter().count() == 1 {
        return Err(format!("`{id}` is its last key: create another one first"));
    }
    let counts = |key: &&AccessKey| !key.has_expired(moment::now() / 1000);
    let operators = keys.iter().filter(counts);
    let operators = operators.filter(|key| key.rights() == Some(Right::Operator));
    if operators.map(AccessKey::id).eq([id]) {
        return Err(format!(
            "`{id}` is its last key with the right `operator`: create another one first"
        ));
    }
    let (mut headers, mut is_inside) = (0, false);
    let is_kept = |line: &&str| {
        let line = line.trim_start_matches([' ', '\t']);
        if line.starts_with("[[") {
            is_inside = line.starts_with(HEADER) && headers == position;
            headers += usize::from(line.starts_with(HEADER));
        }
        !is_inside || line.starts_with('#')
    };
    let shorter: String = text.split_inclusive('\n').filter(is_kept).collect();
    let is_right = || {
        let mut expected: toml::Table = text.parse().ok()?;
        expected.get_mut("key")?.as_array_mut()?.remove(position);
        Some(shorter.parse::<toml::Table>().ok()? == expected)
    };
    (is_right() == Some(true))
        .then_some(shorter)
        .ok_or_else(by_hand)
}

fn by_hand() -> String {
    format!("not each of its keys begins with a line {HEADER}: change it with an editor")
}

fn list(keys: &AccessKeys, is_json: bool) -> String {
    if !is_json {
        return output::list::keys(keys);
    }
    let mut document = json!({"keys": keys.iter().map(described).collect::<Vec<_>>()});
    let role = |role: &Role| described(&role.key);
    let roles: Vec<_> = keys.roles().map(role).collect();
    if !roles.is_empty() {
        document["roles"] = roles.into();
    }
    output::json::render(&document)
}

fn described(key: &AccessKey) -> serde_json::Value {
    let ([read, write], rights) = (key.limits(), key.rights().map(Right::name));
    let mut described = json!({"id": key.id(), "rights": rights, "tables": key.tables(), "read_units": read, "write_units": write});
    if !key.policy_files().is_empty() {
        described["policies"] = json!(key.policy_files());
    }
    if !key.tags().is_empty() {
        described["tags"] = json!(key.tags());
    }
    if let Some(seconds) = key.expires() {
        described["expires"] = utc(seconds).into();
    }
    if let Some(tenancy) = key.tenancy() {
        described["tenant_tag"] = json!(tenancy.tag);
        described["tenant_read_units"] = json!(tenancy.read_units);
        described["tenant_write_units"] = json!(tenancy.write_units);
    }
    described
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shop(id: &str) -> NewKey {
        NewKey {
            id: id.to_owned(),
            rights: Some(Right::Write),
            tables: vec!["shop-*".to_owned()],
            read_units: Some(100),
            write_units: Some(20),
            ..NewKey::default()
        }
    }

    fn tenant() -> NewKey {
        NewKey {
            policies: vec!["own.json".to_owned()],
            tags: vec![("the tenant".to_owned(), "a\"b".to_owned())],
            expires: Some(1_814_313_600_999),
            ..shop("tenant")
        }
    }

    #[test]
    fn settings_roles_and_issuers_stay() {
        let settings = "token_secret = '0123456789abcdef'\naccount = '123456789012'";
        let rest = "[[role]]\nname = 'r'\nrights = 'read'\ntrust = 't.json'\n\
                    [[issuer]]\nurl = 'https://a.example'\naudiences = ['a']\n";
        let text = with(settings, &tenant(), "secret").unwrap() + rest;
        let text = with(&text, &shop("b"), "secret").unwrap();
        assert_eq!(
            without(&text, "tenant").unwrap(),
            format!("{settings}\n\n{rest}\n{}", shop("b").entry("secret"))
        );
    }

    #[test]
    fn a_list_has_policies_tags_and_times_only_for_keys_with_them() {
        let listed = |text: &str, is_json| list(&AccessKeys::parse(text).unwrap(), is_json);
        assert!(!listed(&first_file(), false).contains("POLICIES"));
        let text = with(&first_file(), &tenant(), "secret").unwrap();
        assert!(listed(&text, false).contains("own.json"));
        let expected = json!({"keys": [
            {"id": "operator", "rights": "operator", "tables": null, "read_units": null, "write_units": null},
            {"id": "tenant", "rights": "write", "tables": ["shop-*"], "read_units": 100, "write_units": 20,
             "policies": ["own.json"], "tags": {"the tenant": "a\"b"}, "expires": "2027-06-30T00:00:00Z"},
        ]});
        let shown: serde_json::Value = serde_json::from_str(&listed(&text, true)).unwrap();
        assert_eq!(shown, expected);
    }

    #[test]
    fn a_list_has_the_limits_of_tenants() {
        let role = "[[role]]\nname = 'app'\nrights = 'read'\ntenant_tag = 'shop'\n\
                    tenant_read_units = 100\ntrust = 't.json'";
        let text = format!("token_secret = '0123456789abcdef'\n{}{role}", first_file());
        let keys = AccessKeys::parse(&text).unwrap();
        assert!(list(&keys, false).contains("tag=shop,read=100"));
        let shown: serde_json::Value = serde_json::from_str(&list(&keys, true)).unwrap();
        let role = &shown["roles"][0];
        assert_eq!(role["tenant_tag"], "shop");
        assert_eq!(role["tenant_read_units"], 100);
    }

    #[test]
    fn no_part_of_a_file_has_a_key_with_more_rights() {
        let text = with(&first_file(), &shop("shop"), "secret").unwrap();
        let text = with(&text, &tenant(), "secret").unwrap();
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
            rights: Some(Right::Operator),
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
