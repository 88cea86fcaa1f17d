//! `split-shard TABLE SHARD [--at HASH]`

use api::v1::SplitShardResponse;
use serde_json::json;

use super::Context;
use crate::failure::Failure;
use crate::{number, output};

#[derive(Debug, clap::Args)]
pub struct Args {
    /// Name of the table
    pub table: String,
    /// Number of the shard, from describe-table
    #[arg(value_parser = number::any::<u32>)]
    pub shard: u32,
    /// First hash of the upper shard [default: the one that halves the bytes]
    #[arg(long, value_name = "HASH", value_parser = parse_hash)]
    pub at: Option<u64>,
}

/// Demands all digits, because `8000` would be far from the middle.
fn parse_hash(text: &str) -> Result<u64, &'static str> {
    let is_whole = text.len() == 16 && text.bytes().all(|it| it.is_ascii_hexdigit());
    let hash = u64::from_str_radix(text, 16).ok().filter(|_| is_whole);
    hash.ok_or("a hash has 16 hexadecimal digits, as in describe-table --wide")
}

/// Returns once the table's description has the two new shards.
pub async fn run(args: &Args, context: &Context) -> Result<(), Failure> {
    let Args { table, shard, at } = args;
    let SplitShardResponse { lower, upper, at } =
        context.client.split_shard(table, *shard, *at).await?;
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
