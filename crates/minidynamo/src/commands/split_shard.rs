//! `split-shard TABLE SHARD [--at HASH]` and `split-shard TABLE --to N`

mod widen;

use api::v1::SplitShardResponse;
use serde_json::json;

use super::Context;
use crate::failure::Failure;
use crate::{number, output};

/// From this number on, the cluster begins no split in a table.
const MOST_SHARDS: u64 = 4000;

#[derive(Debug, clap::Args)]
pub struct Args {
    /// Name of the table
    pub table: String,
    /// Number of the shard, from describe-table
    #[arg(value_parser = number::any::<u32>, required_unless_present = "to")]
    pub shard: Option<u32>,
    /// First hash of the upper shard [default: the one that halves the bytes]
    #[arg(long, value_name = "HASH", value_parser = parse_hash)]
    pub at: Option<u64>,
    /// Instead of one shard, halve the widest ones until the table has this many
    #[arg(long, value_name = "N", conflicts_with_all = ["shard", "at"])]
    #[arg(value_parser = number::within::<usize>(1..=MOST_SHARDS))]
    pub to: Option<usize>,
}

/// Demands all digits, because `8000` would be far from the middle.
fn parse_hash(text: &str) -> Result<u64, &'static str> {
    let is_whole = text.len() == 16 && text.bytes().all(|it| it.is_ascii_hexdigit());
    let hash = u64::from_str_radix(text, 16).ok().filter(|_| is_whole);
    hash.ok_or("a hash has 16 hexadecimal digits, as in describe-table --wide")
}

/// Returns once the table's description has the new shards.
pub async fn run(args: &Args, context: &Context) -> Result<(), Failure> {
    let table = &args.table;
    let Some(shard) = args.shard else {
        return widen::run(table, args.to.unwrap_or_default(), context).await;
    };
    let SplitShardResponse { lower, upper, at } =
        context.client.split_shard(table, shard, args.at).await?;
    let at = format!("{at:016x}");
    output::print(&if context.json() {
        json!({"table": table, "shard": shard, "lower": lower, "upper": upper, "at": at})
            .to_string()
    } else {
        format!("shard {shard} is split into shards {lower} and {upper}, at hash {at}\n")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hash_has_all_its_digits() {
        assert_eq!(parse_hash("800000000000000A"), Ok((1 << 63) + 10));
        for text in [
            "",
            "8000",
            "+000000000000001",
            "0x00000000000001",
            "10000000000000000",
        ] {
            assert!(parse_hash(text).is_err(), "{text}");
        }
    }
}
